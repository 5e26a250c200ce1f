package blackbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A model is three processes, each with a broker and a service.
type model struct {
	t        *testing.T
	cluster  *samsatest.Cluster
	services [3]atomic.Pointer[scheduler.Service]
	stops    [3]func()
	startApp func(*testing.T, samsa.BrokerID, *samsa.Client) (stop func()) // takes the place of the service, unless it is nil
}

// An expectation is what a sender has been told about its job.
type expectation struct {
	id, value string
	notBefore time.Time
	canceled  bool
	uncertain bool // a command with an unknown outcome may take effect after a later one
}

// Each job is delivered once, with its last value and not early, unless it was canceled in time. Most delayed ones are
// posted, and a listing that is complete has each of those that is due in an hour. The seed determines the commands
// and faults, but not the interleaving of goroutines.
func TestModelDeliversEachJobOnce(t *testing.T) {
	sample.Seeds(t, 0, 1, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			rng, store := rand.New(rand.NewPCG(seed, 0)), storetest.Memory()
			m := newModel(t, store)
			jobs := m.runJobs(rng, "before")
			_, err := backup.Once(t.Context(), m.cluster.Client(), store, backup.Config{})
			require.NoError(t, err)
			time.Sleep(20 * time.Second) // these deliveries are lost
			require.NoError(t, m.cluster.KillAll())
			require.NoError(t, m.cluster.Close())
			m = newModel(t, store)
			m.verify(append(jobs, m.runJobs(rng, "after")...))
		})
	})
}

func newModel(t *testing.T, store backup.Store) *model { return newModelWith(t, store, nil) }

func newModelWith(t *testing.T, store backup.Store, startApp func(*testing.T, samsa.BrokerID, *samsa.Client) func()) *model {
	m := &model{t: t, startApp: startApp, cluster: samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Timeout: time.Minute})}
	_, err := backup.Recover(t.Context(), m.cluster.Client(), store)
	require.NoError(t, err)
	require.NoError(t, m.cluster.Client().EnsureTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2}))
	for _, id := range m.cluster.Brokers() {
		m.start(id)
	}
	return m
}

func (m *model) start(id samsa.BrokerID) {
	if m.startApp != nil {
		m.stops[id-1] = m.startApp(m.t, id, m.cluster.Broker(id).Client())
		return
	}
	s, stop := startService(m.t, m.cluster.Broker(id).Client(), slog.New(slog.DiscardHandler))
	m.services[id-1].Store(s)
	m.stops[id-1] = stop
}

func (m *model) runJobs(rng *rand.Rand, prefix string) []expectation {
	jobs := make([]expectation, 60)
	var senders sync.WaitGroup
	for i := range jobs {
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		senders.Go(func() { jobs[i] = m.runJob(rng, fmt.Sprint(prefix, i)) })
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(upTo(rng, 3)) {
		m.injectFault(rng)
	}
	senders.Wait()
	require.NoError(m.t, m.cluster.WaitISR(m.t.Context(), topic, 3))
	time.Sleep(15 * time.Second)
	return jobs
}

func upTo(rng *rand.Rand, seconds int) time.Duration {
	return time.Duration(1+rng.IntN(seconds*1000)) * time.Millisecond
}

func (m *model) injectFault(rng *rand.Rand) {
	c, id := m.cluster, samsa.BrokerID(1+rng.IntN(3))
	defer c.Heal()
	c.Delay(id, id%3+1, 50*time.Millisecond) // so that the fault can hit a running transaction
	time.Sleep(upTo(rng, 2))
	switch rng.IntN(6) {
	case 0:
		require.NoError(m.t, c.PowerFail(id))
		m.stops[id-1]()
		time.Sleep(upTo(rng, 10))
		require.NoError(m.t, c.Restart(m.t.Context(), id))
		m.start(id)
	case 1:
		c.Pause(id) // its requests arrive after it has been replaced
		time.Sleep(upTo(rng, 15))
		c.Resume(id)
	case 2:
		c.Isolate(id)
		time.Sleep(upTo(rng, 15))
	case 3:
		m.stops[id-1]()
		m.start(id)
	case 4:
		info, _ := c.Client().Group(group).Info(m.t.Context())
		for _, member := range info.Members {
			if len(member.Assigned) > 0 {
				c.Client().Group(group).Evict(m.t.Context(), member.ID)
			}
		}
	default:
		unexported.Router(c.Client()).TestHooks().Arm(testhook.Fault{Transaction: true, Unknown: true, Stored: rng.IntN(2) == 0})
	}
}

// retry repeats a call in random processes until it succeeds, and reports whether it had to.
func (m *model) retry(rng *rand.Rand, call func(context.Context, *scheduler.Service) error) (retried bool) {
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithTimeout(m.t.Context(), 20*time.Second)
		err := call(ctx, m.services[rng.IntN(3)].Load())
		cancel()
		if err == nil || attempt == 100 || errors.Is(err, scheduler.ErrUnknownJob) {
			assert.NoError(m.t, err)
			return attempt > 0
		}
		time.Sleep(time.Second)
	}
}

