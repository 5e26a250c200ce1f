package idioms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// timeLimit ends a program that makes no progress.
const timeLimit = 10 * time.Minute

// A program is an application, with its topics and its right result.
type program struct {
	main       func(*run) error // its name is the program's
	since      string           // the first release with its figures, or unreleased; empty for all
	inputs     []string         // topics that get the condition's records
	hasUrgent  bool             // the topic urgent gets a few records meanwhile
	outputs    []string         // topics that start empty
	diskLimit  int64            // of each broker; zero means none
	prepare    func(*run) error // before the clock starts
	checks     []func(*run) error
	conditions []condition
}

func (p program) name() string {
	name := runtime.FuncForPC(reflect.ValueOf(p.main).Pointer()).Name()
	return name[strings.LastIndex(name, ".")+1:]
}

func (p program) holdsBacklog(c condition) bool { return c.outage > 0 || (c.late && len(p.inputs) > 0) }

// A run is the environment of a program in one condition.
type run struct {
	condition
	*ledger

	ctx    context.Context // ends at timeLimit
	client *samsa.Client   // the program's
	admin  *samsa.Client   // for inputs and checks; its traffic is not counted
	began  time.Time

	cluster    *cluster
	background sync.WaitGroup
}

// measure runs p once. The error reports a wrong result.
func measure(t *testing.T, p program, c condition) (result figures, wrong error) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), timeLimit)
		defer cancel()
		r := prepareRun(ctx, t, p, c)
		defer r.background.Wait()
		defer cancel()

		var peakHeap func() int64
		if p.holdsBacklog(c) {
			peakHeap = r.watchHeap()
		}
		r.start(t, p)
		err := p.main(r)
		result = r.figures()
		if peakHeap != nil {
			result[heapBytes] = peakHeap()
		}
		if c.crashes {
			result[repeats] = r.countRepeats()
		}
		delete(result, c.unsteady)
		if errors.Is(err, context.Canceled) && r.isComplete() {
			err = nil
		}
		if ctx.Err() != nil {
			err = fmt.Errorf("the program has not ended in %v; %s", timeLimit, r.describeRest())
		}
		wrong = cmp.Or(err, r.damage)
		for _, check := range p.checks {
			if wrong == nil {
				wrong = check(r)
			}
		}
	})
	return result, wrong
}

func prepareRun(ctx context.Context, t *testing.T, p program, c condition) *run {
	brokers := 1
	if c.replicated {
		brokers = 3
	}
	r := &run{condition: c, ctx: ctx, cluster: startCluster(t, brokers, p.diskLimit)}
	r.admin = r.cluster.dial(r.cluster.network)
	total := c.records * max(1, len(p.inputs))
	if p.hasUrgent {
		total += live.records
		require.NoError(t, r.admin.CreateTopic(ctx, samsa.TopicConfig{Name: urgent}))
	}
	r.ledger = newLedger(ctx, total)
	for _, topic := range append(p.inputs, p.outputs...) {
		require.NoError(t, r.admin.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: c.partitions}))
	}
	if c.late {
		for i, topic := range p.inputs {
			require.NoError(t, r.feed(topic, c, i*c.records))
		}
	}
	if p.prepare != nil {
		require.NoError(t, p.prepare(r))
	}
	time.Sleep(5 * time.Second) // the brokers finish their start
	r.client = r.cluster.dial(r.cluster)
	r.cluster.slowDown()
	return r
}

// start starts the clock, the counts, and the events that the program does not control.
func (r *run) start(t *testing.T, p program) {
	r.began = time.Now()
	r.lastFinish = r.began
	r.cluster.bytes.Store(0)
	r.cluster.requests.Store(0)
	meanwhile := func(event func() error) {
		r.background.Go(func() {
			err := event()
			if r.ctx.Err() == nil {
				assert.NoError(t, err)
			}
		})
	}
	if !r.late {
		for i, topic := range p.inputs {
			meanwhile(func() error { return r.feed(topic, r.condition, i*r.records) })
		}
	}
	if p.hasUrgent {
		meanwhile(func() error { return r.feed(urgent, live, len(p.inputs)*r.records) })
	}
	if r.outage > 0 {
		meanwhile(func() error {
			time.Sleep(outageStart)
			return r.cluster.stopFirstBrokerFor(r.outage)
		})
	}
	if r.poisoned {
		meanwhile(func() error { return r.deletePoison(p.inputs[0]) })
	}
}

func (r *run) figures() figures {
	return figures{
		duration:     int64(time.Since(r.began)),
		latency:      int64(r.worstWait()),
		networkBytes: r.cluster.bytes.Load(),
		requests:     r.cluster.requests.Load(),
	}
}

// watchHeap samples the heap at doubling intervals, because each sample costs two garbage collections.
// The result stops that, and returns the highest growth.
func (r *run) watchHeap() (peak func() int64) {
	base := r.liveHeap()
	stop := make(chan struct{})
	highest := make(chan int64)
	go func() {
		var growth int64
		for interval := 50 * time.Millisecond; ; interval *= 2 {
			select {
			case <-time.After(interval):
				synctest.Wait()
				growth = max(growth, r.liveHeap()-base)
			case <-stop:
				highest <- growth
				return
			}
		}
	}()
	return func() int64 {
		close(stop)
		return <-highest
	}
}

func (r *run) liveHeap() int64 {
	runtime.GC()
	runtime.GC() // the first one leaves the contents of pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc) - r.cluster.fileBytes()
}
