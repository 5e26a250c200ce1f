package handle

import (
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/loglimit"
)

// A backoffPolicy is the only caller of Config.Backoff. It is safe for concurrent use. It runs application
// code, so the caller must not hold the monitor.
type backoffPolicy struct {
	*member
	panicLog loglimit.Limiter
}

// delay calls Config.Backoff, and falls back to the default if that panics.
func (b *backoffPolicy) delay(attempt int) time.Duration {
	delay := defaultBackoff(attempt)
	err := callback.Run("Config.Backoff", func() { delay = b.cfg.Backoff(attempt) })
	if err == nil {
		return delay
	}
	if suppressed, ok := b.panicLog.Count(failureLogInterval); ok {
		b.cfg.Logger.Error("backoff function panicked; using the default delay", "group", b.cfg.Group, "attempt", attempt, "error", err, "suppressed", suppressed,
			"remedy", "fix handle.Config.Backoff at the line that the error names")
	}
	return delay
}
