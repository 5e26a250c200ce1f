package log

import (
	"context"
	"math"
	"sync"

	"github.com/samsalog/samsa/log/batchheader"
)

// heldTombstones describes expired tombstones that [CompactConfig].NeededFrom keeps.
type heldTombstones struct {
	bytes int64  // 0 if there are none
	from  Offset // of the first
}

// add includes o, which must follow h in the log.
func (h *heldTombstones) add(o heldTombstones) {
	if h.bytes == 0 {
		h.from = o.from
	}
	h.bytes += o.bytes
}

// lazyNeededFrom returns a function that calls NeededFrom on its first use.
func (c CompactConfig) lazyNeededFrom() func() Offset {
	return sync.OnceValue(func() Offset {
		if c.NeededFrom == nil {
			return math.MaxInt64
		}
		return c.NeededFrom(c.UpTo)
	})
}

// CountExpiringTombstones counts the tombstones in [from, upTo) whose time of removal an earlier pass has
// fixed, so that a longer TombstoneAge no longer applies to them. It reads the whole range.
func (l *Log) CountExpiringTombstones(ctx context.Context, from, upTo Offset) (count int64, err error) {
	buf := make([]byte, scanBufferSize)
	for next := from; next < upTo; {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		data, err := l.ReadInto(buf, next, upTo)
		if err != nil || len(data) == 0 {
			return count, err
		}
		for len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err != nil {
				return 0, err
			}
			n, err := countExpiringTombstones(b, from)
			if err != nil {
				return 0, err
			}
			count += n
			next = b.Next()
		}
	}
	return count, nil
}

func countExpiringTombstones(b Batch, from Offset) (count int64, _ error) {
	if b.Control() || b.Attributes()&batchheader.AttrDeleteHorizon == 0 {
		return 0, nil
	}
	for r, err := range b.Records() {
		if err != nil {
			return 0, err
		}
		if r.Offset >= from && r.Value == nil {
			count++
		}
	}
	return count, nil
}
