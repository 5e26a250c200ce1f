package blackbox

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/stretchr/testify/require"
)

const (
	topic = "orders"
	day   = 24 * time.Hour
)

var commandTopic, tableTopic, group = topics.JobCommandTopic(topic), topics.JobTableTopic(topic), topics.SchedulerGroup(topic)

// A fixture is one broker with the topic, and a service on a dialled client.
type fixture struct {
	*require.Assertions
	t       *testing.T
	ctx     context.Context
	cluster *samsatest.Cluster
	client  *samsa.Client
	service *scheduler.Service
	stop    func()

	mu  sync.Mutex
	log bytes.Buffer
}

func run(t *testing.T, test func(*fixture)) { runWith(t, samsa.Config{}, test) }

func runWith(t *testing.T, cfg samsa.Config, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: cfg, Topics: []samsa.TopicConfig{{Name: topic}}})
		f := &fixture{Assertions: require.New(t), t: t, ctx: t.Context(), cluster: c, client: c.Client()}
		f.start()
		test(f)
	})
}

func (f *fixture) start() {
	f.service, f.stop = startService(f.t, f.client, slog.New(slog.NewTextHandler(f, nil)))
}

func (f *fixture) restartWithLimit(maxIDs int) {
	f.stop()
	f.service, f.stop = startLimitedService(f.t, f.client, slog.New(slog.NewTextHandler(f, nil)), maxIDs)
}

func startService(t testing.TB, client *samsa.Client, logger *slog.Logger) (s *scheduler.Service, stop func()) {
	return startLimitedService(t, client, logger, 0)
}

func startLimitedService(t testing.TB, client *samsa.Client, logger *slog.Logger, maxIDs int) (s *scheduler.Service, stop func()) {
	s, err := scheduler.New(client, logger, maxIDs)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	go s.Watch(ctx)
	stop = func() { cancel(); s.Close() }
	t.Cleanup(stop)
	return s, stop
}

func (f *fixture) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(b)
}

func (f *fixture) logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

func request(id string, delay time.Duration) scheduler.Request {
	req := scheduler.Request{Record: samsa.Record{Topic: topic, Value: []byte(id)}, ID: id}
	if delay != 0 {
		req.Due = time.Now().Add(delay)
	}
	return req
}

func (f *fixture) send(id string, delay time.Duration) {
	f.NoError(f.service.Send(f.ctx, request(id, delay)))
	f.NoError(scheduler.AwaitPosted(f.ctx, f.client, topic))
}

func (f *fixture) advance(d time.Duration) {
	time.Sleep(d)
	f.cluster.WaitIdle(f.t)
}

func readAll(t testing.TB, client *samsa.Client, name string) (recs []samsa.Record) {
	for _, p := range unexported.KnownPartitions(client, name) {
		info, err := p.Info(t.Context())
		require.NoError(t, err)
		for rec, err := range p.Range(t.Context(), info.Start, -1) {
			require.NoError(t, err)
			recs = append(recs, rec)
		}
	}
	return recs
}

func (f *fixture) requireValues(name string, want ...string) {
	f.t.Helper()
	var got []string
	for _, rec := range readAll(f.t, f.client, name) {
		got = append(got, string(rec.Value))
	}
	f.Equal(want, got)
}

func (f *fixture) requireProblems(want ...health.Kind) {
	f.t.Helper()
	synctest.Wait() // for the markers of the last transaction
	var got []health.Kind
	problems := health.Check(f.ctx, health.Config{Client: f.client}).Problems
	for _, p := range problems {
		got = append(got, p.Kind)
	}
	f.Equal(want, got, "%v", problems)
}

// listJobs returns the jobs of [scheduler.VisitFirst] in the order of delivery.
func listJobs(ctx context.Context, client *samsa.Client, topic string, limit int) (jobs []scheduler.Job, err error) {
	err = scheduler.VisitFirst(ctx, client, topic, limit, func(j scheduler.Job) { jobs = append(jobs, j) })
	slices.SortFunc(jobs, func(a, b scheduler.Job) int {
		return cmp.Or(cmp.Compare(a.Order().At, b.Order().At), cmp.Compare(a.Order().Sequence, b.Order().Sequence))
	})
	return jobs, err
}

func (f *fixture) count() int {
	n, err := scheduler.Count(f.ctx, f.client, topic)
	f.NoError(err)
	return n
}

func (f *fixture) produce(recs ...samsa.Record) error {
	p, err := f.client.NewProducer(samsa.ProducerConfig{})
	f.NoError(err)
	defer p.Close()
	_, err = p.SendAll(f.ctx, recs)
	return err
}
