package scheduler

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// maxStandbyClockLag is how far the clock of a standby may be behind that of the owner. An index shortens the
// windows of IDs by that difference.
const maxStandbyClockLag = time.Minute

var errStandbyTooLarge = errors.New("the tables have more IDs than this process may hold")

// A tableState is the result of replaying a table.
type tableState struct {
	index      jobtable.Index
	checkpoint jobtable.Checkpoint // the latest
}

// apply replays a record, and returns an error if it is malformed.
func (t *tableState) apply(now int64, rec *log.Record) error {
	switch {
	case jobtable.IsEntry(rec.Key):
		return t.index.Replay(now, rec.Offset, jobtable.Key(rec.Key), rec.Value)
	case string(rec.Key) == jobtable.CheckpointKey:
		checkpoint, err := jobtable.DecodeCheckpoint(rec.Value)
		if err == nil {
			t.checkpoint = checkpoint
		}
		return err
	}
	return nil
}

// A standby follows the table while its candidate is not the owner, so that a takeover reads only the latest
// records. It writes nothing, and the owner need not know of it.
type standby struct {
	service *Service
	tail    *logread.Tail
	running tenure
	loaded  chan struct{} // closed once a takeover would be quick, or the load has failed

	// These belong to follow until stop returns.
	tableState
	malformed    problems
	hadSlowClock bool
	chargedIDs   int // its part of Service.standbyIDs
}

// startStandby returns a standby that runs until ctx ends or it is stopped. It returns nil for a temporary service.
func (c *candidate) startStandby(ctx context.Context, ids topicIDs) *standby {
	if c.service.isTemporary() {
		return nil
	}
	tail := &logread.Tail{Router: c.service.router, Topic: c.table, ID: partition.ID{Topic: ids.table}, MaxMissed: math.MaxInt64} // see finish
	s := &standby{service: c.service, tail: tail, loaded: make(chan struct{})}
	s.running.start(ctx, s.follow)
	return s
}

// stop ends the following, and leaves the state to the caller. s may be nil.
func (s *standby) stop() {
	if s != nil {
		s.running.stop()
		s.charge(0)
	}
}

// awaitStandby delays the joining of a group that has an owner until the standby has loaded the table. So the
// group prefers the candidates that can take over at once.
func (c *candidate) awaitStandby(ctx context.Context, s *standby) {
	if s == nil {
		return
	}
	c.activity.set("is loading the jobs")
	defer c.activity.set("")
	info, err := c.service.client.Group(c.group).Info(ctx)
	if err == nil && slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool { return len(m.Assigned) > 0 }) {
		select {
		case <-s.loaded:
		case <-ctx.Done():
		}
	}
}

// follow keeps the state up to date until ctx ends. It logs no failure, because that only slows a takeover down.
func (s *standby) follow(ctx context.Context) {
	err := s.load(ctx)
	close(s.loaded)
	for ctx.Err() == nil {
		switch {
		case errors.Is(err, errStandbyTooLarge), errors.Is(err, samsa.ErrDenied):
			s.tail.Rewind()
			s.discard()
			sleep.For(ctx, maxDeniedBackoff)
		case err != nil:
			sleep.For(ctx, logread.FollowInterval)
		default:
			_, changed := s.service.router.View.Changed()
			logread.AwaitRecords(ctx, s.service.router, []logread.Position{s.tail.Position()}, changed)
		}
		err = s.catchUp(ctx)
	}
}

// load reads the table, and then the records that have arrived meanwhile, for as long as those get fewer.
func (s *standby) load(ctx context.Context) error {
	err := s.service.awaitClock(ctx)
	for previous := time.Duration(math.MaxInt64); err == nil; {
		began := time.Now()
		err = s.catchUp(ctx)
		took := time.Since(began)
		if took < logread.FollowInterval || took >= previous {
			break
		}
		previous = took
	}
	return err
}

func (s *standby) catchUp(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	_, err := s.tail.Update(ctx, partition.InfoResponse.Stable, s.discard, func(rec *log.Record) {
		s.visit(rec)
		if !s.charge(s.index.Len()) {
			fail(errStandbyTooLarge)
		}
	})
	return cmp.Or(context.Cause(ctx), err)
}

func (s *standby) visit(rec *log.Record) {
	now := s.service.now().UnixMilli()
	s.malformed.add(rec.Offset, s.apply(now, rec))
	s.hadSlowClock = s.hadSlowClock || rec.Timestamp > now+maxStandbyClockLag.Milliseconds()
}

func (s *standby) discard() {
	s.tableState, s.malformed, s.hadSlowClock = tableState{}, problems{}, false
	s.charge(0)
}

// charge records the size of the index, and reports whether all standbys of the service fit in its limit. They can
// exceed it if the tables are older than the service. The margin is for the IDs that are admitted concurrently.
func (s *standby) charge(ids int) bool {
	total := s.service.standbyIDs.Add(int64(ids - s.chargedIDs))
	s.chargedIDs = ids
	limit := s.service.ids.self.MaxIDs
	return limit == limits.Unlimited || total-total/8 <= limit
}

// finish returns the state of the table below end, unless the standby's state may differ from a new replay. s must
// have been stopped, and may be nil.
func (s *standby) finish(ctx context.Context, end samsa.Offset) (state tableState, malformed problems, ok bool) {
	if s == nil {
		return state, malformed, false
	}
	defer s.discard()
	if _, continues, err := s.tail.Resume(ctx); err != nil || !continues || s.tail.Read(ctx, end, s.visit) != nil {
		return state, malformed, false
	}
	// If compaction has removed a tombstone before the standby could read it, the index has too many IDs.
	if s.hadSlowClock || int64(s.index.Len()) != s.checkpoint.IDs {
		return state, malformed, false
	}
	return s.tableState, s.malformed, true
}
