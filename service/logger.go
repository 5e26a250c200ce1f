package service

import (
	"context"
	"log/slog"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
)

const (
	// isrShrunk is what the controller logs for each partition of a broker that it has lost.
	isrShrunk          = "ISR shrunk"
	isrWarningInterval = time.Minute
)

// A quietHandler passes a broker's routine messages on as DEBUG. A broker logs each election and rebalance
// as INFO, which would bury the application's own messages.
type quietHandler struct {
	next   slog.Handler
	isrLog *loglimit.Limiter // shared with the derived handlers
}

func newQuietHandler(next slog.Handler) quietHandler {
	return quietHandler{next, new(loglimit.Limiter)}
}

func (h quietHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

func (h quietHandler) Handle(ctx context.Context, r slog.Record) error {
	switch {
	case r.Level == slog.LevelInfo && !concernsArchive(r):
		r.Level = slog.LevelDebug
	case r.Level != slog.LevelWarn || r.Message != isrShrunk:
	case h.isrLog.Allow(isrWarningInterval):
		r = r.Clone()
		r.Add("note", "further partitions are logged as DEBUG for a minute; see samsa status")
	default:
		r.Level = slog.LevelDebug
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

// concernsArchive recognizes the messages of a recovery, which explain why a start takes long.
func concernsArchive(r slog.Record) bool {
	for attr := range r.Attrs {
		if attr.Key == "archive" {
			return true
		}
	}
	return false
}

func (h quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{h.next.WithAttrs(attrs), h.isrLog}
}

func (h quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{h.next.WithGroup(name), h.isrLog}
}
