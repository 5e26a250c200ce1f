package callback

import (
	"context"
	"log/slog"
)

type loggerKey struct{}

// WithLogger passes a client's logger to a callback. Samsa's own implementations of an interface, such
// as that of package sqloffsets, have no other access to the client that calls them.
func WithLogger(ctx context.Context, logger *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, logger)
}

// Logger returns the logger of [WithLogger], or nil.
func Logger(ctx context.Context) *slog.Logger {
	logger, _ := ctx.Value(loggerKey{}).(*slog.Logger)
	return logger
}
