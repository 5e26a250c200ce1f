package stack

import (
	"reflect"
	"runtime"
	"sync/atomic"
)

// A Mark lets code find out on whose behalf it was called, across application code that passes no
// argument along. Run spells the mark's bits as stack frames, which takes nanoseconds, and
// CurrentMark reads them back. A goroutine ID would serve too, but takes microseconds on both sides.
type Mark uint64

var lastMark atomic.Uint64

// NewMark returns a mark that is unique in the process, and not zero.
func NewMark() Mark { return Mark(lastMark.Add(1)) }

// Run calls fn with m on the stack. Calls must not be nested.
func (m Mark) Run(fn func()) {
	switch {
	case m == 0:
		fn()
	case m%2 == 0:
		zeroBit(m/2, fn)
	default:
		oneBit(m/2, fn)
	}
}

//go:noinline
func zeroBit(rest Mark, fn func()) { rest.Run(fn) }

//go:noinline
func oneBit(rest Mark, fn func()) { rest.Run(fn) }

// CurrentMark returns the mark under which the calling goroutine runs, or zero.
func CurrentMark() Mark {
	zero, one := nameOf(zeroBit), nameOf(oneBit)
	frames := runtime.CallersFrames(allCallers())
	var m Mark
	for {
		frame, more := frames.Next()
		switch frame.Function { // the innermost frame is the highest bit
		case zero:
			m = 2 * m
		case one:
			m = 2*m + 1
		}
		if !more {
			return m
		}
	}
}

func nameOf(bit func(Mark, func())) string {
	return runtime.FuncForPC(reflect.ValueOf(bit).Pointer()).Name()
}

func allCallers() []uintptr {
	for size := 64; ; size *= 2 {
		pcs := make([]uintptr, size)
		n := runtime.Callers(0, pcs)
		if n < size {
			return pcs[:n]
		}
	}
}
