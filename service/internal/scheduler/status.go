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

var (
	errNoStatus   = fmt.Errorf("%w, or its outcome has expired or was not reported", ErrUnknownJob)
	errSentInCall = fmt.Errorf("%w: this handler call has sent the job, which is stored only after the call has returned; ask in a later call", samsa.ErrUnsupported)
)

// Status returns the status of a job. It asks the owner, so it reflects all commands that were stored before the
// call. Instead of [jobtable.StatusUnknown], it returns [ErrUnknownJob].
func (s *Service) Status(ctx context.Context, topic, id string) (jobtable.Status, error) {
	return knownStatus(s.query(ctx, topic, id, nil))
}

// Wait is like Status, but follows the job to its end. It outlasts an outage.
func (s *Service) Wait(ctx context.Context, topic, id string) (jobtable.Status, error) {
	f := newFollower(id)
	defer s.unfollow(f)
	for {
		_, err := s.query(ctx, topic, id, f)
		if err == nil {
			err = s.awaitChange(ctx, f)
		}
		switch {
		case f.hasEnded():
			return knownStatus(f.end, nil)
		case err == nil:
		case ctx.Err() == nil && isOutage(err):
			sleep.For(ctx, minBackoff)
		default:
			return 0, err
		}
	}
}

func knownStatus(status jobtable.Status, err error) (jobtable.Status, error) {
	if err == nil && status == jobtable.StatusUnknown {
		err = errNoStatus
	}
	return status, err
}

func isOutage(err error) bool {
	return errors.Is(err, samsa.ErrTimeout) && !errors.Is(err, samsa.ErrDenied) && !errors.Is(err, samsa.ErrClosed)
}

// query asks the owner for a status. A follower gets the answer too, and then follows the job.
func (s *Service) query(ctx context.Context, topic, id string, f *follower) (jobtable.Status, error) {
	c, err := s.useForKnownJob(ctx, topic, id)
	if err != nil {
		return 0, err
	}
	if _, found := c.findUnsent(ctx, id); found {
		return 0, errSentInCall
	}
	w := s.addWaiter(c.names, id)
	defer s.removeWaiter(w)
	if f != nil {
		s.follow(f, w)
		var stop context.CancelFunc
		ctx, stop = context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(f.endedCtx, stop)() // a full disk may hold up the query
	}
	resp, err := s.exchange(ctx, c, w, jobtable.Command{Op: jobtable.Cancel, ID: cluster.NewUUID().String(), Query: id, Identify: f != nil})
	return resp.status, err
}

// follow ties a follower to the waiter of its next query, and to the reader of that.
func (s *Service) follow(f *follower, w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.follower = f
	if f.reader != w.reader { // the former one has failed
		f.reader, f.missedRounds = w.reader, true
		f.reader.followers.add(f)
	}
}

func (s *Service) unfollow(f *follower) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.reader != nil {
		f.reader.followers.remove(f)
		s.stopIfUnused(f.reader)
	}
}

// awaitChange returns nil once the job has ended, or has to be queried again.
func (s *Service) awaitChange(ctx context.Context, f *follower) error {
	select {
	case <-f.endedCtx.Done():
	case <-f.changed:
	case <-f.reader.ctx.Done(): // the next query reports an error that persists
	case <-ctx.Done():
		return s.router.Explain(ctx, ctx.Err(), cluster.OnTopics(f.reader.commands, f.reader.table))
	}
	return nil
}
