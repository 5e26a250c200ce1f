// Package steps counts the loop iterations of an instrumented build. Package costs inserts the calls.
package steps

import "sync/atomic"

// A Counter counts the steps of one loop or call.
type Counter struct {
	atomic.Int64
	function string
}

var counters []*Counter

// Register attributes a counter to a function. Only init functions may call it.
func Register(c *Counter, function string) {
	c.function = function
	counters = append(counters, c)
}

// Enabled reports whether this build is instrumented.
func Enabled() bool { return len(counters) > 0 }

// Slice counts a step for each element of s, and returns s.
func Slice[S ~[]E, E any](c *Counter, s S) S {
	c.Add(int64(len(s)))
	return s
}

// Map counts a step for each entry of m, and returns m.
func Map[M ~map[K]V, K comparable, V any](c *Counter, m M) M {
	c.Add(int64(len(m)))
	return m
}

// Take returns the steps of all goroutines since the previous call, by function.
func Take() map[string]int64 {
	taken := make(map[string]int64)
	for _, c := range counters {
		if c.Load() > 0 {
			taken[c.function] += c.Swap(0)
		}
	}
	return taken
}
