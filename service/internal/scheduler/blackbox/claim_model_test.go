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

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
)

// claimWindow is shorter than some jobs, and longer than any fault.
const claimWindow = 80 * time.Second

// A task is a job of the claim model.
type task struct {
	ID, Name string
	Takes    time.Duration // for one call
	Waits    time.Duration // after its delivery, in a wait topic
	Dead     bool
	Renews   bool // it sends a successor, which becomes a dead letter
}

var tasks = func() service.Topic[task] {
	t := service.JSON(topic, func(job task) string { return job.ID }).With(samsa.TopicConfig{Partitions: 2}).UniqueUntilHandled("commit")
	t.IDWindow = claimWindow
	return t
}()

// A claimModel is a model in which each process also runs an App. With odd seeds, the handler has state, and its topic
// gains partitions, so that it forwards jobs. The model checks these rules:
//
//	overlap  no job runs before the previous one with its ID has ended, or after the next one has begun
//	winner   of the sends that follow a Wait, exactly one is accepted
//	outcome  Wait returns the outcome of the job that was sent before it, once that has ended, and not that of its successor
//	stuck    every ID is forgotten in the end
type claimModel struct {
	*model
	t        *testing.T // is set before the first handler runs
	hasState bool
	apps     [3]atomic.Pointer[service.App]

	mu       sync.Mutex
	latest   map[string]string // by ID, the name of the latest job that has begun
	begun    map[string]bool   // by name, like returned
	returned map[string]bool
}

func TestModelKeepsEachIDInUseUntilItsJobEnds(t *testing.T) {
	sample.Heavy(t)
	sample.Seeds(t, 0, 2, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			rng, store := rand.New(rand.NewPCG(seed, 1)), storetest.Memory()
			m := newClaimModel(t, store, seed%2 == 1)
			if m.hasState {
				time.Sleep(15 * time.Second)
				require.NoError(t, m.cluster.Client().AddPartitions(t.Context(), topic, 5))
			}
			m.run(rng, "before")
			held := task{ID: "held", Name: "held", Waits: time.Hour}
			require.NoError(t, m.send(rng, held))
			_, err := backup.Once(t.Context(), m.cluster.Client(), store, backup.Config{})
			require.NoError(t, err)
			require.NoError(t, m.cluster.KillAll())
			for _, stop := range m.stops {
				stop()
			}
			require.NoError(t, m.cluster.Close())

			m = newClaimModel(t, store, m.hasState)
			ids := m.run(rng, "after")
			require.ErrorIs(t, m.send(rng, held), service.ErrRepeatedJob, "violates overlap: the restore has freed an ID")
			time.Sleep(time.Hour + 2*claimWindow)
			for _, id := range append(ids, "held", "before0.0") {
				_, err := tasks.Status(t.Context(), m.app(rng), id)
				require.ErrorIs(t, err, service.ErrUnknownJob, "violates stuck: %s", id)
			}
		})
	})
}

func newClaimModel(t *testing.T, store backup.Store, hasState bool) *claimModel {
	m := &claimModel{t: t, hasState: hasState, latest: make(map[string]string), begun: make(map[string]bool), returned: make(map[string]bool)}
	m.model = newModelWith(t, store, m.runApp)
	return m
}

