package sharetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
)

// A drill runs 20 workers on two partitions while workers and brokers fail.
type drill struct {
	*fixture
	mu        sync.Mutex // guards the fields below
	produced  []string
	accepted  map[string]bool // an acceptance was sent
	rejected  map[string]bool
	confirmed map[string]int // the position in the order of confirmations, from 1
}

func TestDrillLosesNothingAndRepeatsNoConfirmedRecord(t *testing.T) {
	sample.Seeds(t, 1, 1, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			d := &drill{
				fixture:  newFixture(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 2}}}),
				accepted: map[string]bool{}, rejected: map[string]bool{}, confirmed: map[string]int{},
			}
			d.run(seed)
			dead := make(map[string]bool)
			for _, l := range d.letters() {
				value := string(l.Record.Value)
				require.False(t, dead[value], "%s has two dead letters", value)
				require.True(t, d.rejected[value] || l.Attempts == 5, "%s has not failed", value)
				dead[value] = true
			}
			for _, value := range d.produced {
				require.True(t, d.accepted[value] || dead[value], "%s is lost", value)
			}
			require.Greater(t, len(d.confirmed), len(d.produced)/2)
			t.Logf("%d records, %d confirmed, %d dead letters", len(d.produced), len(d.confirmed), len(dead))
		})
	})
}

func (d *drill) run(seed uint64) {
	first := d.start("first", 1)
	d.produce("x")
	first.mark(share.Reject, first.expect("x1")...).flush()
	d.rejected["x"] = true

	working, stopWorkers := context.WithCancel(d.t.Context())
	producing, stopProducer := context.WithCancel(working)
	var workers, producer sync.WaitGroup
	defer func() { stopWorkers(); workers.Wait(); producer.Wait() }()
	for i := range uint64(20) {
		workers.Go(func() {
			for rng := rand.New(rand.NewPCG(seed, i+1)); sleep.For(working, 500*time.Millisecond); {
				d.work(working, rng)
			}
		})
	}
	producer.Go(func() { d.keepProducing(producing) })
	rng := rand.New(rand.NewPCG(seed, 0))
	for range 6 {
		time.Sleep(time.Duration(2000+rng.IntN(4000)) * time.Millisecond)
		d.injectFault(rng)
	}
	stopProducer()
	producer.Wait()
	time.Sleep(15 * time.Second) // the lag counts as 0 while a partition has no leader
	for deadline := time.Now().Add(5 * time.Minute); d.lag() > 0; time.Sleep(time.Second) {
		require.True(d.t, time.Now().Before(deadline), "the group is stalled:\n%s", d.log())
	}
}

func (d *drill) injectFault(rng *rand.Rand) {
	victim, downtime := samsa.BrokerID(1+rng.IntN(3)), time.Duration(rng.IntN(10_000))*time.Millisecond
	if rng.IntN(2) == 0 {
		victim, _ = d.coordinator()
	}
	switch rng.IntN(5) {
	case 0:
		require.NoError(d.t, d.Kill(victim))
		defer d.restart(victim)
	case 1:
		require.NoError(d.t, d.PowerFail(victim))
		defer d.restart(victim)
	case 2:
		require.NoError(d.t, d.PowerFailAll())
		defer d.restart(d.Brokers()...)
	case 3:
		d.Isolate(victim)
		defer d.Heal()
	default:
		d.Pause(victim)
		defer d.Resume(victim)
	}
	time.Sleep(downtime)
}

func (d *drill) keepProducing(ctx context.Context) {
	p, err := d.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(d.t, err)
	defer p.Close()
	for n := 0; sleep.For(ctx, 200*time.Millisecond); {
		for range 8 {
			n++
			value := fmt.Sprint(n)
			p.SendAsync(ctx, samsa.Record{Topic: "jobs", Key: []byte(value), Value: []byte(value)}, func(_ samsa.Record, err error) {
				if err == nil {
					d.withLock(func() { d.produced = append(d.produced, value) })
				}
			})
		}
	}
}

func (d *drill) withLock(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

// work runs one worker until it crashes or a request fails.
func (d *drill) work(ctx context.Context, rng *rand.Rand) {
	w := d.connect(fmt.Sprint(rng.Uint64()), samsa.BrokerID(1+rng.IntN(3)))
	defer w.conn.Close()
	var held []delivery
	for i := 0; ctx.Err() == nil && rng.IntN(20) > 0 && (i%8 > 0 || w.heartbeat(0) == nil); i++ {
		final, confirmedBefore := d.decide(w, held, rng)
		got, err := w.exchange(1 + rng.Int32N(10))
		d.withLock(func() {
			for _, rec := range got {
				if at := d.confirmed[rec.value]; 0 < at && at <= confirmedBefore {
					d.t.Errorf("%s was delivered by a fetch that began after its confirmation", rec.value)
				}
			}
			for _, value := range final {
				if err == nil && d.confirmed[value] == 0 {
					d.confirmed[value] = len(d.confirmed) + 1
				}
			}
		})
		if held = got; err != nil {
			return
		}
		time.Sleep(time.Duration(len(held)*rng.IntN(200)) * time.Millisecond)
	}
}

// decide marks the held records for the worker's next request. It returns those that are accepted or rejected, and the
// number of confirmations so far.
func (d *drill) decide(w *worker, held []delivery, rng *rand.Rand) (final []string, confirmed int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, rec := range held {
		switch n := rng.IntN(100); {
		case n < 10:
			w.mark(share.Release, rec)
		case n < 12:
			w.mark(share.Reject, rec)
			d.rejected[rec.value], final = true, append(final, rec.value)
		default:
			w.mark(share.Accept, rec)
			d.accepted[rec.value], final = true, append(final, rec.value)
		}
	}
	return final, len(d.confirmed)
}
