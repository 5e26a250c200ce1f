package clocks

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

const (
	day    = 24 * time.Hour
	decade = 3650 * day

	topic        = "jobs"
	graceWarning = "kept for one more day"
)

// A fixture is a cluster with one topic of one partition.
type fixture struct {
	*testing.T
	cluster *samsatest.Cluster

	mu   sync.Mutex
	logs strings.Builder
}

func run(t *testing.T, brokers int, cfg samsa.TopicConfig, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t}
		cfg.Name = topic
		logger := slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelWarn}))
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: brokers, Topics: []samsa.TopicConfig{cfg}, Logger: logger})
		require.NoError(t, f.cluster.Client().Close()) // it would poll throughout a stop
		time.Sleep(2 * time.Hour)
		test(f)
	})
}

// eachWay runs a test twice: with clocks that are set while the brokers run, and while they are stopped.
func eachWay(t *testing.T, brokers int, cfg samsa.TopicConfig, test func(f *fixture, setClock func(samsa.BrokerID, time.Duration))) {
	t.Run("running", func(t *testing.T) { run(t, brokers, cfg, func(f *fixture) { test(f, f.step) }) })
	t.Run("stopped", func(t *testing.T) { run(t, brokers, cfg, func(f *fixture) { test(f, f.restartWithClock) }) })
}

func (f *fixture) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs.Write(p)
}

func (f *fixture) logged(text string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Count(f.logs.String(), text)
}

func (f *fixture) client() *samsa.Client { return f.cluster.Broker(1).Client() }

func (f *fixture) stop() {
	for _, id := range f.cluster.Brokers() {
		require.NoError(f, f.cluster.Broker(id).Close())
	}
	require.NoError(f, f.cluster.KillAll())
}

func (f *fixture) start() {
	for _, id := range f.cluster.Brokers() {
		require.NoError(f, f.cluster.Restart(f.Context(), id))
	}
	for _, id := range f.cluster.Brokers() {
		require.NoError(f, f.cluster.Broker(id).Ready(f.Context()))
	}
}

func (f *fixture) stopFor(d time.Duration) {
	f.stop()
	time.Sleep(d)
	f.start()
}

func (f *fixture) step(id samsa.BrokerID, offset time.Duration) {
	require.NoError(f, f.cluster.SetClockOffset(id, offset))
	time.Sleep(time.Minute)
}

func (f *fixture) restartWithClock(id samsa.BrokerID, offset time.Duration) {
	f.stop()
	require.NoError(f, f.cluster.SetClockOffset(id, offset))
	f.start()
	time.Sleep(time.Minute)
}

// trySend sends a record from a machine whose clock has the given offset. An empty value is a tombstone.
func (f *fixture) trySend(value string, offset time.Duration) error {
	producer, err := f.client().NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	defer producer.Close()
	rec := samsa.Record{Topic: topic, Key: []byte("key"), Time: time.Now().Add(offset)}
	if value != "" {
		rec.Value = []byte(value)
	}
	_, err = producer.Send(f.Context(), rec)
	return err
}

// send also waits until the arrival has been recorded.
func (f *fixture) send(value string) {
	require.NoError(f, f.trySend(value, 0))
	time.Sleep(time.Minute)
}

func (f *fixture) commit(group string, offset samsa.Offset) {
	position := samsa.Position{Topic: topic, Offset: offset, Epoch: -1}
	require.NoError(f, f.client().Group(group).Commit(f.Context(), position))
}

func (f *fixture) info() samsa.PartitionInfo {
	info, err := f.client().Topic(topic).Partition(0).Info(f.Context())
	require.NoError(f, err)
	return info
}

// requireAfter waits, and then compares the topic's values.
func (f *fixture) requireAfter(d time.Duration, want ...string) {
	f.Helper()
	time.Sleep(d)
	var got []string
	info := f.info()
	for rec, err := range f.client().Topic(topic).Partition(0).Range(f.Context(), info.Start, info.HighWatermark) {
		require.NoError(f, err)
		got = append(got, string(rec.Value))
	}
	require.Equal(f, want, got)
}
