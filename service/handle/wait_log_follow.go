package handle

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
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
}

func (f *followedLog) discard() { f.mirror, f.malformed = backlog.Mirror{}, 0 }

// catchUp reads the log up to its stable offset. It fails if the mirror exceeds maxJobs.
func (f *followedLog) catchUp(ctx context.Context, maxJobs int) error {
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	f.tail.Timeout = followTimeout
	_, err := f.tail.Update(ctx, partition.InfoResponse.Stable, f.discard, func(rec *log.Record) {
		if f.apply(rec); f.mirror.Len() > maxJobs {
			fail()
		}
	})
	if f.mirror.Len() > maxJobs {
		f.tail.Rewind()
		f.discard()
		return errMirrorTooLarge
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
	if f == nil {
		return 0, false
	}
	f.tail.Timeout = 0
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	info, continues, err := f.tail.Resume(ctx)
	ok = err == nil && continues && f.tail.Read(ctx, end, f.apply) == nil
	return info.Start, ok
}
