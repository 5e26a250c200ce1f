//go:build race

package sample

// Race reports whether the race detector is enabled, which makes tests about ten times slower.
const Race = true
