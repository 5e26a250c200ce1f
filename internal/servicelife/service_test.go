package servicelife

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// The service has two handlers with different topics in one group, and a plain consumer that reads
// the compacted topics in another.
const (
	handlerGroup = "billing"
	cacheGroup   = "cache"
	ledger       = "refunds" // the topic that never expires
)

var (
	topicConfigs = []samsa.TopicConfig{
		{Name: "orders", Partitions: 2},
		{Name: "mails", Partitions: 1, Retention: 5 * time.Minute},
		{Name: ledger, Partitions: 1, Retention: -1},
		{Name: "profiles", Partitions: 1, Compact: true},
		{Name: "carts", Partitions: 1, Compact: true, CompactAndDelete: true, Retention: 2 * day,
			MinCompactionLag: 2 * time.Minute, MaxCompactionLag: 6 * time.Minute, TombstoneRetention: 4 * time.Minute},
	}
	subscriptions = [][]string{{"orders", "mails"}, {ledger}}
	handledTopics = slices.Concat(subscriptions...)
	cachedTopics  = []string{"profiles", "carts"}
	allTopics     = slices.Concat(handledTopics, cachedTopics)
)

// A behavior is the reaction of a handler to a record.
type behavior string

const (
	healthy   behavior = "healthy"
	slow      behavior = "slow"      // takes 3 s
	flaky     behavior = "flaky"     // fails three times
	panicking behavior = "panicking" // panics once
	postponed behavior = "postponed" // returns Later once
	broken    behavior = "broken"    // fails until its attempts are used up
	invalid   behavior = "invalid"   // returns Permanent
)

const postponement = 3 * time.Hour

var (
	errHandler = errors.New("planned failure")
	errPanic   = errors.New("planned panic")
)

// workers are the handlers and the consumer of one process.
type workers struct {
	*model
	stop    context.CancelFunc
	running sync.WaitGroup
	crashed atomic.Bool // their work has no effect any more
}

func (l *life) startWorkers() {
	if l.workers != nil {
		return
	}
	l.say("start the workers")
	client := l.client
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: cacheGroup, Topics: cachedTopics})
	l.must(err)
	ctx, stop := context.WithCancel(l.t.Context())
	w := &workers{model: l.model, stop: stop}
	l.workers = w
	l.update(func() { l.working = time.Now() })
	w.start(ctx, func() error { return errors.Join(w.fillCache(ctx, consumer), consumer.Close()) })
	for _, topics := range subscriptions {
		cfg := handle.Config{Group: handlerGroup, Topics: topics, Logger: l.logger()}
		w.start(ctx, func() error { return handle.Run(ctx, client, cfg, w.handler(topics)) })
	}
}

func (l *life) stopWorkers() {
	if l.workers == nil {
		return
	}
	l.say("stop the workers")
	l.workers.stop()
	l.workers.running.Wait()
	l.workers = nil
	l.update(func() { l.working = time.Time{} })
}

func (w *workers) start(ctx context.Context, run func() error) {
	w.running.Go(func() {
		if err := run(); (err != nil || ctx.Err() == nil) && !w.crashed.Load() {
			w.update(func() { w.violate("availability", "a worker ended: %v", err) })
		}
	})
}

func (w *workers) fillCache(ctx context.Context, consumer *samsa.Consumer) error {
	for rec, err := range consumer.Records(ctx) {
		if err != nil || w.crashed.Load() {
			return err
		}
		w.update(func() { w.identify(rec).fate = handled })
	}
	return nil
}

func (w *workers) handler(topics []string) handle.Func {
	return func(ctx context.Context, rec samsa.Record) (err error) {
		var r *record
		var takesTime bool
		w.update(func() {
			r = w.identify(rec)
			takesTime = r.behavior == slow
			if !slices.Contains(topics, r.topic.Name) {
				w.violate("routing", "the handler of %v received %v", topics, r)
			}
		})
		if takesTime {
			time.Sleep(3 * time.Second)
		}
		if w.crashed.Load() {
			return handle.Later(time.Second, nil)
		}
		_, attempt := handle.Current(ctx)
		w.update(func() { err = r.attempt(attempt) })
		if errors.Is(err, errPanic) {
			panic(err)
		}
		return err
	}
}

// attempt returns the result of the record's nth attempt, and notes when the next one is due.
func (r *record) attempt(n int) error {
	now := time.Now()
	wait, err := time.Duration(min(0.2*math.Pow(3, float64(n-1)), 600)*float64(time.Second)), errHandler // the default Backoff
	switch {
	case r.behavior == invalid:
		wait, err = 0, handle.Permanent(err)
	case r.behavior == postponed && r.failed.IsZero():
		wait, err = postponement, handle.Later(postponement, nil)
	case r.behavior == panicking && n == 1:
		err = errPanic
	case r.behavior == broken, r.behavior == flaky && n <= 3, now.Before(r.topic.outageUntil):
	default:
		r.fate, r.sentBack = handled, false
		r.schedule(now)
		return nil
	}
	r.failed, r.letterRemoved = now, time.Time{}
	r.schedule(now.Add(wait))
	return err
}

// logWatcher reads warnings and errors as an operator would. It copies them to the story, and marks
// the records that they report as lost.
type logWatcher struct {
	*model
	attrs []slog.Attr
}

func (m *model) logger() *slog.Logger { return slog.New(logWatcher{model: m}) }

func (w logWatcher) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w logWatcher) WithGroup(string) slog.Handler                    { return w }
func (w logWatcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logWatcher{w.model, slices.Concat(w.attrs, attrs)}
}

func (w logWatcher) Handle(_ context.Context, entry slog.Record) error {
	attrs := slices.AppendSeq(slices.Clone(w.attrs), entry.Attrs)
	values := make(map[string]any)
	for _, a := range attrs {
		values[a.Key] = a.Value.Any()
	}
	attrs = slices.DeleteFunc(attrs, func(a slog.Attr) bool { return a.Key == "stack" })
	// Handlers list the lost offsets, and consumers give a range.
	offsets, _ := values["offsets"].([]samsa.Offset)
	from, _ := values["offset"].(samsa.Offset)
	to, _ := values["next_offset"].(samsa.Offset)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.note("    %v %s %.250s", entry.Level, entry.Message, fmt.Sprint(attrs))
	if t := w.topics[fmt.Sprint(values["topic"])]; t != nil {
		for _, r := range t.records {
			named := slices.Contains(offsets, r.offset) || from <= r.offset && r.offset < to
			if named && values["partition"] == r.partition && r.mayBeGone(time.Now()) {
				r.excuse(reported)
			}
		}
	}
	return nil
}
