package handle

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// A share is a partition that this runner has. All of it is guarded by the runner's mu.
type share struct {
	place     samsa.TopicPartition
	window    *window.Window
	count     *count          // nil: nothing is counted
	ctx       context.Context // of its handlers
	end       context.CancelFunc
	beginning bool // the take-over is being committed
	begun     bool // that is done
	leaving   bool // no more handlers start
	gone      bool // results do not count
	paused    bool
	inTurn    bool
	strays    int // handlers that still run from the last time that the runner had the partition, and are waited for
	committed int // the version of the window
	timer     *time.Timer
	wakeAt    time.Time

	bytes         int             // of its open records
	admitting     context.Context // ends when attempts that wait at the gate must not start any more
	stopAdmitting context.CancelFunc
	topicID       string               // of the records that were read
	warned        samsa.Offset         // open records below it were reported as overtaken by retention
	unwritten     map[*window.Item]int // how often the dead letter of a record could not be written

	requeue  bool         // it has letters that were sent back; never changes
	finished samsa.Offset // the committed offset
	trimmed  samsa.Offset // letters below it are deleted
}

func (s *share) startable() bool { return s.begun && !s.leaving && !s.gone && s.strays == 0 }

// assigned begins with partitions.
func (r *runner) assigned(places []samsa.TopicPartition) {
	positions, err := r.consumer.Committed(r.reading, places...)
	if err != nil {
		if !errors.Is(err, samsa.ErrNotAssigned) { // OnLost follows
			r.fail(err)
		}
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, pos := range positions {
		start := samsa.Position{TopicPartition: pos.TopicPartition, Epoch: -1}
		switch {
		case r.isRequeue(pos.Topic) && r.skipsLetters(pos):
			// Finished letters are deleted, so the start of the log is the first unfinished one. The
			// position is committed for members of earlier releases, which would apply Start.
			if r.consumer.Seek(pos.TopicPartition, 0) == nil { // it fails only if the partition is being lost
				r.adopt(start).committed = -1
			}
		case pos.Offset < 0 && r.cfg.Consumer.Start == samsa.StartEarliest:
			// Without a commit, the partition would show no lag while the group has no members.
			r.adopt(start).committed = -1
		default:
			r.adopt(pos)
		}
	}
	select {
	case r.auditNow <- struct{}{}:
	default:
	}
}

// adopt begins with a partition at a position; the caller holds mu.
func (r *runner) adopt(pos samsa.Position) *share {
	if old := r.shares[pos.TopicPartition]; old != nil {
		r.drop(old)
	}
	s := &share{place: pos.TopicPartition, window: window.New(pos, r.cfg.Attempts), strays: r.active[pos.TopicPartition]}
	s.requeue, s.finished, s.unwritten = r.isRequeue(pos.Topic), pos.Offset, make(map[*window.Item]int)
	s.count = r.cfg.Stats.of(r.source(s))
	s.ctx, s.end = context.WithCancel(r.ctx)
	s.admitting, s.stopAdmitting = context.WithCancel(s.ctx)
	r.shares[s.place] = s
	r.throttle(s)
	if s.strays > 0 {
		s.timer = time.AfterFunc(r.cfg.Grace, func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			s.strays = 0
			r.offer(s)
			r.dispatch()
		})
	}
	return s
}

// rewind begins again with a partition after its reader was moved back, because the cluster has lost
// records. The caller holds mu.
func (r *runner) rewind(s *share, to samsa.Offset) *share {
	next := r.adopt(samsa.Position{TopicPartition: s.place, Offset: to, Epoch: -1})
	next.paused = next.paused || s.paused // the consumer keeps its pause
	return next
}

// revoked hands partitions over: running handlers get their time, and then their results are
// committed.
func (r *runner) revoked(places []samsa.TopicPartition) {
	r.mu.Lock()
	var leaving []*share
	for _, place := range places {
		if s := r.shares[place]; s != nil {
			s.leaving = true
			s.stopAdmitting()
			leaving = append(leaving, s)
		}
	}
	if len(leaving) == 0 {
		r.mu.Unlock()
		return
	}
	r.await(func() {
		for _, s := range leaving {
			s.end()
		}
	}, func() (busy int) {
		for _, s := range leaving {
			busy += s.window.Running()
		}
		return busy
	})
	for _, s := range leaving {
		s.window.Release()
	}
	r.mu.Unlock()
	if err := r.commit(context.Background(), leaving...); err != nil {
		r.cfg.Logger.Warn("last commit of partitions failed", "group", r.cfg.Group, "error", err)
	}
	r.auditRevoked(leaving)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range leaving {
		r.drop(s)
	}
}

// lost drops partitions that another member has. Results of their handlers do not count.
func (r *runner) lost(places []samsa.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, place := range places {
		if s := r.shares[place]; s != nil {
			r.drop(s)
		}
	}
}

// drop forgets a partition; the caller holds mu.
func (r *runner) drop(s *share) {
	r.account(s, -s.bytes)
	s.gone = true
	s.end()
	if s.timer != nil {
		s.timer.Stop()
	}
	if r.shares[s.place] == s {
		delete(r.shares, s.place)
	}
	r.enforceBudget()
}

// offer gives a partition a turn, if it has none. The caller holds mu, and calls dispatch.
func (r *runner) offer(s *share) {
	if !s.inTurn {
		s.inTurn = true
		r.turns = append(r.turns, s)
	}
}

// wakeLater gives a partition a turn when its next waiting record is due. The caller holds mu.
func (r *runner) wakeLater(s *share, now time.Time) {
	due := s.window.Due()
	if due.Equal(s.wakeAt) {
		return
	}
	s.wakeAt = due
	if s.timer != nil {
		s.timer.Stop()
	}
	if due.IsZero() {
		return
	}
	s.timer = time.AfterFunc(due.Sub(now), func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		s.wakeAt = time.Time{}
		r.offer(s)
		r.dispatch()
	})
}

// throttle stops or resumes the reading of a partition. The caller holds mu, so that an older
// decision never wins. Pause and Resume do not wait.
func (r *runner) throttle(s *share) {
	full := s.window.Full() || r.budget.pauses(s.bytes, len(r.shares))
	if full == s.paused || s.gone {
		return
	}
	s.paused = full
	set := r.consumer.Resume
	if full {
		set = r.consumer.Pause
	}
	_ = set(s.place) // it fails only if the partition is being lost
}
