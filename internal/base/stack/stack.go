// Package stack sizes the stacks of short-lived goroutines, and marks those that run callbacks.
package stack

// Grow grows the calling goroutine's stack to 16 KiB, which is enough to serve a request.
//
// A new goroutine has a small stack, which the runtime doubles whenever it overflows. Each time it
// adjusts every frame, so doubling deep in a call can cost more than the call itself. A goroutine
// that is started for a single request should therefore call Grow first, while it has few frames.
func Grow() { reserveFrame(false) }

// reserveFrame has a large frame, for which its prologue makes space. The frame stays untouched,
// because use is always false.
//
//go:noinline
func reserveFrame(use bool) {
	if use {
		var frame [10 << 10]byte
		keep(frame[:])
	}
}

//go:noinline
func keep([]byte) {}
