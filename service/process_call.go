package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/process"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const (
	maxTimerNameBytes = 100
	timerJobsTimeout  = time.Minute // for adding the jobs of one call to its transaction
)

func isTimerName(name string) bool {
	return name != process.Expiry && len(name) <= maxTimerNameBytes && utf8.ValidString(name)
}

// SetTimer sets a timer of the current key to fire after d, in place of any with that name. ctx must be the context of a
// running call of a [Process], or derive from it. The timer takes effect if that call succeeds.
//
// SetTimer fails if the process has no [Process.OnTimer] for the name, or if the call has deleted its key.
func SetTimer(ctx context.Context, name string, d time.Duration) error {
	return changeTimer(ctx, "SetTimer", name, func(c *processCall) error { return c.setTimer(name, c.app.now().Add(d)) })
}

// SetTimerAt is like [SetTimer] for a point in time. If that has passed, the timer fires as soon as the process has handled
// the present backlog of its inputs. Setting a timer to the time that it has costs nothing until it is due, and
// then about one job per minute.
func SetTimerAt(ctx context.Context, name string, due time.Time) error {
	return changeTimer(ctx, "SetTimerAt", name, func(c *processCall) error { return c.setTimer(name, due) })
}

// ClearTimer removes a timer of the current key, if it is set. If the call succeeds, the timer does not fire, even if it
// is due already. ctx must be as for [SetTimer].
func ClearTimer(ctx context.Context, name string) error {
	return changeTimer(ctx, "ClearTimer", name, func(c *processCall) error {
		c.timers.Clear(name)
		return nil
	})
}

func changeTimer(ctx context.Context, function, name string, change func(*processCall) error) (err error) {
	c := currentCall(ctx)
	if c == nil {
		return fmt.Errorf("service: %s needs the context of a function of a Process; elsewhere, send a job with service.After", function)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.returned:
		err = fmt.Errorf("%w: the handler has returned", samsa.ErrClosed)
	case c.functions[name] == nil:
		err = fmt.Errorf("process %q has no such timer; register it with OnTimer", c.name)
	default:
		err = change(c)
	}
	if err != nil {
		return fmt.Errorf("service: %s %.100q: %w", function, name, err)
	}
	return nil
}

type processCallKey struct{}

// A processCall is the context in which a process handles one record of its inbox.
type processCall struct {
	context.Context
	*processPlan
	record  samsa.Record // at the position of its source
	attempt int
	value   any // *S
	key     *keystate.Call
	worker  diagnostics.Call

	mu       sync.Mutex
	timers   process.Timers
	returned bool // the application's function has
}

func (c *processCall) Value(key any) any {
	if _, ok := key.(processCallKey); ok {
		return c
	}
	return c.Context.Value(key)
}

func currentCall(ctx context.Context) *processCall {
	c, _ := ctx.Value(processCallKey{}).(*processCall)
	return c
}

func (c *processCall) setTimer(name string, due time.Time) error {
	switch {
	case c.key.Deleted.Load():
		return errors.New("this call has deleted the key; assign the zero value instead")
	case due.IsZero() || due.Year() > 9999:
		return fmt.Errorf("the time is %v; give one that is set, and not after the year 9999", due)
	}
	c.timers.Set(process.Timer{Name: name, Due: process.Millis(due)})
	return nil
}

// handle is the handler of a process's main group. value points to the state of the record's key.
func (p *processPlan) handle(ctx context.Context, value any) (err error) {
	p.trimmer.Wake()
	c := &processCall{Context: ctx, processPlan: p, value: value}
	defer c.end()
	c.key, _ = ctx.Value(keystate.CallKey{}).(*keystate.Call)
	c.worker, _ = ctx.Value(diagnostics.CallKey{}).(diagnostics.Call)
	if c.timers, err = process.ParseTimers(c.key.Timers); err != nil {
		return fmt.Errorf("the stored timers of the key are malformed: %w; stop the handlers, and overwrite its value", err)
	}
	rec, attempt := handle.Current(ctx)
	if c.isOverwritten() {
		p.warnOfOverwrite.Do(func() {
			p.app.logger.Warn("state of a process has values from another writer; their keys have no timers", "process", p.name,
				"first_key", fmt.Sprintf("%.100s", rec.Key), "remedy", "change values, and set their timers again, through an input of the process")
		})
	}
	source, isCopy := process.AtSource(rec)
	c.record, c.attempt = source, attempt
	switch input := p.inputs[source.Topic]; {
	case !isCopy:
		return handle.Permanent(fmt.Errorf("only process %q may write to its inbox; send the record to one of its inputs", p.name))
	case source.Topic == p.alarms.Codec.Name:
		return c.ring(rec)
	case input == nil:
		return fmt.Errorf("%w for topic %q; add it to process %q with service.On", handle.ErrNoRoute, source.Topic, p.name)
	default:
		return c.apply(input, rec)
	}
}

