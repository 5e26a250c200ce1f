// Package scenario tests whole clusters through the public API, mostly in virtual time. It contains
// only tests, with one file for each feature or kind of failure.
package scenario
