package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/process"
	"github.com/samsalog/samsa/service/internal/trim"
)

// A Process keeps a state per key, which the records of several topics and the key's timers update. Create it with
// [NewProcess], and register its functions with [On] and [Process.OnTimer] before [App.Run].
//
// The calls for one key run one at a time, like those of [HandleState]. If a call returns nil, its changes to the state
// and the timers are committed together with the records that it has sent. Otherwise it changes nothing, and is retried.
// A key exists while it has a timer or a value that is not zero, until [handle.DeleteState] deletes both.
//
// Records keep their order if they have the same topic, the same partition and the same key from their sender. Others
// may reach the state in any order, so a reply can arrive before its request. Adding partitions to an input moves keys,
// so their later records can overtake the earlier ones. A process that replays such an input logs a warning.
//
// # Timers
//
// A timer never overtakes a record that had been acknowledged in any input when the timer fell due, also after an
// outage or with a backlog. Dead letters and undelivered jobs do not count. A timer can be late, so it may also follow
// later records. The timers of one key fire in the order of their due times.
//
// A record that is being retried holds only the timers of its own key. All timers of the process wait, with a WARN, while
// the key of an earlier record is unknown:
//   - while a partition of an input, or the controller, is unavailable;
//   - while a transaction that precedes the record in its partition is open;
//   - while the record waits for a build that can decode it; see [MaxOutage] and [On].
//
// The inputs are those of all running instances, whatever their build. A timer is a job, and counts toward
// [Config.MaxJobIDs], but a key that has a timer does not wait for that limit. Records that wait for it, or for
// [Config.MaxStateKeys], hold only their own keys, until their index takes a quarter of the memory.
//
// # Groups and topics
//
// The group "<name>.inputs" copies each record to the topic "<name>.inbox-<hash>", under its key. It has the dead
// letters of records without a key, and of those that cannot be decoded. The group "<name>.timers" copies the due
// timers from "<name>.timers-<hash>" to there. The group "<name>" calls your functions, and has their dead letters.
// [handle.Current] returns the copy, with its position in the inbox, the key of the state, and the time and the
// headers of the original.
//
// The inbox gets as many partitions as the largest input has when the process first runs, and at least 6. Both topics
// get the highest MinISR of the inputs. They keep each record until a minute or two after it is handled.
//
// # Rare cases
//
// The expiry of a key is a job too. An operator can run a timer early, but only the process can clear it. The job of a
// postponed timer keeps its first time and headers, and running it only moves it to the new time. While all timers wait,
// records from the available partitions are still handled, and the cause appears as a retry in the group "<name>.timers".
//
// At a limit on keys or IDs, one waiting key takes the place of each deleted one, but no more keys per minute than the
// limit. If the waiting records fill their memory budget, the inbox pauses, and the timers with it.
//
// Unless an option limits Attempts, an event of a topic with KeyHistory that cannot be decoded waits in the group
// "<name>.inputs" if its input has a key function, and otherwise in the group "<name>", where it holds only its key and
// that key's timers. A record that reaches a build without a function for it waits for a deploy, and then becomes a dead
// letter.
//
// If you stop the process and write a value to its state yourself, copy its header "samsa-timers". Otherwise the key's
// timers are lost, with a WARN, and those that fall due before its next record become dead letters. A tombstone deletes
// the timers too.
type Process[S any] struct {
	processPlan
	state State[S]
}

// A processPlan is the part of a process that does not depend on the type of its state. Registrations change it, with
// the App's mutex held, until Run starts.
type processPlan struct {
	app       *App
	name      string
	stateName string
	inputs    map[string]*processInput
	functions map[string]processFunc // of the timers
	idleTime  time.Duration

	limitsAttempts bool // an option has set a limit, which then applies to events too

	inbox   *declaredTopic
	alarms  Topic[process.Job]
	barrier *process.Barrier
	trimmer *trim.Trimmer

	warnOfOverwrite sync.Once
}

// A processFunc is a function of the application, which finds its state in the call.
type processFunc func(context.Context, *processCall) error

type processInput struct {
	topic     *declaredTopic
	valueType reflect.Type
	forward   handle.Func // copies a record of the input to the inbox
	apply     handle.Func // passes that copy to the application

	usesRecordKey bool // the input has no key function
}

