package storage

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

const (
	maxInvalidBytes = 1 << 20 // of the dead letters, which nobody deletes
	maxBurstBytes   = 1 << 20 // a quarter of the handlers' space
)

// A scenario is drawn from a seed.
type scenario struct {
	brokers        int
	inMemory       bool
	unequalDisks   bool
	style          style
	inTransactions bool
	restartsBroker bool
	restartsApp    bool
	senders        int
	jobBytes       int
	kinds          []kind // a job has one of them
}

func drawScenario(rng *rand.Rand) scenario {
	maybe := func(oneIn int) bool { return rng.IntN(oneIn) == 0 }
	s := scenario{
		brokers: 1 + 2*rng.IntN(2), inMemory: maybe(5), style: style(rng.IntN(int(delaysOutput) + 1)), inTransactions: maybe(3), restartsApp: maybe(2),
		senders: 1 << rng.IntN(4), jobBytes: 25_000 << rng.IntN(5),
	}
	if s.inMemory {
		s.brokers = 1
	}
	s.unequalDisks = s.brokers > 1 && maybe(2)
	if s.unequalDisks { // a burst reaches a smaller follower before its leader can know that it is full
		s.senders = min(s.senders, maxBurstBytes/s.jobBytes)
	}
	s.restartsBroker = !s.inMemory && maybe(2)
	for range 1 + rng.IntN(4) {
		s.kinds = append(s.kinds, kind(rng.IntN(int(invalid)+1)))
	}
	return s
}

// Senders fill the disks while the handlers are stopped, and keep trying after those have started. The rules are:
//
//	usable  the senders get a fair part of the disks
//	drains  each accepted job finishes
//	freed   the disks then accept as much new work as a quarter of the backlog
func TestModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(40), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			s := drawScenario(rng)
			t.Logf("%+v", s)
			s.run(t, rng)
		})
	})
}

func (s scenario) run(t *testing.T, rng *rand.Rand) {
	var cluster *samsatest.Cluster
	var q *queue
	if s.inMemory {
		q = newQueue(t, startInMemory(t), s.style)
	} else {
		cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: s.brokers, Broker: samsa.Config{DiskLimit: queueDiskBytes}, Logger: quiet})
		q = newQueue(t, cluster.Dial, s.style)
	}
	if s.unequalDisks {
		takeSpace(t, cluster, 1, 5<<20)
		takeSpace(t, cluster, 2, 4<<20)
	}
	load := newLoad(q, s, rng.Uint64())
	backlog := load.sendUntilRefused(2 * queueDiskBytes)
	require.Less(t, backlog, queueDiskBytes, "the disks do not fill up")
	require.Greater(t, backlog, queueDiskBytes/8, "violates usable: the backlog is small")

	if s.restartsBroker {
		restartAny(t, cluster, rng)
	}
	stop := q.startHandlers()
	load.sendFor(5*time.Minute, queueDiskBytes/2)
	if s.restartsApp {
		stop()
		q.startHandlers()
	}
	if s.restartsBroker {
		restartAny(t, cluster, rng)
	}
	for began := time.Now(); len(q.unfinished()) > 0; time.Sleep(time.Minute) {
		require.Less(t, time.Since(began), 2*time.Hour, "violates drains: jobs %v are unfinished", q.unfinished())
	}
	time.Sleep(6 * time.Minute)
	require.GreaterOrEqual(t, load.sendUntilRefused(backlog/4), backlog/4, "violates freed: sends fail")
}

func restartAny(t *testing.T, c *samsatest.Cluster, rng *rand.Rand) {
	id := c.Brokers()[rng.IntN(len(c.Brokers()))]
	require.NoError(t, c.Kill(id))
	time.Sleep(time.Duration(rng.IntN(30)) * time.Second)
	require.NoError(t, c.Restart(t.Context(), id))
}

// A load is the concurrent senders of a scenario.
type load struct {
	scenario
	seed         uint64
	all          []sender
	numbers      atomic.Int64
	invalidBytes atomic.Int64
}

func newLoad(q *queue, s scenario, seed uint64) *load {
	l := &load{scenario: s, seed: seed}
	app, _ := q.startApp(func(*service.App) {})
	for range s.senders {
		one := sender{queue: q, app: app}
		if s.inTransactions {
			var err error
			one.transactor, err = app.Client().NewTransactor(samsa.TransactorConfig{})
			require.NoError(q, err)
		}
		l.all = append(l.all, one)
	}
	return l
}

func (l *load) nextJob() job {
	number := int(l.numbers.Add(1))
	k := l.kinds[rand.New(rand.NewPCG(l.seed, uint64(number))).IntN(len(l.kinds))]
	if k == invalid && l.invalidBytes.Add(int64(l.jobBytes)) > maxInvalidBytes {
		k = plain
	}
	return newJob(number, k, l.jobBytes)
}

// sendWhile sends up to maxBytes, and returns the accepted bytes. After a failure, a sender asks retry.
func (l *load) sendWhile(maxBytes int, retry func(failures int) bool) int {
	var bytes atomic.Int64
	var senders sync.WaitGroup
	for _, s := range l.all {
		senders.Go(func() {
			for failures := 0; int(bytes.Load()) < maxBytes && retry(failures); {
				if s.send(l.nextJob()) != nil {
					failures++
					time.Sleep(5 * time.Second)
					continue
				}
				failures = 0
				bytes.Add(int64(l.jobBytes))
			}
		})
	}
	senders.Wait()
	return int(bytes.Load())
}

// sendUntilRefused is patient enough for leaders to move away from a full broker.
func (l *load) sendUntilRefused(maxBytes int) int {
	return l.sendWhile(maxBytes, func(failures int) bool { return failures < 3 })
}

func (l *load) sendFor(d time.Duration, maxBytes int) {
	began := time.Now()
	l.sendWhile(maxBytes, func(int) bool { return time.Since(began) < d })
}