func (m *claimModel) runApp(t *testing.T, id samsa.BrokerID, client *samsa.Client) (stop func()) {
	app, err := service.Open(t.Context(), service.Config{Client: client, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	if m.hasState {
		service.HandleState(app, "commit", tasks, service.JSONState[int]("calls"), func(ctx context.Context, job task, calls *int) error {
			*calls++
			return m.handle(ctx, app, job)
		})
	} else {
		service.Handle(app, "commit", tasks, func(ctx context.Context, job task) error { return m.handle(ctx, app, job) })
	}
	m.apps[id-1].Store(app)
	var running sync.WaitGroup
	running.Go(func() { _ = app.Run(t.Context()) }) // it fails with its broker
	stop = func() {
		_ = app.Close()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (m *claimModel) app(rng *rand.Rand) *service.App { return m.apps[rng.IntN(3)].Load() }

func (m *claimModel) handle(ctx context.Context, app *service.App, job task) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if job.Renews {
		return tasks.Send(ctx, app, task{ID: job.ID, Name: job.ID + "/successor", Dead: true}, service.ID(job.ID))
	}
	m.mu.Lock()
	if other := m.latest[job.ID]; other != "" && other != job.Name && (m.begun[job.Name] || !m.returned[other]) {
		m.t.Errorf("violates overlap: %s runs beside %s", job.Name, other)
	}
	m.latest[job.ID], m.begun[job.Name] = job.Name, true
	m.mu.Unlock()
	if rec, _ := handle.Current(ctx); time.Since(rec.Time) < job.Waits {
		return handle.Later(job.Waits-time.Since(rec.Time), nil)
	}
	if !sleep.For(ctx, job.Takes) {
		return ctx.Err()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.returned[job.Name] = true
	if job.Dead {
		return handle.Permanent(errors.New("rejected"))
	}
	return nil
}

// run sends series of jobs during faults, and returns their IDs.
func (m *claimModel) run(rng *rand.Rand, prefix string) (ids []string) {
	end := time.Now().Add(2 * time.Minute)
	var users sync.WaitGroup
	for user := range 12 {
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		users.Go(func() {
			for n := 0; time.Now().Before(end); n++ {
				id := fmt.Sprint(prefix, user, ".", n)
				m.mu.Lock()
				ids = append(ids, id)
				m.mu.Unlock()
				for round := 0; time.Now().Before(end) && m.runRound(rng, id, round); round++ {
				}
				time.Sleep(time.Second)
			}
		})
	}
	for n := range 40 {
		rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
		users.Go(func() { m.runRenewal(rng, fmt.Sprint(prefix, "-renewal", n)) })
	}
	for _, id := range m.cluster.Brokers() {
		m.cluster.Disk(id).Delay(2 * time.Millisecond)
	}
	for ; time.Now().Before(end); time.Sleep(upTo(rng, 10)) {
		m.injectFault(rng)
	}
	users.Wait()
	require.NoError(m.t, m.cluster.WaitISR(m.t.Context(), topic, 3))
	time.Sleep(15 * time.Second)
	return ids
}

func (m *claimModel) send(rng *rand.Rand, job task) error {
	return tasks.Send(m.t.Context(), m.app(rng), job, service.ID(job.ID), service.RejectRepeat())
}

// runRenewal waits for a scheduled job whose successor takes its ID at once.
func (m *claimModel) runRenewal(rng *rand.Rand, id string) {
	time.Sleep(upTo(rng, 100))
	app := m.app(rng)
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Minute)
	defer cancel()
	if tasks.Send(ctx, app, task{ID: id, Renews: true}, service.ID(id), service.After(20*time.Second)) != nil {
		return
	}
	var status service.JobStatus
	var err error
	var waiting sync.WaitGroup
	waiting.Go(func() { status, err = tasks.Wait(ctx, app, id) })
	time.Sleep(time.Second)
	early, _ := tasks.Status(ctx, app, id) // it follows the query of Wait, which may otherwise be too late for the job
	waiting.Wait()
	if early == service.JobScheduled && status != service.JobDone && !errors.Is(err, samsa.ErrClosed) {
		m.t.Errorf("violates outcome: Wait for %s returns %q and %v", id, status, err)
	}
}

// runRound sends two jobs at once, and waits for the one that wins. It returns false if a send has failed, because
// that may still take effect at any time.
func (m *claimModel) runRound(rng *rand.Rand, id string, round int) bool {
	job := task{ID: id, Takes: upTo(rng, 3), Dead: rng.IntN(3) == 0}
	if rng.IntN(6) == 0 {
		job.Waits = claimWindow + upTo(rng, 30)
	}
	var senders sync.WaitGroup
	var results [2]error
	for i := range results {
		job, rng := job, rand.New(rand.NewPCG(rng.Uint64(), 0))
		job.Name = fmt.Sprint(id, "/", round, "/", i)
		senders.Go(func() { results[i] = m.send(rng, job) })
	}
	began := time.Now()
	senders.Wait()
	winner, accepted := "", 0
	for i, err := range results {
		if err == nil {
			winner, accepted = fmt.Sprint(id, "/", round, "/", i), accepted+1
		} else if !errors.Is(err, service.ErrRepeatedJob) {
			return false
		}
	}
	if accepted == 2 && time.Since(began) >= job.Takes { // the slower one may have followed the other's end
		return false
	}
	if accepted != 1 {
		m.t.Errorf("violates winner: %d sends of %s were accepted in round %d", accepted, id, round)
		return false
	}
	m.checkOutcome(rng, job, winner)
	return true
}

func (m *claimModel) checkOutcome(rng *rand.Rand, job task, name string) {
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Minute)
	defer cancel()
	status, err := tasks.Wait(ctx, m.app(rng), job.ID)
	for errors.Is(err, samsa.ErrClosed) && sleep.For(ctx, time.Second) {
		status, err = tasks.Wait(ctx, m.app(rng), job.ID)
	}
	want := service.JobDone
	if job.Dead {
		want = service.JobDead
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if status != want || !m.returned[name] {
		m.t.Errorf("violates outcome: Wait for %s returns %q and %v instead of %q; the handler has returned: %v", name, status, err, want, m.returned[name])
	}
}
