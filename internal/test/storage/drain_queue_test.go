package storage

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

const queueDiskBytes = 16 << 20

var quiet = slog.New(slog.DiscardHandler)

// A kind says what happens to a job. All but invalid jobs end with a result of half their size.
type kind int

const (
	plain     kind = iota
	delayed        // sent with After
	scheduled      // sent with NotBefore
	postponed      // its first attempt returns Later
	invalid        // it becomes a dead letter
)

// A job has a body that hardly compresses.
type job struct {
	Number int
	Kind   kind
	Body   []byte
}

func newJob(number int, k kind, size int) job {
	body := make([]byte, size*3/4) // JSON adds a third
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(body)
	return job{Number: number, Kind: k, Body: body}
}

func keyOf(j job) string { return strconv.Itoa(j.Number) }

var (
	keptJobs     = service.JSON("jobs", keyOf).KeepUntilHandled("work")
	results      = service.JSON("results", keyOf).KeepUntilHandled("report")
	archivedJobs = service.JSON("archive", keyOf)
	seen         = service.JSONState[bool]("seen")
)

// startInMemory starts one broker without a disk, and returns a function that dials it.
func startInMemory(t *testing.T) func(context.Context) (*samsa.Client, error) {
	network := transport.NewNetwork()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, MemoryLimit: queueDiskBytes, Addr: "broker", Transport: network, Logger: quiet})
	require.NoError(t, err)
	t.Cleanup(func() { _ = broker.Close() })
	return func(ctx context.Context) (*samsa.Client, error) {
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"broker"}, Transport: network, Logger: quiet})
		if err == nil {
			t.Cleanup(func() { _ = client.Close() })
		}
		return client, err
	}
}

// takeSpace restarts a broker with a file of another program on its disk, which replaces the previous one.
func takeSpace(t *testing.T, c *samsatest.Cluster, id samsa.BrokerID, bytes int64) {
	c.Disk(id).Limit(queueDiskBytes)
	f, err := c.Disk(id).Create("other")
	require.NoError(t, err)
	require.NoError(t, f.Truncate(bytes))
	require.NoError(t, f.Close())
	require.NoError(t, c.Kill(id))
	require.NoError(t, c.Restart(t.Context(), id))
	time.Sleep(30 * time.Second)
}

// A style says how the handler of the jobs is written.
type style int

const (
	stateless style = iota
	withState
	asProcess
	delaysOutput // it sends its results with After
)

// A queue is the two handlers of the jobs, and a record of their progress.
type queue struct {
	*testing.T
	dial   func(context.Context) (*samsa.Client, error)
	client *samsa.Client
	style  style

	keepsAllOutput bool // each job also sends more than twice its size to a topic that nobody reads
	reschedules    bool // a delayed job sends its result to its own topic first, with After

	outputs     []service.Topic[job] // the results are spread over them
	outputDelay time.Duration        // of results that are sent with After
	retryDelay  time.Duration        // of postponed jobs

	mu        sync.Mutex
	accepted  map[int]kind
	postponed map[int]bool
	reported  map[int]bool
}

// newQueue returns a queue whose handlers have run once, and are stopped.
func newQueue(t *testing.T, dial func(context.Context) (*samsa.Client, error), s style) *queue {
	client, err := dial(t.Context())
	require.NoError(t, err)
	q := &queue{
		T: t, dial: dial, client: client, style: s, outputs: []service.Topic[job]{results}, outputDelay: time.Minute, retryDelay: 5 * time.Minute,
		accepted: make(map[int]kind), postponed: make(map[int]bool), reported: make(map[int]bool),
	}
	stop := q.startHandlers()
	time.Sleep(30 * time.Second)
	stop()
	return q
}

func (q *queue) startApp(register func(*service.App)) (_ *service.App, stop func()) {
	client, err := q.dial(q.Context())
	require.NoError(q, err)
	app, err := service.Open(q.Context(), service.Config{Client: client, Logger: quiet})
	require.NoError(q, err)
	register(app)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = app.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	q.Cleanup(stop)
	return app, stop
}

func (q *queue) startHandlers() (stop func()) {
	_, stop = q.startApp(func(app *service.App) {
		app.Sends(results, archivedJobs)
		update := func(ctx context.Context, j job, isSeen *bool) error {
			*isSeen = true
			return q.work(ctx, app, j)
		}
		switch q.style {
		case withState:
			service.HandleState(app, "work", keptJobs, seen, update)
		case asProcess:
			service.On(service.NewProcess(app, "work", seen), keptJobs, keyOf, update)
		default:
			service.Handle(app, "work", keptJobs, func(ctx context.Context, j job) error { return q.work(ctx, app, j) })
		}
		for _, output := range q.outputs {
			service.Handle(app, output.HandledBy[0], output, func(_ context.Context, j job) error {
				q.mark(q.reported, j)
				return nil
			})
		}
	})
	return stop
}

func (q *queue) work(ctx context.Context, app *service.App, j job) error {
	if q.keepsAllOutput {
		if err := archivedJobs.Send(ctx, app, newJob(j.Number, plain, 3*len(j.Body))); err != nil {
			return err
		}
	}
	switch {
	case j.Kind == invalid:
		return handle.Permanent(errors.New("not an image"))
	case j.Kind == postponed && q.mark(q.postponed, j):
		return handle.Later(q.retryDelay, errors.New("not ready"))
	}
	j.Body = j.Body[:len(j.Body)/2]
	if q.reschedules && j.Kind == delayed {
		j.Kind = plain
		return keptJobs.Send(ctx, app, j, service.After(q.outputDelay))
	}
	output := q.outputs[j.Number%len(q.outputs)]
	if q.style == delaysOutput {
		return output.Send(ctx, app, j, service.After(q.outputDelay))
	}
	return output.Send(ctx, app, j)
}

func (q *queue) mark(set map[int]bool, j job) (isNew bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	isNew = !set[j.Number]
	set[j.Number] = true
	return isNew
}

// A sender sends one job at a time, through an App or in transactions.
type sender struct {
	*queue
	app        *service.App
	transactor *samsa.Transactor // may be nil
}

func (s sender) send(j job) error {
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
	defer cancel()
	rec, err := keptJobs.Record(j)
	if j.Kind == scheduled {
		rec.Headers = append(rec.Headers, samsa.NotBefore(time.Now().Add(10*time.Minute)))
	}
	switch {
	case err != nil:
	case j.Kind == delayed:
		err = keptJobs.Send(ctx, s.app, j, service.After(10*time.Minute))
	case s.transactor != nil:
		err = s.transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(rec) })
	default:
		_, err = s.app.Producer().Send(ctx, rec)
	}
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.accepted[j.Number] = j.Kind
	}
	return err
}

// unfinished returns the accepted jobs that have neither a reported result nor a dead letter.
func (q *queue) unfinished() (numbers []int) {
	ctx, cancel := context.WithTimeout(q.Context(), 10*time.Second)
	defer cancel()
	isDead := make(map[string]bool)
	for letter, err := range handle.Letters(ctx, q.client, "work") {
		if err == nil {
			isDead[string(letter.Record.Key)] = true
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for number, k := range q.accepted {
		if k == invalid && !isDead[strconv.Itoa(number)] || k != invalid && !q.reported[number] {
			numbers = append(numbers, number)
		}
	}
	return numbers
}
