package idle

import (
	"context"
	"time"
)

// A SilenceDetector is an endpoint that pings its peers. A long poll over it needs no short timeout
// to detect a dead peer or a lost message, so it may wait longer.
type SilenceDetector interface {
	// SilenceLimit returns the time after which the calls to an unresponsive peer fail.
	SilenceLimit() time.Duration
}

// SilenceLimitOf returns the limit of a [SilenceDetector], and zero for any other value.
func SilenceLimitOf(endpoint any) time.Duration {
	if d, ok := endpoint.(SilenceDetector); ok {
		return d.SilenceLimit()
	}
	return 0
}

type probeKey struct{}

// WithProbe marks the call with the returned context as a test of the link. A lost packet blocks all that follows
// it on a connection, so a transport with connections should send such a call on one of its own.
func WithProbe(ctx context.Context) context.Context { return context.WithValue(ctx, probeKey{}, true) }

// IsProbe reports whether ctx comes from [WithProbe].
func IsProbe(ctx context.Context) bool { return ctx.Value(probeKey{}) != nil }
