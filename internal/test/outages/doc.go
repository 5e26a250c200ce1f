// Package outages runs each public call that waits for the cluster under each kind of outage, in virtual time. It checks
// that the call's error names the cause, and what consumers log meanwhile.
package outages
