package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

const (
	defaultHandlerTimeout = time.Minute
	maxDefaultGrace       = 10 * time.Second

	// maxGracePercent is the percentage of Config.ShutdownTimeout after which a stop cancels handlers with a
	// longer Grace, so that they can still commit and leave their group.
	maxGracePercent = handlersPercent - 5

	// defaultSessionTimeout is how long the partitions of a killed instance stall. It fits three heartbeats
	// at their usual interval of 3 s, and exceeds Kafka's minimum of 6 s.
	defaultSessionTimeout = 10 * time.Second

	// unlimitedCommitRetention exempts a group from GroupExpiry. An expired group would no longer hold
	// the records of a kept topic, a process would copy its inputs again, and only the commit of a
	// cron job shows whether its last run has finished.
	unlimitedCommitRetention = 100 * 365 * 24 * time.Hour
)

// A HandlerOption changes the configuration of a handler, after the App has filled in its defaults: a
// Timeout of one minute, and a Grace of a quarter of [Config.ShutdownTimeout], up to 10 s. It must not
// change Group. Without a Consumer.InstanceID, a zero Consumer.SessionTimeout means 10 s.
//
// Unless an option changes Grace, a zero StopGrace means a quarter of the ShutdownTimeout. If that has no
// limit, a running call may use up its Timeout. Otherwise it means Grace, up to 60% of the ShutdownTimeout.
type HandlerOption func(*handle.Config)

// MaxOutage sets how long a handler's records wait for an outage or a deploy to end. For that long, a record
// does not become a dead letter while no other record succeeds, or because it is well-formed but does not
// fit the handler's type. See [handle.Config.MaxOutage].
//
// In a [Process], each input and each timer has its own outages, whatever the others return.
func MaxOutage(d time.Duration) HandlerOption {
	return func(c *handle.Config) { c.MaxOutage = d }
}

// LongJobs lets each call of a handler run for d, also if its partition has to move meanwhile. It sets Timeout and Grace
// to d, and Consumer.RebalanceTimeout to a minute more. Zero changes nothing, and the limit is about 24 days. The calls
// still start again if the App loses contact with its brokers for Consumer.SessionTimeout.
//
// A stop cancels the calls after 60% of [Config.ShutdownTimeout]. LongJobs leaves that alone, because the process's
// supervisor has to wait just as long. [App.Run] logs a warning if it is too short for d.
//
// In a rebalance or a stop, each partition moves as soon as its own running calls have ended:
//   - Until it moves, a partition starts no job. Its running jobs can still be canceled. A call of a batch handler holds
//     all partitions of its batch.
//   - Idle partitions wait 0.1 s for the others, so that short jobs cost only one handover. Handovers are at least a
//     millisecond apart for each partition that the instance has.
//   - An instance that waits for one partition can gain others. If a partition need not move after all, it continues at
//     once.
//   - A stopping instance gains no partition, and is not fenced however long it takes. With an InstanceID, it still
//     counts as a full member, and holds its whole share for its successor.
//
// A restart of a single broker that takes a few seconds also ends the session, and the calls start again with a warning.
// A longer SessionTimeout prevents that, but delays the takeover after a crash.
//
// On Apache Kafka, the partitions that leave an instance move together, and it gains none until then. A stopping instance
// keeps all its partitions there, and a call whose partition a rebalance revokes gets only Grace. Stop a handler with
// state there before you recreate its input, or a running call may overwrite a later update.
func LongJobs(d time.Duration) HandlerOption {
	return func(c *handle.Config) {
		if d != 0 {
			c.Timeout = d
			c.Grace = d
			c.Consumer.RebalanceTimeout = d + time.Minute
		}
	}
}

// Handle registers fn as the handler of a consumer group, with the retries, dead letters and order per key
// of [handle.Run]. A group has one handler in an App, and all instances of the service share its records.
//
// If the group is taken, the topic's declaration is invalid or conflicts with another, or [App.Run] has
// been called already, Run fails. A missing permission or a condition of the cluster, such as a topic that
// does not fit, pauses only this handler, with an ERROR and a health problem.
//
// The topic may also be a [State] or a group's dead letters, and the handler may start before the service that owns them.
// It receives only the application's values, without Samsa's own records in those topics. If a key of the state changes
// several times in quick succession, it may receive only the last value. For a key that [handle.DeleteState] has removed,
// it receives the zero value, and the record of [handle.Current] has the key and a nil Value.
//
// If a rebalance moves a partition, its running calls get Grace, which is at most 10 s by default. If an instance is
// killed, the others take over after Consumer.SessionTimeout, 10 s by default, and their own calls keep running. With a
// timeout of 1 s, that pause is under 2 s. Each member then sends three heartbeats per second, and a stall of a second
// costs it its partitions and uncommitted work.
func Handle[T any](a *App, group string, topic Topic[T], fn func(context.Context, T) error, options ...HandlerOption) {
	cfg := a.handlerConfig(group, topic.Codec.Name, nil, options)
	registerTopicHandler(a, group, topic, cfg, fn == nil, func(ctx context.Context, cfg handle.Config) error {
		if !a.hasHandlerMiddleware() {
			return handle.RunTyped(ctx, a.client, cfg, topic.Codec, fn)
		}
		return handle.RunTyped(ctx, a.client, cfg, topic.Codec, func(ctx context.Context, value T) error {
			return a.callHandler(ctx, Call{Group: group}, func(ctx context.Context) error { return fn(ctx, value) })
		})
	})
}

