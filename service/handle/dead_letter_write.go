package handle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// deadLetterWriteTimeout limits the write of a dead letter. Afterwards its record stays unfinished.
const deadLetterWriteTimeout = 10 * time.Second

// A deadLetterWriter stores dead letters. It is safe for concurrent use. Its methods block, so the caller
// must not hold the monitor.
type deadLetterWriter struct {
	*member
	mu        *monitor
	committer *committer // commits the intents; see dead_letter_intent.go
	producer  *samsa.Producer
	ids       *deadLetterIDIndex
}

// write gives l a unique ID, appends it to the dead-letter topic and logs the outcome. If call is not
// nil, the append is left to its transaction.
func (w *deadLetterWriter) write(s *partitionState, it *window.Item, l *Letter, call *stateCall) error {
	ctx, cancel := context.WithTimeout(s.ctx, deadLetterWriteTimeout)
	defer cancel()
	topic := topics.DeadLetterTopic(w.cfg.Group)
	err := w.ids.reserveUniqueID(ctx, l)
	if errors.Is(err, samsa.ErrUnknownTopic) { // an operator deleted the topic
		if err = claimTopic(ctx, w.client, topic, w.cfg.Topics...); err == nil {
			err = w.ids.reserveUniqueID(ctx, l)
		}
	}
	if err == nil && call != nil {
		err = call.addDeadLetter(topic, l)
	} else if err == nil {
		err = w.appendWithIntent(s, it, topic, l)
	}
	attrs := []any{
		"group", w.cfg.Group, "topic", l.Record.Topic, "partition", l.Record.Partition, "offset", l.Record.Offset,
		"attempts", l.Attempts, "reason", l.Reason, "error", l.Error,
	}
	if err != nil {
		level := slog.LevelWarn
		if errors.Is(err, samsa.ErrTooLarge) || errors.Is(err, samsa.ErrDenied) { // retrying will not help
			level = slog.LevelError
		}
		if errors.Is(err, samsa.ErrDenied) {
			err = w.grants().Explain(err)
			w.deadLetterDenial.Store(new(fmt.Errorf("records wait to become dead letters: %w", err)))
			w.tickers.diagnosticsChanged()
		}
		w.cfg.Logger.Log(s.ctx, level, "dead letter not written; its record stays open", append(attrs, "refusal", err)...)
		return err
	}
	w.deadLetterDenial.Store(nil)
	w.cfg.Logger.Error("record became a dead letter", attrs...)
	return nil
}

// retract deletes a dead letter that write has stored.
func (w *deadLetterWriter) retract(ctx context.Context, l *Letter) {
	if err := w.delete(ctx, l); err != nil {
		w.cfg.Logger.Warn("dead letter of a canceled job not deleted", "group", w.cfg.Group, "id", l.ID(), "error", err,
			"remedy", "cancel the job again, or drop its dead letter")
	}
}

func (w *deadLetterWriter) delete(ctx context.Context, l *Letter) error {
	ctx, cancel := context.WithTimeout(ctx, deadLetterWriteTimeout)
	defer cancel()
	return writeTombstones(ctx, w.client, w.producer, w.cfg.Group, []Letter{*l})
}

// appendTo appends a dead letter to the group's dead-letter topic or to a requeue topic.
func (w *deadLetterWriter) appendTo(ctx context.Context, topic string, l *Letter) error {
	rec := l.encode(w.cfg.Group)
	rec.Topic = topic
	alterCtx, cancel := context.WithTimeout(ctx, deadLetterWriteTimeout)
	defer cancel()
	return sendRaisingBatchLimit(alterCtx, w.client, topic, func() error {
		_, err := w.producer.Send(ctx, rec)
		return err
	})
}
