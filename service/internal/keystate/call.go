package keystate

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa"
)

// timersHeader has the timers of a key, in the record of its value. Readers of the state thus see only the value.
const timersHeader = "samsa-timers"

// CallKey is the context key of the [*Call] of a handler with state.
type CallKey struct{}

// A Call has the properties of a key, apart from its value, that a process uses during one call of its handler.
type Call struct {
	Stored     bool        // the key has a value
	Timers     []byte      // the handler may replace them; a key with timers is stored even if its value is zero
	HasUnknown func() bool // reports whether the stored value has fields that this build lacks; nil means no
	Deleted    atomic.Bool // the key is deleted, with its timers
}

// TimersOf returns the timers in the record of a value, or nil.
func TimersOf(rec *samsa.Record) []byte {
	for _, h := range rec.Headers {
		if h.Key == timersHeader {
			return h.Value
		}
	}
	return nil
}

// WithTimers returns the headers for the record of a value with these timers.
func WithTimers(headers []samsa.Header, timers []byte) []samsa.Header {
	if timers == nil {
		return headers
	}
	return append(slices.Clip(headers), samsa.Header{Key: timersHeader, Value: timers})
}

// WithoutTimers is the inverse of [WithTimers].
func WithoutTimers(headers []samsa.Header) []samsa.Header {
	return slices.DeleteFunc(slices.Clone(headers), func(h samsa.Header) bool { return h.Key == timersHeader })
}

// ChangeKey is the context key of the value that implements [HasChanged] for a handler with state.
type ChangeKey struct{}

// HasChanged reports whether the attempt of ctx has changed or deleted its key's value. It decodes
// the stored value, and must not overlap with the handler's function.
func HasChanged(ctx context.Context) bool {
	call, ok := ctx.Value(ChangeKey{}).(interface{ HasChanged() bool })
	return ok && call.HasChanged()
}