// apply handles the copy of an input's record.
func (c *processCall) apply(input *processInput, rec samsa.Record) error {
	c.worker.EnterRoute(diagnostics.RouteIDOf(c.record.Topic))
	c.timers.ResolveDeadLetter(rec.Offset)
	if err := input.apply(c, rec); err != nil {
		return c.holdIfUndecodable(err, &rec)
	}
	if c.worker.WasSentBack() && !c.key.Stored && c.idleTime > 0 {
		c.app.logger.Warn("dead letter applied to a key without a value; the key may have expired", "process", c.name,
			"key", fmt.Sprintf("%.100s", rec.Key), "remedy", "unless this is the key's first record, check its value, and correct it through an input of the process")
	}
	return nil
}

// isOverwritten reports whether another program has written the key's value. A process always stores its timers with it.
func (c *processCall) isOverwritten() bool { return c.key.Stored && c.key.Timers == nil }

// end rejects further changes of the timers.
func (c *processCall) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.returned = true
}

// ring handles the record of a timer's job.
func (c *processCall) ring(rec samsa.Record) error {
	alarm, err := c.alarms.Codec.Message(rec)
	if err != nil {
		return handle.Permanent(err)
	}
	name := alarm.Value.Name
	if c.isOverwritten() { // the timer may have been cleared or postponed, so it must not fire
		return handle.Permanent(fmt.Errorf("timer %q is lost, because another program has overwritten the value of its key; set it again through an input of process %q",
			cmp.Or(name, "expiry"), c.name))
	}
	c.record = samsa.Record{Key: rec.Key, Time: rec.Time, Headers: slices.DeleteFunc(slices.Clone(rec.Headers), func(h samsa.Header) bool {
		return h.Key == process.SourceHeader || h.Key == scheduler.IDHeader // the rest is the middleware's
	})}
	switch effect := c.timers.Ring(alarm.Value.Alarm, rec.Time.UnixMilli(), c.idleTime.Milliseconds()); {
	case effect == process.Outdated && cmp.Or(alarm.Value.State, c.stateName) != c.stateName:
		return handle.Permanent(fmt.Errorf("the timer is in state %q, but this program runs process %q with state %q; give each process its own name",
			alarm.Value.State, c.name, c.stateName))
	case effect == process.Outdated && c.worker.WasSentBack() && !c.key.Stored:
		c.app.logger.Warn("timer that was sent back does not fire; its key was deleted or has expired", "process", c.name,
			"timer", name, "key", fmt.Sprintf("%.100s", rec.Key), "remedy", "if it is still needed, set it again through an input of the process")
		return nil
	case effect == process.Outdated:
		return nil
	case effect == process.Postponed:
		return c.storeTimers(c, c.record.Headers, nil)
	case name == process.Expiry:
		return handle.DeleteState(c)
	case c.functions[name] == nil:
		return fmt.Errorf("%w for timer %q; add it to process %q with OnTimer", handle.ErrNoRoute, name, c.name)
	}
	c.worker.EnterRoute(diagnostics.RouteIDOf("timer " + name)) // no topic has a space
	return c.run(c, name, c.functions[name])
}

