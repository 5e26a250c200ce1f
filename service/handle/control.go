package handle

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	controlRetryDelay = 20 * time.Millisecond
	// controlRetryTime is how long a request waits for its job to become changeable. It holds up later requests.
	controlRetryTime = 2 * time.Second
)

// A jobController executes the requests of package jobs, one at a time; see package control. Its methods
// acquire the monitor, unless they say that the caller holds it.
type jobController struct {
	*member
	mu         *monitor
	partitions partitionMap
	memory     *memoryBudget // is credited for canceled records
	dispatcher *dispatcher   // starts the records that may now run
	committer  *committer    // makes a change durable

	producer   *samsa.Producer
	started    time.Time // the origin of the member's uptime
	failureLog loglimit.Limiter
	responding bool // a request is being served; guarded by the monitor
}

// execute returns the outcome of a request. It changes nothing after the request's deadline.
func (c *jobController) execute(ctx context.Context, req control.Message) (outcome control.Outcome) {
	ctx, cancel := context.WithDeadline(ctx, c.started.Add(req.Deadline))
	defer cancel()
	c.mu.Lock()
	s := c.partitions[samsa.TopicPartition{Topic: req.Job.Topic, Partition: req.Job.Partition}]
	c.mu.Unlock()
	if s == nil {
		return control.NotOwner
	}
	var search *backlog.Search
	for began := time.Now(); ctx.Err() == nil; {
		var err error
		refusals := c.stateRefusals(s)
		switch outcome = c.apply(s, req, search); outcome {
		case control.InTime, control.Started:
			if !c.committer.awaitCommit(ctx, s) {
				return control.Unknown
			}
			if req.Kind == control.RunNow && c.stateRefusals(s) != refusals { // the next owner may not know of the change
				return control.Unknown
			}
			return outcome
		case control.NeedsSearch:
			if search, err = c.search(ctx, s, req.Job.Offset); err != nil {
				return control.Busy
			} else if search == nil {
				return control.Finished
			}
		case control.Busy, control.Unread, control.NotStored:
			if time.Since(began) >= controlRetryTime {
				return outcome
			}
			sleep.For(ctx, controlRetryDelay)
		default:
			return outcome
		}
	}
	return control.Busy
}

func (c *jobController) stateRefusals(s *partitionState) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.wait.stateRefusals
}

// apply makes one attempt to change a job in its window.
func (c *jobController) apply(s *partitionState, req control.Message, search *backlog.Search) (outcome control.Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, topicID := time.Now(), s.topicID
	if s.wait.index != nil {
		topicID = partition.UUID(s.wait.topicID).String()
	}
	switch {
	case s.ownership >= handingOver, c.dispatcher.hasStopped(), topicID != "" && topicID != req.Job.TopicID:
		return control.NotOwner
	case s.isRestoring(), s.dispatch.staleHandlers > 0, now.Sub(c.started) >= req.Deadline:
		return control.Busy
	case req.Kind == control.RunNow:
		outcome = s.window.RunNow(now, req.Job.Offset, search)
	default:
		outcome = c.cancel(s, now, req.Job.Offset, search)
	}
	if outcome == control.Finished && s.wait.refused { // the job may be in the wait log
		return control.NotStored
	}
	c.dispatcher.resumePartition(s)
	return outcome
}

// cancel cancels a job, and releases its resources or interrupts its handler. The caller must hold the
// monitor.
func (c *jobController) cancel(s *partitionState, now time.Time, offset samsa.Offset, search *backlog.Search) control.Outcome {
	outcome, it := s.window.Cancel(now, offset, search)
	switch outcome {
	case control.Started:
		interruptOf(it).raise()
	case control.InTime:
		if it == nil { // failures have the original positions of requeued records, so those are all dropped
			s.failures.open = slices.DeleteFunc(s.failures.open, func(f diagnostics.Failure) bool { return f.Offset == offset || s.isRequeueTopic })
			break
		}
		s.failures.forget(it)
		c.memory.add(s, -it.Bytes)
		c.dispatcher.releaseKey(it)
	default:
	}
	return outcome
}

// forget drops the failures of a canceled job.
func (f *failureState) forget(it *window.Item) {
	delete(f.deadLetterWrites, it)
	f.open = slices.DeleteFunc(f.open, func(old diagnostics.Failure) bool { return old.Record == identify(it) })
}

// search looks for the job of a source offset in the wait log. It returns nil if there can be none.
func (c *jobController) search(ctx context.Context, s *partitionState, offset samsa.Offset) (*backlog.Search, error) {
	c.mu.Lock()
	log := s.wait.log
	search, from := backlog.NewSearch(s.wait.index, offset)
	c.mu.Unlock()
	if search == nil {
		return nil, nil
	}
	return search, log.search(ctx, search, from)
}