// registerTopicHandler declares a topic, and registers run as the handler of a group.
func registerTopicHandler[T any](a *App, group string, topic Topic[T], cfg handle.Config, isNil bool, run func(context.Context, handle.Config) error) {
	err := a.declareInput(topic.declaration())
	if isNil {
		err = errNilFunction
	}
	a.fail(groupPartName(group), err)
	if topic.HandledBy != nil {
		cfg.Consumer.CommitRetention = cmp.Or(cfg.Consumer.CommitRetention, unlimitedCommitRetention)
	}
	a.needGroup(samsa.MayHandle, cfg)
	a.registerHandler(topic.declaration(), cfg, func(ctx context.Context) error { return run(ctx, cfg) })
}

func groupPartName(group string) string { return fmt.Sprintf("group %q", group) }

// validateGroupName rejects a name that cannot be part of the names of the group's topics.
func validateGroupName(group string) error {
	if group == "" {
		return fmt.Errorf("%w: the name is empty", samsa.ErrInvalidTopic)
	}
	if (samsa.TopicConfig{Name: topics.RequeueTopic(group)}).WithDefaults(1, false).Validate() != nil {
		return fmt.Errorf("%w: topics are named after it, so use up to 243 of a-z A-Z 0-9 . _ -, as in \"email-send\"", samsa.ErrInvalidTopic)
	}
	return nil
}

// registerGroup registers the part that handles a group's records, and adds the group to the metrics.
func (a *App) registerGroup(group string, run func(context.Context) error) {
	a.fail(groupPartName(group), validateGroupName(group))
	a.register(groupPartName(group), stageHandlers, a.tolerateClusterStop(groupPartName(group), run))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.groups = append(a.groups, group)
}

// A callKind says what a handler gets in each call.
type callKind uint8

const (
	singleRecords callKind = iota
	batches
)

// handlerConfig is configureHandler for single records.
func (a *App) handlerConfig(group, topic string, defaults HandlerOption, options []HandlerOption) handle.Config {
	return a.configureHandler(singleRecords, group, topic, defaults, options)
}

// configureHandler returns the configuration of a group that handles a topic. A bad option fails the App. defaults may
// be nil, and precedes all options.
func (a *App) configureHandler(calls callKind, group, topic string, defaults HandlerOption, options []HandlerOption) handle.Config {
	cfg := handle.Config{
		Group: group, Topics: []string{topic}, Timeout: defaultHandlerTimeout, Stats: &a.stats, Logger: a.logger, MaxStateKeys: a.deployment.maxStateKeys,
	}
	if a.shutdownTimeout > 0 {
		cfg.Grace = min(a.shutdownTimeout/4, maxDefaultGrace)
	}
	defaultGrace := cfg.Grace
	apply := func(kind string, options ...HandlerOption) {
		for i, option := range options {
			if option == nil {
				a.fail(groupPartName(group), fmt.Errorf("%s %d is nil", kind, i+1))
				continue
			}
			option(&cfg)
		}
	}
	if defaults != nil {
		defaults(&cfg)
	}
	apply("entry of Config.HandlerOptions", a.handlerOptions...)
	if calls == singleRecords {
		cfg.BatchWait = 0 // a shared Batch is for the other handlers
	}
	apply("option", options...)
	if calls == singleRecords && cfg.BatchWait != 0 {
		a.fail(groupPartName(group), errors.New("the option Batch has no effect on a handler of single records; remove it, or use HandleBatch"))
	}
	if cfg.StopGrace == 0 && cfg.Grace == defaultGrace {
		cfg.StopGrace = a.defaultStopGrace(cfg.Timeout)
	}
	if limit := a.shutdownTimeout / 100 * maxGracePercent; cfg.StopGrace == 0 && limit > 0 && cfg.Grace > limit {
		cfg.StopGrace = limit
		a.noteShortStop(cfg)
	}
	if cfg.Consumer.InstanceID == "" { // otherwise the session has to outlast a restart
		cfg.Consumer.SessionTimeout = cmp.Or(cfg.Consumer.SessionTimeout, defaultSessionTimeout)
	}
	if cfg.Group != group {
		a.fail(groupPartName(group), fmt.Errorf("an option changes Group to %q; pass that name as the argument", cfg.Group))
	}
	return cfg
}

// noteShortStop records that a stop cancels a handler's calls before their Grace has ended.
func (a *App) noteShortStop(cfg handle.Config) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.shortStops = append(a.shortStops, cfg)
}

// warnOfShortStops requires a sealed App.
func (a *App) warnOfShortStops() {
	for _, cfg := range a.shortStops {
		needed := (cfg.Grace/maxGracePercent*100 + time.Second - 1).Truncate(time.Second)
		a.logger.Warn("a stop cancels long jobs early, and they start again elsewhere", "group", cfg.Group, "grace", cfg.Grace, "in_a_stop", cfg.StopGrace,
			"remedy", fmt.Sprintf("raise ShutdownTimeout, and the time for which the supervisor waits, to %v; or set StopGrace to accept that", needed))
	}
}

// defaultStopGrace returns the share of a stop for running handlers with the given Timeout. It is finite, because
// a handler may wait for the end of its context.
func (a *App) defaultStopGrace(timeout time.Duration) time.Duration {
	if a.shutdownTimeout < 0 {
		return max(timeout, maxDefaultGrace)
	}
	return a.shutdownTimeout / 4
}