// run calls a function of the application inside the App's middleware, and adds its timers to the transaction.
func (c *processCall) run(ctx context.Context, timer string, fn processFunc) error {
	finished := false
	err := callThrough(ctx, c.app.middleware.Load().handlers, Call{Group: c.name, Attempt: c.attempt, Record: c.record, Timer: timer}, func(ctx context.Context) error {
		err := fn(ctx, c)
		if err == nil {
			err = c.finish(ctx) // with the middleware's context, so that a trace continues in the timers
		}
		finished = err == nil
		return err
	})
	if err == nil && !finished { // the middleware has skipped the function, or ignored its error
		return c.finish(ctx)
	}
	return err
}

// finish decides whether the key stays, and when it expires.
func (c *processCall) finish(ctx context.Context) error {
	c.end()
	c.timers.Clear(process.Expiry)
	switch idle := c.idleTime.Milliseconds(); {
	case c.key.Deleted.Load():
		c.timers.ClearAll()
	case c.timers.Len() == 0 && reflect.ValueOf(c.value).Elem().IsZero() && (c.key.HasUnknown == nil || !c.key.HasUnknown()):
		c.key.Deleted.Store(true)
	case idle > 0:
		c.timers.ExpireAfter(process.Millis(c.app.now()), idle)
	}
	return c.storeTimers(ctx, nil, c.app.middleware.Load().sends)
}

// storeTimers attaches the timers to the key's value, and sends their jobs with the given headers and middleware.
func (c *processCall) storeTimers(ctx context.Context, headers []samsa.Header, middleware []SendMiddleware) error {
	encoded, jobs := c.timers.Commit(c.app.now().UnixMilli())
	if len(jobs) > 0 {
		var release func()
		ctx, release = c.withOwnTimeout(ctx)
		defer release()
	}
	for _, alarm := range jobs {
		rec, err := c.alarms.Codec.Record(c.record.Key, process.Job{Alarm: alarm, State: c.stateName})
		if rec.Headers = headers; err == nil && alarm.Name != process.Expiry && alarm.Wake != 0 { // a function will get it
			rec.Headers, err = collectHeaders(ctx, middleware, rec)
		}
		if err == nil {
			id, due := c.timers.JobID(string(rec.Key), alarm), time.UnixMilli(max(alarm.Wake, 1))
			err = c.sendJob(ctx, scheduler.Request{Record: rec, ID: id, Due: due, Replace: true, Window: c.alarms.IDWindow})
		}
		if err != nil {
			return err
		}
	}
	if c.key.Timers = encoded; encoded == nil {
		c.key.Timers = []byte(process.NoTimers)
	}
	return nil
}

// withOwnTimeout returns a context with the values of ctx, but without its deadline. The function
// may have succeeded after that, and a failure now would repeat its work. A later cancellation of
// the call, as in a shutdown, still applies.
func (c *processCall) withOwnTimeout(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timerJobsTimeout)
	if c.Err() != nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(c, func() {
		if errors.Is(c.Err(), context.Canceled) {
			cancel()
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// sendJob adds the job of a timer to the transaction. MaxJobIDs does not hold back a key that has a timer, because the
// jobs of the waiting keys, such as their expiry, could occupy all IDs. Such a key has at most one job and one probe per name.
func (c *processCall) sendJob(ctx context.Context, req scheduler.Request) error {
	if len(c.key.Timers) == 0 || string(c.key.Timers) == process.NoTimers {
		return c.app.sendRequest(ctx, c.alarms.declaration(), req)
	}
	if err := c.app.ensureForUse(ctx, c.alarms.declaration(), usedToSchedule); err != nil {
		return denial.Explain(err, samsa.MaySchedule, req.Record.Topic)
	}
	s, err := c.app.scheduler(ctx)
	var command samsa.Record
	if err == nil {
		command, err = s.UnlimitedCommand(ctx, req)
	}
	if err == nil {
		err = c.app.send(ctx, command)
	}
	return wrapJobError("send", req.Record.Topic, req.ID, err)
}

// collectHeaders returns the headers that middleware gives a record. Any other change would lose the timer.
func collectHeaders(ctx context.Context, middleware []SendMiddleware, rec samsa.Record) (headers []samsa.Header, err error) {
	if headers = rec.Headers; len(middleware) > 0 {
		err = sendThrough(ctx, middleware, rec, func(_ context.Context, changed samsa.Record) error {
			headers = changed.Headers
			return nil
		})
	}
	return headers, err
}
