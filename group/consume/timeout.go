package consume

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/partition/pace"
)

// baseRequestTimeout is the timeout of one call to a coordinator or leader while the network and
// the disk are healthy.
const baseRequestTimeout = 5 * time.Second

// An adaptiveTimeout is the timeout for one kind of call. It grows while calls time out, because
// with a slow disk or network, a fixed timeout might never let a call succeed.
type adaptiveTimeout struct{ pace.Pace }

func newAdaptiveTimeout() adaptiveTimeout {
	return adaptiveTimeout{pace.New(pace.OneBatch, baseRequestTimeout)}
}

// callWithTimeout makes one call with the given adaptive timeout. The call is also canceled when
// ctx is done or the consumer closes. If it times out, the timeout doubles for the next call of
// this kind.
func (c *Consumer) callWithTimeout(ctx context.Context, timeout *adaptiveTimeout, name string, call func(context.Context) error) error {
	c.mu.Lock()
	limit := timeout.Limit()
	c.mu.Unlock()
	startTime := time.Now()
	limited, cancel := context.WithTimeout(ctx, limit+busy.Slack())
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	err := call(limited)
	took := time.Since(startTime)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		timeout.Arrived(pace.OneBatch, took)
	case took >= limit && ctx.Err() == nil && timeout.Limit() == limit: // unless a concurrent call has already raised it
		timeout.TimedOut()
		if limit < pace.Longest { // otherwise the warnings would go on for the whole outage
			c.cfg.Logger.Warn(name+" timed out", "limit", limit, "next_limit", timeout.Limit())
		}
	}
	return err
}
