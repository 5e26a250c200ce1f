package callback

import (
	"errors"
	"log/slog"
	"sync"
	"time"
)

// A Reporter logs the panics of callbacks that have no caller to return an error to. It logs at
// most one per minute. It is safe for concurrent use.
type Reporter struct {
	Logger *slog.Logger

	mu       sync.Mutex
	loggedAt time.Time
	unlogged int
}

// Report logs a recovered panic.
func (r *Reporter) Report(err error) {
	r.mu.Lock()
	r.unlogged++
	count, due := r.unlogged, time.Since(r.loggedAt) >= time.Minute
	if due {
		r.loggedAt, r.unlogged = time.Now(), 0
	}
	r.mu.Unlock()
	if due {
		r.Logger.Error("callback panicked", "error", err, "count", count,
			"remedy", "fix the function at the line that the error names")
	}
}

// Deny is like [Recover], for a callback that grants access to a remote peer. It reports the panic,
// and stores an error without its details, because the peer sees that error.
func (r *Reporter) Deny(name string, err *error) {
	if value := recover(); value != nil {
		r.Report(&PanicError{Name: name, Value: value, At: panicSite()})
		*err = errors.New("panic in " + name + "; see the server's log")
	}
}
