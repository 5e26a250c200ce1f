package scheduler

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

var errNoStatus = fmt.Errorf("%w, or its outcome has expired or was not reported", ErrUnknownJob)

// Status returns the status of a job. It asks the owner, so it reflects all commands that were stored before the
// call. Instead of [jobtable.StatusUnknown], it returns [ErrUnknownJob].
func (s *Service) Status(ctx context.Context, topic, id string) (jobtable.Status, error) {
	return s.query(ctx, topic, id, nil)
}

// Wait is like Status, but waits for a final one. It outlasts an outage.
func (s *Service) Wait(ctx context.Context, topic, id string) (jobtable.Status, error) {
	for {
		status, err := s.query(ctx, topic, id, &follower{done: make(chan struct{})})
		switch {
		case err == nil && !status.IsFinal():
		case ctx.Err() == nil && isOutage(err):
			sleep.For(ctx, minBackoff)
		default:
			return status, err
		}
	}
}

func isOutage(err error) bool {
	return errors.Is(err, samsa.ErrTimeout) && !errors.Is(err, samsa.ErrDenied) && !errors.Is(err, samsa.ErrClosed)
}

// query asks the owner for a status. With a follower, it then waits for the job's end, but returns the same
// status if it may have missed that.
func (s *Service) query(ctx context.Context, topic, id string, f *follower) (jobtable.Status, error) {
	c, err := s.useForKnownJob(ctx, topic, id)
	if err != nil {
		return 0, err
	}
	w := s.addWaiter(c.names, id)
	defer s.removeWaiter(w)
	s.mu.Lock()
	w.follower = f
	s.mu.Unlock()
	resp, err := s.exchange(ctx, c, w, jobtable.Command{Op: jobtable.Cancel, ID: cluster.NewUUID().String(), Query: id})
	switch {
	case err != nil:
		return 0, err
	case resp.status == jobtable.StatusUnknown:
		return 0, errNoStatus
	case resp.status.IsFinal() || f == nil:
		return resp.status, nil
	}
	if err := w.reader.await(ctx, f.done); err != nil && ctx.Err() != nil {
		return 0, s.router.Explain(ctx, err, cluster.OnTopics(c.commands, c.table))
	} else if err != nil || f.end == jobtable.StatusUnknown { // the next query reports an error that persists
		return resp.status, nil
	}
	return f.end, nil
}

// A follower waits for the end of a job whose status it has learned.
type follower struct {
	done chan struct{}
	end  jobtable.Status // once done is closed; unknown if the status has to be queried again
}

// followers holds the followers of a resultReader, and is guarded like its waiters. The zero value is empty.
type followers struct {
	byKey      map[jobtable.Key]map[*follower]bool
	changed    []jobtable.Key // their entries, since the last checkpoint
	roundStart samsa.Offset   // of that checkpoint
}

// add follows the result of each waiter.
func (all *followers) add(w *waiter) {
	if w.follower == nil {
		return
	}
	if all.byKey == nil {
		all.byKey = make(map[jobtable.Key]map[*follower]bool)
	}
	if all.byKey[w.key] == nil {
		all.byKey[w.key] = make(map[*follower]bool)
	}
	all.byKey[w.key][w.follower] = true
}

func (all *followers) remove(w *waiter) {
	delete(all.byKey[w.key], w.follower)
	if len(all.byKey[w.key]) == 0 {
		delete(all.byKey, w.key)
	}
}

func (all *followers) noteEntry(key jobtable.Key) {
	if all.byKey[key] != nil {
		all.changed = append(all.changed, key)
	}
}

// noteCheckpoint completes the followers whose jobs have ended or changed in a round.
func (all *followers) noteCheckpoint(c *jobtable.Checkpoint) {
	if c.Previous != all.roundStart { // compaction has overtaken the reader, or the owner lists no ends
		for key := range all.byKey {
			all.complete(key, jobtable.StatusUnknown)
		}
	}
	for _, s := range c.Statuses {
		if s.Status.IsFinal() {
			all.complete(s.Key, s.Status)
		}
	}
	for _, key := range all.changed {
		all.complete(key, jobtable.StatusUnknown)
	}
	all.changed, all.roundStart = nil, c.RoundStart
}

func (all *followers) complete(key jobtable.Key, end jobtable.Status) {
	for f := range all.byKey[key] {
		f.end = end
		close(f.done)
	}
	delete(all.byKey, key)
}
