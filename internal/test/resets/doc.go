// Package resets tests that a group whose position was set without reading, as by a reset, skips no
// record that gets the offset of a lost one.
package resets
