package logread

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// ScanBytes is the size of a fetch that reads a log in sequence.
const ScanBytes = 1 << 20

// ErrCompacted reports that a log has no record at an offset.
var ErrCompacted = errors.New("the record has been removed")

// A Reader reads the committed records of a partition. It fails if the topic is recreated.
type Reader struct {
	Router *cluster.Router
	Topic  string
	ID     partition.ID
	Epoch  log.Epoch // of the latest record that Fetch has yielded
}

// Fetch yields the records of one fetch, and advances *next past each that the loop accepts. At the stable
// offset it waits briefly, and may yield nothing. Each record is valid until the next one.
func (l *Reader) Fetch(ctx context.Context, next *log.Offset, maxBytes int32) iter.Seq2[*log.Record, error] {
	return func(yield func(*log.Record, error) bool) {
		batches, err := l.Router.FetchBatches(ctx, l.Topic, l.ID, *next, maxBytes)
		var rec log.Record
		for _, b := range batches {
			r := b.Reader()
			l.Epoch = b.Epoch()
			for !b.Control() && r.Next(&rec) {
				if rec.Offset >= *next && !yield(&rec, nil) {
					return
				}
				*next = max(*next, rec.Offset+1)
			}
			if err = r.Err(); err != nil {
				break
			}
			*next = max(*next, b.Next())
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			yield(nil, err)
		}
	}
}

// Scan visits the records in [from, to).
func (l *Reader) Scan(ctx context.Context, from, to log.Offset, visit func(*log.Record)) error {
	for from < to {
		for rec, err := range l.Fetch(ctx, &from, ScanBytes) {
			if err != nil || rec.Offset >= to {
				return err
			}
			visit(rec)
		}
	}
	return nil
}

// VisitAt visits the records at some offsets in ascending order, and skips those that compaction has removed.
// It reads at most one batch or maxBytes beyond each. A record's data refers to its batch.
func (l *Reader) VisitAt(ctx context.Context, offsets []log.Offset, maxBytes int32, visit func(*log.Record)) error {
	offsets = slices.Sorted(slices.Values(offsets))
	for len(offsets) > 0 {
		next := offsets[0]
		for rec, err := range l.Fetch(ctx, &next, maxBytes) {
			if err != nil {
				return err
			}
			if _, wanted := slices.BinarySearch(offsets, rec.Offset); wanted {
				visit(rec)
			}
			if rec.Offset >= offsets[len(offsets)-1] {
				return nil
			}
		}
		passed, _ := slices.BinarySearch(offsets, next)
		offsets = offsets[passed:]
	}
	return nil
}

// batchAt returns the first batch that reaches an offset.
func (l *Reader) batchAt(ctx context.Context, offset log.Offset) (log.Batch, error) {
	for ctx.Err() == nil { // a new leader may not know its high watermark yet
		if batches, err := l.Router.FetchBatches(ctx, l.Topic, l.ID, offset, 1); err != nil {
			return nil, err
		} else if len(batches) > 0 {
			return batches[0], nil
		}
	}
	return nil, ctx.Err()
}

// Latest returns the last record of a key in [start, end). Its value is nil if there is none. The search
// goes backward in growing steps, so its cost depends on the record's distance from the end.
func (l *Reader) Latest(ctx context.Context, start, end log.Offset, key []byte) (last log.Record, err error) {
	found := false
	for step := log.Offset(16); !found && err == nil && end > start; end, step = end-step, 2*step {
		err = l.Scan(ctx, max(start, end-step), end, func(rec *log.Record) {
			if bytes.Equal(rec.Key, key) {
				last, found = *rec, true
			}
		})
	}
	return detach(&last), err
}

func detach(rec *log.Record) log.Record {
	return log.Record{Offset: rec.Offset, Timestamp: rec.Timestamp, Key: bytes.Clone(rec.Key), Value: bytes.Clone(rec.Value)}
}
