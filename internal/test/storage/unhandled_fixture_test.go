package storage

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/health"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
)

var (
	invoices = service.JSON[int]("invoices", nil)
	receipts = service.JSON[int]("receipts", nil)
)

// A unhandledFixture is a cluster with rare heartbeats, so that days pass quickly.
type unhandledFixture struct {
	*testing.T
	cluster *samsatest.Cluster
	client  *samsa.Client

	mu      sync.Mutex
	handled []int
}

func runUnhandled(t *testing.T, brokers int, test func(*unhandledFixture)) {
	synctest.Test(t, func(t *testing.T) {
		broker := samsa.Config{HeartbeatInterval: 10 * time.Minute, SessionTimeout: time.Hour}
		cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Broker: broker})
		test(&unhandledFixture{T: t, cluster: cluster, client: cluster.Client()})
	})
}

func (f *unhandledFixture) handle(_ context.Context, n int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handled = append(f.handled, n)
	return nil
}

func (f *unhandledFixture) requireHandled(want ...int) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	require.ElementsMatch(f, want, f.handled)
}

// mail registers the group "mail" for a topic.
func (f *unhandledFixture) mail(topic service.Topic[int], options ...service.HandlerOption) func(*service.App) {
	return func(app *service.App) { service.Handle(app, "mail", topic, f.handle, options...) }
}

// start runs an App, and returns after a minute.
func (f *unhandledFixture) start(register func(*service.App)) (stop func()) {
	app, err := service.Open(f.Context(), service.Config{Client: f.client, Logger: quiet})
	require.NoError(f, err)
	register(app)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- app.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(f, <-done)
	})
	f.Cleanup(stop)
	time.Sleep(time.Minute)
	return stop
}

// runBriefly runs an App for a minute.
func (f *unhandledFixture) runBriefly(register func(*service.App)) { f.start(register)() }

func (f *unhandledFixture) send(topic service.Topic[int], values ...int) {
	producer, err := f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	for _, v := range values {
		_, err := topic.Codec.Send(f.Context(), producer, []byte("key"), v)
		require.NoError(f, err)
	}
	require.NoError(f, producer.Close())
}

// stored returns the number of offsets that a topic still has.
func (f *unhandledFixture) stored(topic service.Topic[int]) (n int) {
	info, err := f.client.Topic(topic.Codec.Name).Info(f.Context())
	require.NoError(f, err)
	for _, p := range info.Partitions {
		n += int(p.HighWatermark - p.Start)
	}
	return n
}

func (f *unhandledFixture) config(topic service.Topic[int]) samsa.TopicConfig {
	info, err := f.client.Topic(topic.Codec.Name).Info(f.Context())
	require.NoError(f, err)
	return info.Config
}

// holds returns the problems of the kind HeldRecords.
func (f *unhandledFixture) holds() []health.Problem {
	report := health.Check(f.Context(), health.Config{Client: f.client})
	return slices.DeleteFunc(report.Problems, func(p health.Problem) bool { return p.Kind != health.HeldRecords })
}
