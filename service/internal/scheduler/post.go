package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A job that is not yet due is usually posted: its Send returns once the command is stored. Like a handler's, that
// command has no token, so no owner refuses it. Whoever reads the table waits for it instead.

const (
	// maxPosted jobs may follow one for which the owner has responded. That bounds the jobs which a service accepts
	// although nobody can deliver them.
	maxPosted = 1024

	// postedTimeout is how long a listing or a stop waits for the owner to apply the posted jobs.
	postedTimeout = 2 * time.Second
)

// mayPost reports whether a job may be posted, and if so counts it.
func (s *Service) mayPost(ctx context.Context, c *candidate, req Request, command jobtable.Command) bool {
	if command.Immediate || req.RejectRepeat || c.mayBeHidden(s.router) || c.postCredit.Add(-1) < 0 {
		return false
	}
	s.survey(ctx)
	return s.ids.admitPosted(c.topic)
}

// mayBeHidden reports whether a client may be allowed to read the table, but not the commands. No job is posted then.
func (n names) mayBeHidden(router *cluster.Router) bool {
	return router.IsKafka() || router.ImageWithTopic(n.commands).ACLsEnforced
}

// renewPostCredit follows the owner's response to a job.
func (c *candidate) renewPostCredit() {
	if c.postCredit.Load() <= 0 {
		c.postCredit.Store(maxPosted)
	}
}

func (s *Service) post(ctx context.Context, c *candidate, command jobtable.Command) error {
	command.PostedAt = max(s.now().UnixMilli(), 1)
	rec, err := c.recordOf(s.router, command)
	if err != nil {
		return err
	}
	c.hasPosted.Store(true)
	_, err = s.producers[partition.ForWork].Send(ctx, rec)
	return err
}

// awaitOwnPosts precedes the stop of the candidates, which may be the last ones.
func (s *Service) awaitOwnPosts() {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.candidates {
		if !c.hasPosted.Swap(false) {
			continue
		}
		waiting.Go(func() {
			if err := AwaitPosted(s.ctx, s.client, c.topic); err != nil {
				c.logger.Warn("jobs are stored, but not yet scheduled", "error", err, "remedy", "none if another App runs or will start, which then schedules them")
			}
		})
	}
}

var errNoScheduler = errors.New("make sure that an App runs that sends or handles them")

// AwaitPosted waits up to 2 s until a topic's table has all jobs whose Send has returned. It writes nothing.
func AwaitPosted(ctx context.Context, client *samsa.Client, topic string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, postedTimeout, errNoScheduler)
	defer cancel()
	s, end, err := namesOf(topic).findPosted(ctx, unexported.Router(client), "")
	if err != nil {
		return fmt.Errorf("look for the newest jobs of topic %q: %w", topic, err)
	}
	for next, applied := s.end, end == 0; !applied; {
		for rec, err := range s.table.Fetch(ctx, &next, logread.ScanBytes) {
			if err != nil {
				return fmt.Errorf("no App has scheduled the newest jobs of topic %q yet: %w", topic, cmp.Or(context.Cause(ctx), err))
			}
			if string(rec.Key) == jobtable.CheckpointKey {
				c, err := jobtable.DecodeCheckpoint(rec.Value)
				applied = applied || err == nil && c.Commands.Topic == s.commandsID && c.Commands.Next >= end
			}
		}
	}
	return nil
}

// ApplyPosted returns once a topic's table has the posted jobs with an ID. If no App applies them, it does so itself.
func ApplyPosted(ctx context.Context, client *samsa.Client, topic, id string) error {
	n := namesOf(topic)
	if _, end, err := n.findPosted(ctx, unexported.Router(client), id); err != nil || end == 0 {
		return err
	}
	_, err := withService(client, func(s *Service) (bool, error) {
		c, err := s.use(ctx, n)
		if err == nil {
			_, err = s.roundTrip(ctx, c, emptyCommand())
		}
		return false, err
	})
	return err
}

// A postedSnapshot is a table, with the ID of the command topic that it was compared with.
type postedSnapshot struct {
	snapshot
	commandsID partition.UUID
}

// findPosted returns the offset after the last posted command that the table lacks, or 0. Unless id is empty, only
// the commands with that ID count.
func (n names) findPosted(ctx context.Context, router *cluster.Router, id string) (s postedSnapshot, end samsa.Offset, err error) {
	if _, visible := n.lookUp(router); !visible || router.IsKafka() {
		return s, 0, nil
	}
	commands, next, logEnd, err := router.Bounds(ctx, n.commands, 0)
	if err == nil && next < logEnd {
		s.snapshot, err = openSnapshot(ctx, router, n)
	}
	if s.commandsID = commands.Topic; s.checkpoint.Commands.Topic == commands.Topic {
		next = max(next, s.checkpoint.Commands.Next)
	}
	if err == nil && s.table != nil && next < logEnd {
		end, err = n.scanPosted(ctx, router, next, logEnd, id)
	}
	if errors.Is(err, samsa.ErrDenied) && n.mayBeHidden(router) {
		return s, 0, nil
	}
	return s, end, err
}

func (n names) scanPosted(ctx context.Context, router *cluster.Router, from, to samsa.Offset, id string) (end samsa.Offset, _ error) {
	scanner := cluster.Scanner{Router: router, Uncommitted: true} // a handler's open transaction may precede a posted job
	for rec, err := range scanner.Range(ctx, n.commands, 0, from, to) {
		if err != nil {
			return 0, err
		}
		if c, err := jobtable.DecodeCommand(rec.Value); err == nil && c.PostedAt != 0 && (id == "" || c.ID == id) {
			end = rec.Offset + 1
		}
	}
	return end, nil
}

// isPosted reports whether a record of the command topic is a posted job.
func isPosted(rec samsa.Record) bool {
	c, err := jobtable.DecodeCommand(rec.Value)
	return err == nil && c.PostedAt != 0
}
