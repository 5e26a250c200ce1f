package servicelife

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

const (
	cronKind deploy.Kind = "cron job"

	// handoverTime covers the session of a crashed member, the delay of a rollback, and the retry of a pause.
	handoverTime = 40 * time.Second
	// orderDelay is the delay of an order's timer or retry. It outlasts a deploy.
	orderDelay = 4 * time.Minute
)

// A build declares what runs under one name.
type build struct {
	kind             deploy.Kind
	name, formerName string
	input, state     string
	expiry           time.Duration
}

type orderMode string

const (
	plainOrder   orderMode = ""
	deadOrder    orderMode = "dead"    // becomes a dead letter until the repair
	retriedOrder orderMode = "retried" // waits for a retry until the repair
	stuckOrder   orderMode = "stuck"   // its call hangs until the repair
	timedOrder   orderMode = "timed"   // a process bills it in a timer
)

type lineageOrder struct {
	ID   int
	Mode orderMode
}

type lineageInvoice struct {
	Order int
	State string // that has counted it
}

// A lineage is the sequence of builds that bill the orders of one service. Each order needs one invoice.
type lineage struct {
	*deploySimulation
	name     string
	invoices service.Topic[lineageInvoice]
	expected []int // the number of invoices, by order
	repaired atomic.Bool

	builds    []build // in the order of their starts
	live      []*lineageInstance
	stoppedAt time.Time       // of the last instance that has handled orders
	rules     map[string]bool // that any instance has reported; guarded by mu
}

type lineageInstance struct {
	client   *samsa.Client
	cancel   context.CancelFunc
	done     chan struct{}
	verdicts []*deploy.Verdict // guarded by mu
}

func (d *deploySimulation) newLineage() *lineage {
	d.started++
	name := fmt.Sprint("lineage", d.started)
	l := &lineage{deploySimulation: d, name: name, rules: make(map[string]bool)}
	l.invoices = service.JSON[lineageInvoice](name+"-invoices", nil).With(samsa.TopicConfig{Partitions: 1})
	d.t.Cleanup(func() { l.stopAll(false) })
	return l
}

func (l *lineage) handler() build {
	return build{kind: deploy.Handler, name: l.name, input: l.name + "-orders"}
}

func (l *lineage) stateful() build { return l.handler().withState(l.name + "-totals") }

func (l *lineage) process() build {
	b := l.handler().withState(l.name + "-accounts")
	b.kind = deploy.Process
	return b
}

func (l *lineage) cron() build {
	b := l.handler()
	b.kind = cronKind
	return b
}

func (b build) withState(state string) build {
	b.state = state
	return b
}

func (b build) withName(name, former string) build {
	b.name = name
	b.formerName = former
	return b
}

func (b build) withInput(input string) build {
	b.input = input
	return b
}

func (l *lineage) current() build { return l.builds[len(l.builds)-1] }

func (l *lineage) registerBuild(app *service.App, b build) {
	orders := service.JSON[lineageOrder](b.input, nil)
	bill := func(ctx context.Context, o lineageOrder, count *int) error {
		switch {
		case l.repaired.Load():
		case o.Mode == deadOrder:
			return handle.Permanent(errHandler)
		case o.Mode == retriedOrder:
			return handle.Later(orderDelay, errHandler)
		case o.Mode == stuckOrder:
			<-ctx.Done()
			return ctx.Err()
		}
		time.Sleep(time.Duration(o.ID%4) * 40 * time.Millisecond) // so that commits have holes
		*count++
		return l.invoices.Send(ctx, app, lineageInvoice{o.ID, b.state})
	}
	option := func(c *handle.Config) { c.FormerGroup = b.formerName }
	switch {
	case b.kind == cronKind:
		app.Cron(b.name, "0 0 1 6 *", func(context.Context, time.Time) error { return nil })
	case b.kind == deploy.Process:
		p := service.NewProcess(app, b.name, service.JSONState[int](b.state))
		service.On(p, orders, nil, func(ctx context.Context, o lineageOrder, count *int) error {
			if o.Mode == timedOrder {
				return service.SetTimer(ctx, "bill", orderDelay)
			}
			return bill(ctx, o, count)
		})
		p.OnTimer("bill", func(ctx context.Context, key string, count *int) error {
			id, _ := strconv.Atoi(key)
			return bill(ctx, lineageOrder{ID: id}, count)
		})
		if b.expiry > 0 {
			p.ExpireAfter(b.expiry)
		}
	case b.state != "":
		service.HandleState(app, b.name, orders, service.JSONState[int](b.state), bill, option)
	default:
		service.Handle(app, b.name, orders, func(ctx context.Context, o lineageOrder) error { return bill(ctx, o, new(int)) }, option)
	}
}

