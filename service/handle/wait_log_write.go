package handle

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/diskfull"
	"github.com/samsalog/samsa/service/handle/window"
)

// A waitLogWrite is a window.Write, divided by what a full disk does with its entries.
//
// A broker accepts tombstones for as long as it accepts commits, provided that their batch has nothing else.
// They are retried until they are written, because commits rely on them. The other entries fail on a full disk,
// so that they hold up neither tombstones nor commits. Without its payload, a record stays in memory. Without
// its state entry, a job has fewer failed attempts and an earlier retry for the next owner.
type waitLogWrite struct {
	tombstones []samsa.Record // they go first, because a payload may reuse the key of a deleted one
	others     []samsa.Record // the state entries, and then the payloads
	states     int            // the number of state entries
}

// divideWrite omits the state entries that a later tombstone of the write deletes, because they would follow it.
func divideWrite(write *window.Write) (w waitLogWrite) {
	deleted := make(map[string]bool)
	for _, entry := range slices.Backward(write.Updates) {
		switch {
		case entry.Value == nil:
			w.tombstones = append(w.tombstones, entry)
			deleted[string(entry.Key)] = true
		case !deleted[string(entry.Key)]:
			w.others = append(w.others, entry)
		}
	}
	slices.Reverse(w.tombstones)
	slices.Reverse(w.others)
	w.states = len(w.others)
	w.others = slices.Grow(w.others, len(write.Payloads))
	for i := range write.Payloads {
		w.others = append(w.others, write.Payloads[i].Entry())
	}
	return w
}

// canShareBatch reports whether the write has both kinds of entries, and they fit in one batch.
func (w waitLogWrite) canShareBatch() bool {
	size := 0
	for _, entries := range [][]samsa.Record{w.tombstones, w.others} {
		for i := range entries {
			size += recordSize(&entries[i])
		}
	}
	return len(w.tombstones) > 0 && len(w.others) > 0 && size <= waitLogBatchBytes
}

// store performs a write. It returns the offset of each entry in w.others, or -1 if the log has refused it with
// the error refusal. After err, the state of the log is unknown.
func (l *waitLog) store(ctx context.Context, w waitLogWrite) (offsets []samsa.Offset, refusal, err error) {
	refusable, cancel := diskfull.WithoutRetry(ctx)
	defer cancel()
	isFatal := func(err error) bool {
		return err != nil && (errors.Is(err, samsa.ErrOutcomeUnknown) || errors.Is(err, errWaitLogChanged) || ctx.Err() != nil)
	}
	if w.canShareBatch() { // this saves a request
		offsets, err = l.appendTogether(refusable, slices.Concat(w.tombstones, w.others))
		if err == nil {
			return offsets[len(w.tombstones):], nil, nil
		}
		if isFatal(err) {
			return nil, nil, err
		}
	}
	if _, err := l.append(ctx, w.tombstones); err != nil {
		return nil, nil, err
	}
	offsets, refusal = l.append(refusable, w.others)
	if isFatal(refusal) {
		return nil, nil, refusal
	}
	return offsets, refusal, nil
}
