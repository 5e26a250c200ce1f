package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// resultTimeout is also the MinCompactionLag of the job table, because senders must see every checkpoint.
const resultTimeout = topics.JobResultTimeout

// execute appends a command, and waits for its result.
func (s *Service) execute(ctx context.Context, c *candidate, command jobtable.Command) (jobtable.Outcome, error) {
	resp, err := s.roundTrip(ctx, c, command)
	if err != nil {
		return 0, err
	}
	// The owner has warned too, but perhaps in the log of another service.
	if resp.result.Outcome == jobtable.Repeat && resp.result.Error != "" && !c.owning.Load() {
		warnOfDiscardedRepeats(c.logger, command.ID)
	}
	switch resp.result.Outcome {
	case jobtable.Done, jobtable.Repeat, jobtable.TooLate:
		return resp.result.Outcome, nil
	case jobtable.Unknown:
		return 0, ErrUnknownJob
	case jobtable.Full:
		return 0, errFull(resp.result.Error)
	default:
		return 0, errors.New("the scheduler has refused the command: " + resp.result.Error)
	}
}

// roundTrip is like execute, but returns any final result without an error.
func (s *Service) roundTrip(ctx context.Context, c *candidate, command jobtable.Command) (response, error) {
	w := s.addWaiter(c.names, command.ID)
	defer s.removeWaiter(w)
	return s.exchange(ctx, c, w, command)
}

// exchange appends a command, and waits until w has its result.
func (s *Service) exchange(ctx context.Context, c *candidate, w *waiter, command jobtable.Command) (response, error) {
	command.Token = w.token
	rec, err := c.recordOf(s.router, command)
	if err != nil {
		return response{}, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, resultTimeout, samsa.ErrTimeout)
	defer cancel()
	if err = w.reader.await(ctx, w.reader.positioned); err == nil {
		_, err = s.producers[purposeOf(command)].Send(ctx, rec)
	}
	if err != nil {
		return response{}, s.router.Explain(ctx, err, cluster.OnTopics(c.commands, c.table))
	}
	err = w.reader.await(ctx, w.done)
	err = s.router.Explain(ctx, err, cluster.OnTopics(c.commands, c.table))
	s.mu.Lock()
	resp := w.response
	s.mu.Unlock()
	switch resp.result.Outcome {
	case jobtable.Queued:
		return resp, fmt.Errorf("%w: the job is stored, but still waits for earlier ones: %w", samsa.ErrOutcomeUnknown, err)
	case 0:
		if cause := c.lastErr.Load(); cause != nil {
			err = fmt.Errorf("%w; this process could not take over: %w", err, *cause)
		}
		return resp, fmt.Errorf("%w: the scheduler has not responded: %w", samsa.ErrOutcomeUnknown, err)
	default:
		return resp, nil
	}
}

// purposeOf decides how long a filling disk accepts a command. Apart from the queries of Status and Wait, everything that
// is sent as a cancellation either ends a job, or lets a handler finish its record.
func purposeOf(c jobtable.Command) partition.Purpose {
	switch {
	case c.Op != jobtable.Cancel:
		return partition.ForWork
	case c.Query != "":
		return partition.ForJobQuery
	}
	return partition.ForJobEnd
}

// A response is the result of a command, with the summary of the round that has applied it.
type response struct {
	result  jobtable.Result
	summary jobtable.Summary
	status  jobtable.Status // of the waiter's key after that round, if the command was a query
}

// A waiter is a call that waits for its result.
type waiter struct {
	reader *resultReader
	token  int64
	key    jobtable.Key
	response
	done chan struct{}

	follower *follower // nil unless the call goes on to wait for the end of its job
}

// A resultReader follows the end of a table for as long as calls are waiting.
type resultReader struct {
	names
	ctx        context.Context
	stop       context.CancelCauseFunc
	positioned chan struct{} // closed once the reader will see the result of any new command

	waiters   map[int64]*waiter          // by token
	queued    map[jobtable.Key][]*waiter // they wait for the next change of their entry
	followers followers
}

func (s *Service) addWaiter(n names, id string) *waiter {
	w := &waiter{token: rand.Int64() | 1, key: jobtable.KeyOf(id), done: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.readers[n.topic]
	if r == nil || r.ctx.Err() != nil {
		r = &resultReader{names: n, positioned: make(chan struct{}), waiters: make(map[int64]*waiter), queued: make(map[jobtable.Key][]*waiter)}
		r.ctx, r.stop = context.WithCancelCause(s.ctx)
		if s.readers[n.topic] = r; s.ctx.Err() == nil {
			s.goroutines.Go(func() { r.stop(s.readResults(r)) })
		}
	}
	r.waiters[w.token], w.reader = w, r
	return w
}

func (s *Service) removeWaiter(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(w.reader.waiters, w.token)
	s.stopIfUnused(w.reader)
}

// stopIfUnused requires s.mu.
func (s *Service) stopIfUnused(r *resultReader) {
	if len(r.waiters) > 0 || len(r.followers.byKey) > 0 {
		return
	}
	r.stop(nil)
	if s.readers[r.topic] == r {
		delete(s.readers, r.topic)
	}
}

func (r *resultReader) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		if cause := context.Cause(ctx); cause == samsa.ErrTimeout {
			return cause
		}
		return ctx.Err()
	case <-r.ctx.Done():
		if err := context.Cause(r.ctx); !errors.Is(err, context.Canceled) {
			return err
		}
		return samsa.ErrClosed
	}
}

func (s *Service) readResults(r *resultReader) error {
	id, info, err := s.router.LeaderInfo(r.ctx, r.table, 0)
	if err != nil {
		return err
	}
	close(r.positioned)
	table := logread.Reader{Router: s.router, Topic: r.table, ID: id}
	for next := info.Stable(); ; {
		for rec, err := range table.Fetch(r.ctx, &next, logread.ScanBytes) {
			if err != nil {
				return err
			}
			s.mu.Lock()
			r.dispatch(rec)
			s.mu.Unlock()
		}
	}
}

// dispatch completes the waiters that a record of the table concerns.
func (r *resultReader) dispatch(rec *log.Record) {
	if jobtable.IsEntry(rec.Key) {
		for _, w := range r.queued[jobtable.Key(rec.Key)] {
			w.result.Outcome = jobtable.Done
			close(w.done)
		}
		delete(r.queued, jobtable.Key(rec.Key))
		r.followers.noteEntry(jobtable.Key(rec.Key))
		return
	}
	checkpoint, err := jobtable.DecodeCheckpoint(rec.Value)
	if err != nil { // another kind of record
		return
	}
	r.followers.noteCheckpoint(&checkpoint)
	statuses := make(map[jobtable.Key]jobtable.KeyStatus, len(checkpoint.Statuses))
	for _, s := range checkpoint.Statuses {
		if earlier := statuses[s.Key]; s.Token == 0 && s.Status == earlier.Status {
			continue // it answers another query for the same job, which did not ask for the token
		}
		statuses[s.Key] = s
	}
	for _, result := range checkpoint.Results {
		w := r.waiters[result.Token]
		if w == nil || w.result.Outcome != 0 {
			continue
		}
		w.result, w.result.Outcome = result, cmp.Or(result.Outcome, jobtable.Refused)
		w.summary, w.status = checkpoint.Summary, statuses[w.key].Status
		if w.follower != nil {
			w.follower.noteAnswer(statuses[w.key])
		}
		if result.Outcome == jobtable.Queued {
			r.queued[w.key] = append(r.queued[w.key], w)
		} else {
			close(w.done)
		}
	}
}