// launch starts an instance beside the running ones.
func (l *lineage) launch(b build) {
	l.logEvent("start %+v", b)
	l.must(l.client.EnsureTopic(l.ctx, samsa.TopicConfig{Name: b.input, Partitions: 2}))
	ctx, cancel := context.WithCancel(context.Background())
	in := &lineageInstance{client: l.dial(), cancel: cancel, done: make(chan struct{})}
	app, err := service.Open(l.ctx, service.Config{Client: in.client, Logger: slog.New(verdictLog{l, in})})
	l.must(err)
	app.Sends(l.invoices)
	l.registerBuild(app, b)
	go func() {
		defer close(in.done)
		_ = app.Run(ctx) // it logs its error
	}()
	l.builds = append(l.builds, b)
	l.live = append(l.live, in)
}

// stopOldest ends an instance, with a signal or by cutting it off.
func (l *lineage) stopOldest(crash bool) {
	l.logEvent("stop an instance, crash: %t", crash)
	in := l.live[0]
	l.live = l.live[1:]
	if crash {
		_ = in.client.Close()
	}
	in.cancel()
	<-in.done
	_ = in.client.Close()
}

func (l *lineage) stopAll(crash bool) {
	for len(l.live) > 0 {
		l.stopOldest(crash)
	}
}

// order sends n orders, each with its own key, to the input of the current build.
func (l *lineage) order(mode orderMode, n int) {
	producer, err := l.client.NewProducer(samsa.ProducerConfig{})
	l.must(err)
	defer producer.Close()
	for range n {
		id := len(l.expected)
		rec, err := samsa.JSON[lineageOrder](l.current().input).Record([]byte(strconv.Itoa(id)), lineageOrder{id, mode})
		l.must(err)
		_, err = producer.Send(l.ctx, rec)
		l.must(err)
		l.expected = append(l.expected, 1)
	}
}

// run replaces all instances, and gives the new one orders and the time to take over.
func (l *lineage) run(b build) {
	l.stopAll(false)
	l.launch(b)
	l.sleep(time.Second)
	l.order(plainOrder, 6)
	l.sleep(handoverTime)
}

// roll replaces all instances under traffic. The builds run side by side for a while.
func (l *lineage) roll(b build, instances int, crash bool) {
	for range instances {
		l.launch(b)
	}
	for len(l.live) > instances {
		l.order(plainOrder, 4)
		l.sleep(time.Second + l.randomDuration(15*time.Second))
		l.order(plainOrder, 8)
		l.sleep(l.randomDuration(150 * time.Millisecond))
		l.stopOldest(crash)
	}
	l.order(plainOrder, 4)
	l.sleep(handoverTime)
}

// checkTotals compares the invoices with the orders, and each state with its invoices.
func (l *lineage) checkTotals() {
	billed := make([]int, len(l.expected))
	counted := make(map[string]int)
	for _, invoice := range readValues(l.simulation, l.invoices.Codec) {
		billed[invoice.Order]++
		counted[invoice.State]++
	}
	l.require(slices.Equal(billed, l.expected), "totals", "the orders have %v invoices instead of %v", billed, l.expected)
	delete(counted, "")
	for state, want := range counted {
		table, err := samsa.JSON[int](state).OpenTable(l.ctx, l.client)
		l.must(err)
		total := 0
		for entry, err := range table.All() {
			l.must(err)
			total += entry.Value
		}
		l.must(table.Close())
		l.require(total == want, "totals", "state %s has counted %d of %d orders", state, total, want)
	}
}

// A verdictLog collects the verdicts in the log of an instance.
type verdictLog struct {
	lineage  *lineage
	instance *lineageInstance
}

func (verdictLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }
func (h verdictLog) WithAttrs([]slog.Attr) slog.Handler             { return h }
func (h verdictLog) WithGroup(string) slog.Handler                  { return h }

func (h verdictLog) Handle(_ context.Context, r slog.Record) error {
	attrs := make(map[string]any)
	for a := range r.Attrs {
		attrs[a.Key] = a.Value.Any()
	}
	err, _ := cmp.Or(attrs["error"], attrs["reason"]).(error)
	verdict, _ := errors.AsType[*deploy.Verdict](err)
	if rule, ok := attrs["change"].(string); ok {
		verdict = &deploy.Verdict{Rule: rule, Action: deploy.Warn, Remedy: fmt.Sprint(attrs["remedy"])}
	}
	h.lineage.withLock(func() {
		h.lineage.logEventLocked("%s %s %v", r.Level, r.Message, attrs)
		if verdict != nil {
			h.lineage.rules[verdict.Rule] = true
			h.instance.verdicts = append(h.instance.verdicts, verdict)
		}
	})
	return nil
}
