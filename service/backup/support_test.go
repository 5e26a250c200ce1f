package backup_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

// A fixture is a cluster and a store in virtual time.
type fixture struct {
	*testing.T
	ctx     context.Context
	cluster *samsatest.Cluster
	client  *samsa.Client
	store   *spyStore
	logs    *logBuffer
}

func run(t *testing.T, test func(f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test((&fixture{T: t, ctx: t.Context(), store: &spyStore{Store: storetest.Memory()}, logs: &logBuffer{}}).newCluster(1))
	})
}

// newCluster returns a fixture with the same store and an empty cluster.
func (f *fixture) newCluster(brokers int) *fixture {
	other := *f
	other.cluster = samsatest.SetupConfig(f.T, samsatest.Config{Brokers: brokers, Logger: f.logger()})
	other.client = other.cluster.Client()
	return &other
}

func (f *fixture) logger() *slog.Logger { return slog.New(slog.NewTextHandler(f.logs, nil)) }

func (f *fixture) create(cfgs ...samsa.TopicConfig) {
	f.Helper()
	for _, cfg := range cfgs {
		require.NoError(f, f.client.CreateTopic(f.ctx, cfg))
	}
}

// send stores one batch in a partition. A value "k=v" has the key k, and "k=" is a tombstone.
func (f *fixture) send(topic string, p samsa.PartitionID, values ...string) {
	f.Helper()
	producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f, err)
	recs := make([]samsa.Record, len(values))
	for i, v := range values {
		recs[i] = samsa.Record{Topic: topic, Partition: p, Value: []byte(v)}
		if key, value, ok := strings.Cut(v, "="); ok {
			if recs[i].Key = []byte(key); value == "" {
				recs[i].Value = nil
			}
		}
	}
	_, err = producer.SendAll(f.ctx, recs)
	require.NoError(f, err)
	require.NoError(f, producer.Close())
}

// contents returns the records of a partition as "offset:value".
func (f *fixture) contents(topic string, p samsa.PartitionID) []string {
	f.Helper()
	part := f.client.Topic(topic).Partition(p)
	start, end, err := part.Bounds(f.ctx)
	require.NoError(f, err)
	return f.format(part.Range(f.ctx, start, end.Offset))
}

// archived is like contents, for a point of the archive.
func (f *fixture) archived(point uint64, topic string, p samsa.PartitionID) []string {
	f.Helper()
	return f.format(backup.Records(f.ctx, f.store, point, topic, p, 0))
}

func (f *fixture) format(recs iter.Seq2[samsa.Record, error]) (all []string) {
	f.Helper()
	for rec, err := range recs {
		require.NoError(f, err)
		if rec.Value == nil {
			rec.Value = fmt.Appendf(nil, "%s=", rec.Key)
		}
		all = append(all, fmt.Sprintf("%d:%s", rec.Offset, rec.Value))
	}
	return all
}

func (f *fixture) end(topic string, p samsa.PartitionID) samsa.PartitionEnd {
	f.Helper()
	_, end, err := f.client.Topic(topic).Partition(p).Bounds(f.ctx)
	require.NoError(f, err)
	return end
}

func (f *fixture) config(topic string) samsa.TopicConfig {
	f.Helper()
	info, err := f.client.Topic(topic).Info(f.ctx)
	require.NoError(f, err)
	return info.Config
}

func (f *fixture) once() backup.Point {
	f.Helper()
	p, err := backup.Once(f.ctx, f.client, f.store, backup.Config{})
	require.NoError(f, err)
	return p
}

func (f *fixture) restore(cfg backup.RestoreConfig) backup.Report {
	f.Helper()
	report, err := backup.Restore(f.ctx, f.client, f.store, cfg)
	require.NoError(f, err)
	return report
}

func (f *fixture) recover() backup.Report {
	f.Helper()
	report, err := backup.Recover(f.ctx, f.client, f.store)
	require.NoError(f, err)
	return report
}

// start runs a backup until stop is called, which returns its result.
func (f *fixture) start(cfg backup.Config) (stop func() error) {
	ctx, cancel := context.WithCancel(f.ctx)
	done := make(chan error, 1)
	client := f.client // a test may replace it while the run starts
	go func() { done <- backup.Run(ctx, client, f.store, cfg) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})
	f.Cleanup(func() { _ = stop() })
	return stop
}

func (f *fixture) objects(dir string) (names []string) {
	f.Helper()
	for o, err := range f.store.Store.List(f.ctx, dir, "") {
		require.NoError(f, err)
		names = append(names, o.Name)
	}
	return names
}

func (f *fixture) readObject(name string) []byte {
	f.Helper()
	for size := 4096; ; size *= 8 {
		buf := make([]byte, size)
		n, err := f.store.Store.Read(f.ctx, name, 0, buf)
		require.NoError(f, err)
		if n < size {
			return buf[:n]
		}
	}
}

// alter replaces an object by the result of edit, or deletes it if that is nil.
func (f *fixture) alter(name string, edit func([]byte) []byte) {
	f.Helper()
	data := edit(f.readObject(name))
	require.NoError(f, f.store.Store.Delete(f.ctx, name))
	if data != nil {
		require.NoError(f, f.store.Store.Create(f.ctx, name, data))
	}
}

func flipLastByte(data []byte) []byte { data[len(data)-1]++; return data }

func remove([]byte) []byte { return nil }

// archiveContains reports whether any data object has the text.
func (f *fixture) archiveContains(text string) bool {
	for _, name := range f.objects("data") {
		if bytes.Contains(f.readObject(name), []byte(text)) {
			return true
		}
	}
	return false
}

// A spyStore counts the points and data objects that are written to a store, and lets a test intercept calls.
type spyStore struct {
	backup.Store
	mu     sync.Mutex
	writes int
	hook   func(op, name string) error
}

// intercept makes hook run before each call. Its error becomes that of the call.
func (s *spyStore) intercept(hook func(op, name string) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hook = hook
}

func (s *spyStore) written() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.writes
}

func (s *spyStore) before(op, name string) error {
	s.mu.Lock()
	hook := s.hook
	if op == "create" && !strings.HasPrefix(name, "leases/") && !strings.HasPrefix(name, "probe/") {
		s.writes++
	}
	s.mu.Unlock()
	if hook == nil {
		return nil
	}
	return hook(op, name)
}

func (s *spyStore) Create(ctx context.Context, name string, data []byte) error {
	if err := s.before("create", name); err != nil {
		return err
	}
	return s.Store.Create(context.WithoutCancel(ctx), name, data) // a request may arrive after its sender has died
}

func (s *spyStore) Read(ctx context.Context, name string, offset int64, buf []byte) (int, error) {
	if err := s.before("read", name); err != nil {
		return 0, err
	}
	return s.Store.Read(ctx, name, offset, buf)
}

func (s *spyStore) List(ctx context.Context, dir, after string) iter.Seq2[backup.Object, error] {
	if err := s.before("list", dir); err != nil {
		return func(yield func(backup.Object, error) bool) { yield(backup.Object{}, err) }
	}
	return s.Store.List(ctx, dir, after)
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) count(text string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), text)
}