// NewProcess registers a process. Its name is that of its main group, and must be unique in the cluster.
//
// The options apply to the calls of its functions, except that Consumer.Start applies to the inputs. Neither a process
// nor its state can be renamed, and the state cannot come from [HandleState]. If a handler has had the name, the
// process continues with its progress once that has stopped and finished its jobs, and so does the handler after a rollback.
//
// If the name or the state is taken, the process has no input, or [App.Run] has been called already, Run fails.
//
// A process that has the name of a handler takes over its offsets; see docs/build/deploys.md. While both builds run, only
// the owner of the offsets handles records. When such a process stops, it drains its inbox for up to 2 s, so that a
// rollback rarely finds records there. A pending key expiry does not pause the rollback, but a timer that was cleared
// less than ten minutes before its due time may. On Apache Kafka, a reset to earlier records counts only after the
// takeover.
func NewProcess[S any](a *App, name string, state State[S], options ...HandlerOption) *Process[S] {
	p := &Process[S]{
		state: state,
		app:   a, name: name, stateName: state.Codec.Name, inputs: make(map[string]*processInput), functions: make(map[string]processFunc),
		barrier: process.NewBarrier(a.client, name), trimmer: a.newProcessTrimmer(name),
	}
	cfg := a.handlerConfig(name, topics.InboxTopic(name), nil, options)
	if err := p.declare(cfg); err != nil {
		p.fail(err)
		return p
	}
	p.limitsAttempts = cfg.Attempts > 0
	p.registerHelpers(cfg)
	cfg.Consumer.Start = samsa.StartEarliest
	inbox := samsa.TypedTopic[struct{}]{Name: p.inbox.name, Decode: func([]byte) (struct{}, error) { return struct{}{}, nil }}
	a.registerGroup(name, func(ctx context.Context) error {
		ctx, cancel := p.mainContext(ctx)
		defer cancel()
		ctx = context.WithValue(ctx, diagnostics.RoutesKey{}, p.describeRoutes())
		return handle.RunState(ctx, a.client, cfg, inbox, state.Codec, func(ctx context.Context, _ struct{}, value *S) error { return p.handle(ctx, value) })
	})
	return p
}

// declare validates a new process, and declares its topics and grants.
func (p *processPlan) declare(cfg handle.Config) (err error) {
	switch {
	case len(p.name) > topics.MaxProcessNameBytes:
		return fmt.Errorf("%w: the name has %d bytes; the limit is %d", samsa.ErrInvalidTopic, len(p.name), topics.MaxProcessNameBytes)
	case validateGroupName(p.name) != nil:
		return validateGroupName(p.name)
	case cfg.FormerGroup != "":
		return fmt.Errorf("%w: a process cannot be renamed; remove FormerGroup, and keep the name", samsa.ErrUnsupported)
	case len(cfg.Topics) != 1 || cfg.Topics[0] != topics.InboxTopic(p.name):
		return errors.New("an option changes Topics; add inputs with service.On")
	}
	a, inbox := p.app, topics.InboxTopic(p.name)
	p.alarms = JSON[process.Job](topics.TimerTopic(p.name), nil).With(topics.Timers.Settings(""))
	p.alarms.Codec.ContentType = ""      // the headers belong to the middleware
	p.alarms.IDWindow = time.Millisecond // each job replaces the previous one, so none is a repeat
	if p.inbox, err = a.declare(declaration{name: inbox, settings: topics.Inbox.Settings(inbox)}); err != nil {
		return err
	}
	err = a.whileUnsealed(func() error {
		if a.processes[p.name] != nil {
			return errDuplicate
		}
		a.processes[p.name] = p
		return nil
	})
	if err != nil {
		return err
	}
	a.need(samsa.Grant{May: samsa.MayRunProcess, Name: p.name})
	a.need(samsa.Grant{May: samsa.MayKeepState, Name: p.stateName})
	return errors.Join(a.declareInput(p.alarms.declaration()), a.declareState(p.stateName, stateHandler{p.name, p.inbox.declaration}))
}

// describeRoutes differs between two builds if one has a function that the other lacks. A record then waits for the deploy.
func (p *processPlan) describeRoutes() string {
	routes := slices.Collect(maps.Keys(p.functions))
	for name, input := range p.inputs {
		routes = append(routes, fmt.Sprint(name, input.valueType))
	}
	slices.Sort(routes)
	return fmt.Sprintf("%q", routes)
}

func (p *processPlan) fail(err error) { p.app.fail(fmt.Sprintf("process %.300q", p.name), err) }

// validateProcesses fails the App if the registrations of a process are incomplete.
func (a *App) validateProcesses() {
	for _, p := range a.processes {
		if len(p.inputs) == 0 {
			p.fail(errors.New("it has no input; add one with service.On"))
		}
	}
}

