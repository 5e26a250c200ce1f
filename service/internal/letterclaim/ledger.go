package letterclaim

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/logread"
)

// ledgerLifetime is how long a client keeps a ledger for further calls.
const ledgerLifetime = 5 * time.Minute

// A ledger keeps the summary of a dead-letter topic up to date. The calls of a client share it, so
// that a loop over many dead letters does not read the topic once for each.
type ledger struct {
	lock    chan struct{} // capacity 1; guards the fields below
	tail    logread.Tail
	from    samsa.Offset // where the summary starts
	summary summary
}

// ledgers has a *ledger for each group. Clients do not share them, because one may not be allowed to read the topic.
type ledgers struct{ sync.Map }

func ledgerOf(client *samsa.Client, group string) *ledger {
	router := unexported.Router(client)
	all := router.Value[ledgers]()
	l, existed := all.LoadOrStore(group, &ledger{
		lock: make(chan struct{}, 1),
		tail: logread.Tail{Router: router, Topic: topics.DeadLetterTopic(group), Latest: true},
	})
	if !existed {
		ctx, cancel := context.WithTimeout(router.Context(), ledgerLifetime)
		context.AfterFunc(ctx, func() {
			cancel()
			all.Delete(group)
		})
	}
	return l.(*ledger)
}

// read calls visit with a summary that covers at least the offsets from the given one to end, the
// high watermark. It waits for open transactions. visit must not retain the entries.
func (l *ledger) read(ctx context.Context, from samsa.Offset, visit func(end samsa.Offset, entries map[string]entry)) error {
	select {
	case l.lock <- struct{}{}:
		defer func() { <-l.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := l.update(ctx, from)
	for errors.Is(err, logread.ErrLogChanged) {
		err = l.update(ctx, from)
	}
	if err == nil {
		visit(l.tail.Position().Next, l.summary.entries)
	}
	return err
}

func (l *ledger) update(ctx context.Context, from samsa.Offset) error {
	info, continues, err := l.tail.Resume(ctx)
	if err != nil {
		return err
	}
	if from > info.HighWatermark { // the topic has lost records
		from = info.Start
	}
	if !continues || from < l.from {
		if continues { // doubling the range keeps a loop from the newest to the oldest linear
			from -= info.HighWatermark - from
		}
		l.from = from
		l.summary = newSummary()
		l.tail.SeekBack(max(from, info.Start))
	}
	return l.tail.Read(ctx, info.HighWatermark, func(rec *log.Record) { l.summary.apply(rec, time.Now()) })
}
