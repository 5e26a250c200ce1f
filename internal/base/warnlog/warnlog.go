// Package warnlog provides the logger of a broker or client whose configuration has none.
package warnlog

import (
	"context"
	"log/slog"
	"slices"
)

// New returns a logger that passes warnings and errors to [slog.Default].
func New() *slog.Logger {
	return slog.New(&warningHandler{next: func() slog.Handler { return slog.Default().Handler() }})
}

// Is reports whether logger comes from [New].
func Is(logger *slog.Logger) bool {
	_, ok := logger.Handler().(*warningHandler)
	return ok
}

// A warningHandler passes on warnings and errors. It looks up the next handler for each message,
// because a program may call [slog.SetDefault] after it has opened its broker.
type warningHandler struct {
	next func() slog.Handler
}

func (h *warningHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && slog.Default().Enabled(ctx, level)
}

func (h *warningHandler) Handle(ctx context.Context, r slog.Record) error {
	return h.next().Handle(ctx, r)
}

func (h *warningHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	// The next handler owns the slice that it gets.
	return &warningHandler{next: func() slog.Handler { return h.next().WithAttrs(slices.Clone(attrs)) }}
}

func (h *warningHandler) WithGroup(name string) slog.Handler {
	return &warningHandler{next: func() slog.Handler { return h.next().WithGroup(name) }}
}
