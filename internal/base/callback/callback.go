// Package callback supports calls of the application's code.
//
// [Call], [Run] and [Recover] turn a panic into an error, and a [Reporter] logs it where there is no caller. The
// application cannot recover a panic on one of Samsa's goroutines, so it would end the process, and any broker in it.
//
// [WithLogger] and [WithCommits] pass values in the context of such a call. They serve Samsa's own implementations
// of an interface for applications, such as ExternalOffsets, whose signatures cannot change.
package callback

import (
	"fmt"
	"runtime"
	"strings"
)

// PanicError is a recovered panic. It does not wrap the panic's value, so that a panic is never
// mistaken for a cancellation or a retriable error.
type PanicError struct {
	Name  string // of the callback, as the application knows it
	Value any
	At    string // the file and line of the panic
}

func (e *PanicError) Error() string {
	return fmt.Sprintf("panic in %s: %v (at %s)", e.Name, e.Value, e.At)
}

// Recover stores a [*PanicError] in *err if the function that defers it panics. It must be
// deferred directly:
//
//	defer callback.Recover("Config.Authorize", &err)
func Recover(name string, err *error) {
	if value := recover(); value != nil {
		*err = &PanicError{Name: name, Value: value, At: panicSite()}
	}
}

// Call returns the error of fn, or its panic as a [*PanicError].
func Call(name string, fn func() error) (err error) {
	defer Recover(name, &err)
	return fn()
}

// Run is [Call] for a function without a result.
func Run(name string, fn func()) (err error) {
	defer Recover(name, &err)
	fn()
	return nil
}

// panicSite returns the innermost frame below Recover that is not part of the runtime.
func panicSite() string {
	var pcs [16]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(3, pcs[:])])
	for {
		frame, more := frames.Next()
		inRuntime := strings.HasPrefix(frame.Function, "runtime.") || strings.HasPrefix(frame.Function, "internal/runtime/")
		if !inRuntime || !more {
			return fmt.Sprintf("%s:%d", frame.File, frame.Line)
		}
	}
}
