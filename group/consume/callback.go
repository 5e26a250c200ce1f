package consume

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/callback"
)

// runCallback runs an application callback and waits for it to return. If Close times out first,
// the callback is abandoned, because it may itself be waiting for Close.
func (c *Consumer) runCallback(name string, fn func([]TopicPartition), partitions []TopicPartition) {
	if fn == nil || len(partitions) == 0 {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.stopIfPanicked(callback.Run(name, func() { fn(partitions) }))
	}()
	select {
	case <-done:
	case <-c.closeTimedOut:
		c.mu.Lock()
		c.membership.callbackStuck = true
		c.mu.Unlock()
	}
}

// stopIfPanicked closes the consumer if err is the panic of a callback, and reports whether it is.
// The application may not be prepared for its partitions any more, so other members must get them.
func (c *Consumer) stopIfPanicked(err error) bool {
	if _, panicked := errors.AsType[*callback.PanicError](err); !panicked {
		return false
	}
	c.mu.Lock()
	first, closing := c.panicErr == nil, c.closing
	if first {
		c.panicErr = fmt.Errorf("the consumer has stopped: %w", err)
	}
	c.mu.Unlock()
	if !first {
		return true
	}
	c.cfg.Logger.Error("callback panicked", "error", err,
		"remedy", "fix the function at the line that the error names")
	if !closing {
		go func() { // close waits for the caller
			if err := c.close(context.Background()); err != nil {
				c.cfg.Logger.Warn("consumer closed without leaving its group", "error", err)
			}
		}()
	}
	return true
}

// reportPanic returns panicErr, for the application. The caller must hold mu.
func (c *Consumer) reportPanic() error {
	c.panicReported = c.panicErr != nil
	return c.panicErr
}
