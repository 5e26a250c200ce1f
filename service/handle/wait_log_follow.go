package handle

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/logread"
)

// followTimeout limits each request of a standby, so that one unavailable wait log does not hold up the others.
const followTimeout = 10 * time.Second

var errMirrorTooLarge = errors.New("the wait topics have more jobs than this member may hold")

// A followedLog is the mirror of a wait log that another member owns. It is not safe for concurrent use.
type followedLog struct {
	tail      *logread.Tail
	mirror    backlog.Mirror
	malformed int
	currentAt time.Time // the mirror lacks no tombstone that was written before this time
}

// mayHaveMissedTombstone reports whether compaction has had the time to remove an unread tombstone of a job in
// the mirror. The wall clock counts too, because the monotonic one stops while the machine is suspended.
func (f *followedLog) mayHaveMissedTombstone() bool {
	now := time.Now()
	return f.mirror.Len() > 0 && max(now.Sub(f.currentAt), now.Round(0).Sub(f.currentAt.Round(0))) >= replayTimeout
}

func (f *followedLog) discard() {
	f.tail.Rewind()
	f.mirror, f.malformed = backlog.Mirror{}, 0
}

// catchUp reads the log up to its stable offset. It fails if the mirror exceeds maxJobs.
func (f *followedLog) catchUp(ctx context.Context, maxJobs int) error {
	if f.mayHaveMissedTombstone() {
		f.discard()
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	info, continues, err := f.tail.Resume(limited)
	if err != nil {
		return err
	}
	if !continues {
		f.discard()
	}
	if f.mirror.Len() == 0 {
		f.currentAt = began
	}
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	err = f.tail.Read(ctx, info.Stable(), followTimeout, func(rec *log.Record) {
		if f.apply(rec); f.mirror.Len() > maxJobs {
			fail()
		}
	})
	switch {
	case f.mirror.Len() > maxJobs:
		f.discard()
		return errMirrorTooLarge
	case f.mayHaveMissedTombstone():
		f.discard()
		return context.DeadlineExceeded
	case err == nil:
		f.currentAt = began
	}
	return err
}

func (f *followedLog) apply(rec *log.Record) {
	if f.mirror.Apply(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers) != nil {
		f.malformed++
	}
}

// finish reads the log up to end, and returns its start. ok is false if the mirror cannot replace a replay of the
// log. f may be nil.
func (f *followedLog) finish(ctx context.Context, end samsa.Offset) (start samsa.Offset, ok bool) {
	if f == nil || f.mayHaveMissedTombstone() {
		return 0, false
	}
	if f.mirror.Len() == 0 {
		f.currentAt = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	info, continues, err := f.tail.Resume(ctx)
	ok = err == nil && continues && f.tail.Read(ctx, end, 0, f.apply) == nil && !f.mayHaveMissedTombstone()
	return info.Start, ok
}