// On makes a topic an input of a process, and registers the function for its records.
//
// key returns the key of the state that a value belongs to, whatever key and partition its sender has chosen. If it returns
// "" or panics, the record becomes a dead letter. A nil key means the record's own key.
//
// If the topic has KeyHistory, the process has no limit on Attempts, unless an option sets one. A record that cannot be
// decoded then waits for a build that can decode it, and so do the later records of the topic with its own key.
// With a nil key, only the timers of that key wait too. Otherwise all timers do, because the state's key is unknown.
//
// If the topic is an input already, its declaration is invalid or conflicts with another, or [App.Run] has been called
// already, Run fails.
func On[T, S any](p *Process[S], topic Topic[T], key func(T) string, fn func(context.Context, T, *S) error) {
	a, name := p.app, topic.Codec.Name
	input := &processInput{
		valueType:     reflect.TypeFor[T](),
		usesRecordKey: key == nil,
		forward: handle.Typed(topic.Codec, func(ctx context.Context, value T) error {
			if key == nil {
				return p.forwardInput(ctx, nil)
			}
			return p.forwardInput(ctx, func() string { return key(value) })
		}),
		apply: handle.Typed(topic.Codec, func(ctx context.Context, value T) error {
			return currentCall(ctx).run(ctx, "", func(ctx context.Context, c *processCall) error { return fn(ctx, value, c.value.(*S)) })
		}),
	}
	err := a.whileUnsealed(func() (err error) {
		switch owner, role := topics.ParseName(name); {
		case fn == nil:
			return errNilFunction
		case topic.Codec.Decode == nil:
			return errors.New("it has no Codec.Decode; declare it with service.JSON, or set one")
		case p.inputs[name] != nil:
			return errors.New("it is registered twice; handle both cases in one function")
		case name == p.state.Codec.Name, role.OfProcess() && owner == p.name:
			return fmt.Errorf("%w: the process itself writes to it", samsa.ErrInvalidTopic)
		case topic.declaration().unique.group == p.name:
			return errUniqueInProcess
		}
		if input.topic, err = a.declare(topic.declaration()); err == nil {
			p.inputs[name] = input
		}
		return err
	})
	if err != nil {
		p.fail(fmt.Errorf("input %.300q: %w", name, err))
		return
	}
	a.need(samsa.Grant{May: samsa.MayHandle, Name: name, Group: topics.InputGroup(p.name)})
}

// OnTimer registers the function for the timers with a name; see [SetTimer]. The name is any text of up to 100 bytes. The
// timer is no longer set when fn is called.
//
// If a timer fires in a build that has no function for it, it waits like a record that does not fit its type, and then
// becomes a dead letter. So keep the function until all its timers have fired.
//
// If the name is taken, or [App.Run] has been called already, Run fails.
func (p *Process[S]) OnTimer(name string, fn func(ctx context.Context, key string, state *S) error) {
	err := p.app.whileUnsealed(func() error {
		switch {
		case fn == nil:
			return errNilFunction
		case !isTimerName(name):
			return fmt.Errorf("a name has 1 to %d bytes of UTF-8", maxTimerNameBytes)
		case p.functions[name] != nil:
			return errDuplicate
		}
		p.functions[name] = func(ctx context.Context, c *processCall) error { return fn(ctx, string(c.record.Key), c.value.(*S)) }
		return nil
	})
	if err != nil {
		p.fail(fmt.Errorf("timer %.100q: %w", name, err))
	}
}

// ExpireAfter deletes a key once the time d has passed since its last call, and since its last timer was due. If a timer
// or a record of an existing key becomes a dead letter, the key stays for 30 days more, unless that is sent back and
// succeeds. Like a timer, the deletion never overtakes a record.
//
// It applies to the keys that get a call in this build. A longer time also spares those
// that an earlier build would have deleted.
//
// If d is not positive, ExpireAfter has been called before, or [App.Run] has been called already, Run fails.
//
// A canceled retry of a timer counts like a dead letter. If a record that is sent back finds no value for its key, the
// process applies it with a WARN.
//
// A key stays for the full 30 days if its dead letter is dropped, or if it has had more than 32 dead letters at once.
func (p *Process[S]) ExpireAfter(d time.Duration) {
	p.fail(p.app.whileUnsealed(func() error {
		switch {
		case d < time.Millisecond:
			return fmt.Errorf("ExpireAfter got %v; give a positive time, such as 24*time.Hour", d)
		case p.idleTime != 0:
			return errors.New("ExpireAfter was called twice")
		}
		p.idleTime = d
		return nil
	}))
}