func (m *model) runJob(rng *rand.Rand, id string) expectation {
	time.Sleep(upTo(rng, 50))
	action := rng.IntN(4)
	req := request(id, []time.Duration{0, upTo(rng, 10), upTo(rng, 200)}[rng.IntN(3)])
	if req.Window = day; action == 0 {
		req.Due = time.Now().Add(time.Hour)
	}
	send := func(ctx context.Context, s *scheduler.Service) error { return s.Send(ctx, req) }
	retried := m.retry(rng, send)
	if action == 0 {
		m.checkListed(id)
	}
	e := expectation{id: id, value: id, notBefore: req.Due}
	time.Sleep(upTo(rng, 10))
	req.Record.Value = []byte("second")
	switch action {
	case 0:
		req.Replace, e.value = true, "second"
		m.retry(rng, send)
	case 1:
		m.retry(rng, send)
	case 2:
		m.retry(rng, func(ctx context.Context, s *scheduler.Service) (err error) {
			e.canceled, err = s.Cancel(ctx, topic, id)
			return err
		})
		e.uncertain = retried && e.canceled
	default:
		due, inTime := time.Now().Add(upTo(rng, 60)), false
		retried = m.retry(rng, func(ctx context.Context, s *scheduler.Service) (err error) {
			inTime, err = s.Reschedule(ctx, topic, id, due)
			return err
		})
		if inTime || retried && due.Before(e.notBefore) {
			e.notBefore = due
		}
	}
	return e
}

func (m *model) checkListed(id string) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 20*time.Second)
	defer cancel()
	if scheduler.AwaitPosted(ctx, m.cluster.Client(), topic) != nil {
		return
	}
	if _, found, err := scheduler.Get(ctx, m.cluster.Client(), topic, id); !found && err == nil {
		m.t.Errorf("violates listed: the table lacks %s, whose Send has returned", id)
	}
}

func (m *model) verify(jobs []expectation) {
	time.Sleep(2 * time.Hour)
	m.cluster.WaitIdle(m.t)
	delivered := make(map[string]samsa.Record)
	for _, rec := range readAll(m.t, m.cluster.Client(), topic) {
		id := string(rec.Headers[0].Value)
		_, twice := delivered[id]
		require.False(m.t, twice, "%s was delivered twice", id)
		delivered[id] = rec
	}
	for _, e := range jobs {
		rec, ok := delivered[e.id]
		require.True(m.t, ok != e.canceled || e.uncertain, "%+v: delivered is %v", e, ok)
		if ok {
			require.Equal(m.t, e.value, string(rec.Value))
			require.False(m.t, rec.Time.Before(e.notBefore), "%+v was delivered at %v", e, rec.Time)
		}
	}
	pending, err := scheduler.Count(m.t.Context(), m.cluster.Client(), topic)
	require.NoError(m.t, err)
	require.Zero(m.t, pending)
}

func TestFailoverTakesSeconds(t *testing.T) {
	sample.Heavy(t)
	for victim := samsa.BrokerID(1); victim <= 3; victim++ {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, storetest.Memory())
			other := victim%3 + 1
			m.stops[other-1]()
			m.stops[other%3]()
			require.NoError(t, m.services[victim-1].Load().Send(t.Context(), request("a", 2*time.Second)))
			m.start(other)
			time.Sleep(time.Second)
			require.NoError(t, m.cluster.Kill(victim))
			killed := time.Now()
			time.Sleep(20 * time.Second)
			recs := readAll(t, m.cluster.Client(), topic)
			require.Len(t, recs, 1)
			t.Log("delivered after", recs[0].Time.Sub(killed))
		})
	}
}
