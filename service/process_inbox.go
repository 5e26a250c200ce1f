package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/process"
	"github.com/samsalog/samsa/service/internal/trim"
)

// This file has the parts of a process that fill its inbox, and trim it. Package service/internal/process describes the design.

const inboxRetryDelay = time.Second

// registerHelpers registers all parts of a process except its main group, which has the given configuration.
func (p *processPlan) registerHelpers(main handle.Config) {
	a := p.app
	cfg := handle.Config{Grace: main.Grace, StopGrace: main.StopGrace, Consumer: main.Consumer, Stats: main.Stats, Logger: main.Logger, MaxOutage: main.MaxOutage}
	cfg.Consumer.CommitRetention = cmp.Or(cfg.Consumer.CommitRetention, unlimitedCommitRetention)

	inputs := cfg
	inputs.Group = topics.InputGroup(p.name)
	a.registerGroup(inputs.Group, func(ctx context.Context) error {
		var routes []handle.Route
		for name, input := range p.inputs {
			replay := keystate.NewReplayWatch(a.client, inputs.Logger, inputs.Group, name)
			routes = append(routes, handle.Route{Topic: name, Func: func(ctx context.Context, rec samsa.Record) error {
				replay.Observe(ctx, &rec)
				return p.forward(ctx, input, rec)
			}})
		}
		mux, err := handle.NewMux(routes...)
		if err != nil {
			return err
		}
		inputs.Topics = mux.Topics()
		return handle.Run(p.withDescriptor(ctx), a.client, inputs, mux.Handle)
	})

	timers := cfg
	timers.Group, timers.Consumer.Start = topics.TimerGroup(p.name), samsa.StartEarliest
	a.registerGroup(timers.Group, func(ctx context.Context) error {
		return handle.RunTyped(ctx, a.client, timers, p.alarms.Codec, p.forwardAlarm)
	})

	a.ensurePart(fmt.Sprintf("timer barrier of process %q", p.name), stageHandlers, func(ctx context.Context) error {
		p.barrier.Run(ctx, slices.Collect(maps.Keys(p.inputs)))
		return nil
	})
	a.ensurePart(fmt.Sprintf("cleanup of process %q", p.name), stageHandlers, func(ctx context.Context) error {
		p.trimmer.Run(ctx)
		return nil
	})
}

// newProcessTrimmer returns the trimmer of a process's inbox and timer topic. Those have no retention limit, so that a
// process loses nothing while it is behind.
func (a *App) newProcessTrimmer(name string) *trim.Trimmer {
	warn := func(s trim.Stall) {
		a.logger.Warn("finished records of a process not deleted", "process", name, "error", s.Err,
			"remedy", "allow the App to delete the records of the process's two topics, which otherwise keep growing")
	}
	return trim.New(a.client, warn,
		trim.Target{Topic: topics.InboxTopic(name), Groups: []string{name}},
		trim.Target{Topic: topics.TimerTopic(name), Groups: []string{topics.TimerGroup(name)}})
}

// forwardInput copies the handled record to the inbox. A nil keyOf keeps its key.
//
// A record without a key fails for good, because its retries would hold all timers.
func (p *processPlan) forwardInput(ctx context.Context, keyOf func() string) error {
	rec, _ := handle.Current(ctx)
	key := rec.Key
	switch {
	case keyOf == nil:
	case rec.Value == nil:
		return handle.Permanent(fmt.Errorf("a tombstone has no value with a key for process %q; to use the record's key, pass nil to service.On", p.name))
	default:
		if err := callback.Run("the key function", func() { key = []byte(keyOf()) }); err != nil {
			return handle.Permanent(err)
		}
	}
	if len(key) == 0 {
		return handle.Permanent(fmt.Errorf("the record has no key for process %q", p.name))
	}
	return p.sendToInbox(ctx, &rec, key)
}

// forwardAlarm copies a due timer to the inbox, behind the records that were acknowledged before it.
func (p *processPlan) forwardAlarm(ctx context.Context, alarm process.Job) error {
	if p.trimmer.Wake(); alarm.Wake == 0 {
		return nil
	}
	rec, _ := handle.Current(ctx)
	switch err := p.barrier.Await(ctx, rec.Offset); {
	case errors.Is(err, context.Canceled):
		return handle.Later(inboxRetryDelay, nil)
	case err != nil:
		return handle.Later(inboxRetryDelay, err)
	}
	return p.sendToInbox(ctx, &rec, rec.Key)
}

func (p *processPlan) sendToInbox(ctx context.Context, rec *samsa.Record, key []byte) error {
	err := p.app.ensureDeclared(ctx, p.inbox)
	if err == nil {
		err = handle.Send(ctx, process.Copy(rec, p.inbox.name, key, p.app.now()))
	}
	switch {
	case err == nil, errors.Is(err, samsa.ErrDenied): // a denial pauses the group
		return err
	case errors.Is(err, samsa.ErrTooLarge):
		return handle.Permanent(err)
	}
	return handle.Later(inboxRetryDelay, err) // the record is not at fault
}

// now returns the machine's time, unless the peers of an embedded broker have outvoted that.
func (a *App) now() time.Time { return unexported.Router(a.client).Clock.Corrected(time.Now()) }

// inheritFromInputs completes the settings of a new topic, if it belongs to a process.
func (a *App) inheritFromInputs(ctx context.Context, settings samsa.TopicConfig) (samsa.TopicConfig, error) {
	name, role := topics.ParseName(settings.Name)
	var inputs []*processInput
	a.mu.Lock()
	if p := a.processes[name]; p != nil && role.OfProcess() {
		inputs = slices.Collect(maps.Values(p.inputs))
	}
	a.mu.Unlock()
	router, partitions := unexported.Router(a.client), defaultPartitions
	var names []string
	for _, input := range inputs {
		if a.isLeftToOwner(ctx, input.topic) {
			continue
		}
		if err := a.ensureDeclared(ctx, input.topic); err != nil {
			return settings, fmt.Errorf("input %q: %w", input.topic.name, err)
		}
		t, _ := router.View.Topic(input.topic.name)
		names, partitions = append(names, input.topic.name), max(partitions, len(t.Partitions))
	}
	if len(names) == 0 {
		return settings, nil
	}
	settings.Partitions = cmp.Or(settings.Partitions, partitions)
	return router.TopicAdmin().FollowSources(settings, router.TopicAdmin().ReplicationSources(names...)), nil
}
