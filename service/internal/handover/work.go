package handover

import (
	"context"
	"encoding/json"
	"math"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/process"
	"github.com/samsalog/samsa/service/internal/rename"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A stage is a group through which the other side passes the records of the inputs.
type stage struct {
	group   string
	sources []string
}

func (g *Guard) formerStages(inputs []string) []stage {
	former := g.former()
	stages := []stage{{former.ProgressGroup(), inputs}}
	if former.Kind == deploy.Process {
		stages = append(stages, stage{former.Name, former.Sources()})
	}
	return stages
}

// findDeadLetters is the part of findWork that also applies while the other side runs.
func (g *Guard) findDeadLetters(ctx context.Context, inputs []string) (_ deploy.Work, group string, _ error) {
	for _, s := range g.formerStages(inputs) {
		if found, err := g.HasDeadLetter(ctx, s.group, s.sources); err != nil {
			return "", "", err
		} else if found {
			return deploy.DeadLetters, s.group, nil
		}
	}
	return "", "", nil
}

// findWork returns a class of work that the other side has not finished, and its group (H2). Both are
// empty if that side is drained.
func (g *Guard) findWork(ctx context.Context, inputs []string) (_ deploy.Work, group string, _ error) {
	if work, group, err := g.findDeadLetters(ctx, inputs); work != "" || err != nil {
		return work, group, err
	}
	for _, s := range g.formerStages(inputs) {
		if _, topic, err := rename.FinalCommits(ctx, g.Client, s.group, s.sources); err != nil {
			return "", "", err
		} else if topic != "" {
			return deploy.Jobs, s.group, nil
		}
	}
	if g.former().Kind != deploy.Process {
		return "", "", nil
	}
	name := g.Self.Name
	if found, err := g.hasUnfinished(ctx, name, topics.InboxTopic(name), isFromInput(name)); err != nil {
		return "", "", err
	} else if found {
		return deploy.Inbox, name, nil
	}
	if found, err := g.hasTimers(ctx); !found || err != nil {
		return "", "", err
	}
	return deploy.Timers, topics.TimerGroup(name), nil
}

// isFromInput returns a function that reports whether a record in the inbox of a process is no timer.
func isFromInput(name string) func(samsa.Record) bool {
	timers := topics.TimerTopic(name)
	return func(rec samsa.Record) bool {
		source, _ := process.AtSource(rec)
		return source.Topic != timers
	}
}

// callsFunction reports whether the job of a timer may call the application. An expiry can wait for the
// return of its process.
func callsFunction(rec samsa.Record) bool {
	var job process.Job
	return json.Unmarshal(rec.Value, &job) == nil && job.Name != process.Expiry && job.Wake != 0
}

// hasTimers reports whether the process has the job of a timer, unless an operator has paused its timers.
// It searches in the direction in which jobs travel, so that a running scheduler hides none.
func (g *Guard) hasTimers(ctx context.Context) (found bool, err error) {
	name := g.Self.Name
	timers := topics.TimerTopic(name)
	if topics.IsPaused(unexported.Router(g.Client).View, topics.TimerGroup(name)) {
		return false, nil
	}
	found, err = g.hasUnfinished(ctx, topics.SchedulerGroup(timers), topics.JobCommandTopic(timers), func(rec samsa.Record) bool {
		command, err := jobtable.DecodeCommand(rec.Value)
		return err == nil && callsFunction(samsa.Record{Value: command.Payload.Value})
	})
	if found || err != nil {
		return found, err
	}
	for _, limit := range []int{jobtable.MaxUpcoming, math.MaxInt} { // only the second reads the whole table
		err = scheduler.VisitFirst(ctx, g.Client, timers, limit, func(job scheduler.Job) {
			found = found || callsFunction(job.Record)
		})
		if found || err != nil {
			return found, err
		}
	}
	found, err = g.hasUnfinished(ctx, topics.TimerGroup(name), timers, callsFunction)
	if found || err != nil {
		return found, err
	}
	return g.hasUnfinished(ctx, name, topics.InboxTopic(name), callsFunction)
}

// hasUnfinished reports whether a group has yet to finish a record of a topic for which counts is true.
// Any record in its wait topic counts.
func (g *Guard) hasUnfinished(ctx context.Context, group, topic string, counts func(samsa.Record) bool) (bool, error) {
	commits, err := rename.StableCommits(ctx, g.Client, group, topic)
	if err != nil {
		return false, err
	}
	return parallel.Any(ctx, commits, func(ctx context.Context, c window.Commit) (bool, error) {
		if _, ok := c.ForAnotherGroup(); !ok {
			return true, nil
		}
		return rename.HasUnfinished(ctx, g.Client, c, counts)
	})
}
