package callback

import (
	"errors"
	"log/slog"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
)

// A Reporter logs the panics of callbacks that have no caller to return an error to. It logs at
// most one per minute. It is safe for concurrent use.
type Reporter struct {
	Logger *slog.Logger

	limiter loglimit.Limiter
}

// Report logs a recovered panic.
func (r *Reporter) Report(err error) {
	if suppressed, ok := r.limiter.Count(time.Minute); ok {
		r.Logger.Error("callback panicked", "error", err, "count", suppressed+1,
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
