package service

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

type rideRequest struct{ Ride, Rider string }

type rideAcceptance struct{ Ride, Driver string }

type ride struct{ Rider, Driver string }

// The senders' keys and partitions differ from each other, and from the key of the state.
var (
	requests    = JSON("requests", func(r rideRequest) string { return r.Rider }).With(samsa.TopicConfig{Partitions: 2})
	acceptances = JSON("acceptances", func(a rideAcceptance) string { return a.Driver }).With(samsa.TopicConfig{Partitions: 3})
	decisions   = JSON[string]("decisions", nil)
	rides       = StructState[ride]("rides")

	errPlanned = errors.New("planned failure")
)

const noDriver, noDriverTimeout = "no driver", 2 * time.Minute

// A matchingApp matches each ride with a driver, or cancels it after noDriverTimeout.
type matchingApp struct {
	*appFixture
	process *Process[ride]
	failing atomic.Pointer[string] // the ride whose acceptance fails
}

func openMatching(t *testing.T, client *samsa.Client, options ...HandlerOption) *matchingApp {
	return registerMatching(openFixture(t, Config{Client: client}), options...)
}

func registerMatching(f *appFixture, options ...HandlerOption) *matchingApp {
	m := &matchingApp{appFixture: f, process: NewProcess(f.App, "matching", rides, options...)}
	f.Sends(decisions)
	decide := func(ctx context.Context, id, outcome string) error {
		return errors.Join(decisions.Send(ctx, f.App, id+" "+outcome), handle.DeleteState(ctx))
	}
	On(m.process, requests, func(r rideRequest) string { return r.Ride }, func(ctx context.Context, r rideRequest, s *ride) error {
		if s.Rider = r.Rider; s.Driver != "" {
			return decide(ctx, r.Ride, "matched")
		}
		return SetTimer(ctx, noDriver, noDriverTimeout)
	})
	On(m.process, acceptances, func(a rideAcceptance) string { return a.Ride }, func(ctx context.Context, a rideAcceptance, s *ride) (err error) {
		if s.Driver = a.Driver; s.Rider != "" {
			err = decide(ctx, a.Ride, "matched")
		}
		if failing := m.failing.Load(); failing != nil && *failing == a.Ride {
			return errPlanned
		}
		return err
	})
	m.process.OnTimer(noDriver, func(ctx context.Context, id string, _ *ride) error { return decide(ctx, id, "canceled") })
	return m
}

func (f *appFixture) request(ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		require.NoError(f.t, requests.Send(f.t.Context(), f.App, rideRequest{id, "rider of " + id}))
	}
}

func (f *appFixture) accept(ids ...string) {
	f.t.Helper()
	for _, id := range ids {
		require.NoError(f.t, acceptances.Send(f.t.Context(), f.App, rideAcceptance{id, "driver of " + id}))
	}
}

func (f *appFixture) requireDecisions(want ...string) {
	f.t.Helper()
	require.ElementsMatch(f.t, want, f.values(decisions), f.logged())
}

func (f *appFixture) deadLetterErrors(group string) (all []string) {
	for l, err := range handle.Letters(f.t.Context(), f.Client(), group) {
		require.NoError(f.t, err)
		all = append(all, l.Error)
	}
	return all
}

// A scriptApp has a process that executes commands of the form "KEY VERB [ARGUMENT]", and reports each timer that fires.
type scriptApp struct {
	*appFixture
	cluster *samsatest.Cluster
	process *Process[int]
	began   time.Time
}

var (
	scriptCommands = JSON("commands", func(string) string { return "in order" })
	scriptCounts   = JSONState[int]("counts")
)

func openScript(t *testing.T, c *samsatest.Cluster, timers ...string) *scriptApp {
	return registerScript(openFixture(t, Config{Client: c.Client()}), c, timers)
}

func registerScript(f *appFixture, c *samsatest.Cluster, timers []string, options ...HandlerOption) *scriptApp {
	s := &scriptApp{appFixture: f, cluster: c, began: time.Now()}
	s.process = NewProcess(s.App, "script", scriptCounts, options...)
	On(s.process, scriptCommands, func(command string) string { return strings.Fields(command)[0] }, s.execute)
	for _, name := range timers {
		s.process.OnTimer(name, func(ctx context.Context, key string, _ *int) error {
			return decisions.Send(ctx, s.App, fmt.Sprintf("%s %s %v", key, name, time.Since(s.began).Truncate(time.Minute)))
		})
	}
	return s
}

// execute runs the steps of a command, which are separated by commas.
func (s *scriptApp) execute(ctx context.Context, command string, count *int) (err error) {
	_, steps, _ := strings.Cut(command, " ")
	for step := range strings.SplitSeq(steps, ", ") {
		switch words := strings.Fields(step); words[0] {
		case "count":
			*count++
		case "zero":
			*count = 0
		case "set":
			d, _ := time.ParseDuration(words[2])
			err = SetTimer(ctx, words[1], d)
		case "clear":
			err = ClearTimer(ctx, words[1])
		case "delete":
			err = handle.DeleteState(ctx)
		case "fail":
			err = errPlanned
		}
		if err != nil {
			return handle.Permanent(err)
		}
	}
	return nil
}

func (s *scriptApp) run(commands ...string) {
	s.t.Helper()
	for _, command := range commands {
		require.NoError(s.t, scriptCommands.Send(s.t.Context(), s.App, command))
	}
	s.cluster.WaitIdle(s.t)
}

func (s *scriptApp) hasKey(key string) bool {
	_, exists, err := scriptCounts.Get(s.t.Context(), s.App, key)
	require.NoError(s.t, err)
	return exists
}
