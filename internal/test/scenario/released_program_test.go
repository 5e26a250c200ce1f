package scenario

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// This file is a program written against the first release. It has its own file system, transport
// and partitioner, and makes the calls that the README showed at that time. Do not change its code:
// if it fails or no longer compiles, users' programs break too.

// countingFS wraps a file system and counts its syncs.
type countingFS struct {
	under log.FS
	syncs atomic.Int64
}

type countingFile struct {
	under log.File
	syncs *atomic.Int64
}

var (
	_ log.FS              = (*countingFS)(nil)
	_ log.File            = (*countingFile)(nil)
	_ transport.Transport = (*countingTransport)(nil)
	_ transport.Node      = (*countingNode)(nil)
	_ samsa.Partitioner   = byLength{}
)

func (c *countingFS) file(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &countingFile{f, &c.syncs}, nil
}

func (c *countingFS) Open(name string) (log.File, error)   { return c.file(c.under.Open(name)) }
func (c *countingFS) Create(name string) (log.File, error) { return c.file(c.under.Create(name)) }
func (c *countingFS) Rename(from, to string) error         { return c.under.Rename(from, to) }
func (c *countingFS) Remove(name string) error             { return c.under.Remove(name) }
func (c *countingFS) MkdirAll(dir string) error            { return c.under.MkdirAll(dir) }
func (c *countingFS) ReadDir(dir string) ([]string, error) { return c.under.ReadDir(dir) }
func (c *countingFS) SyncDir(dir string) error             { return c.under.SyncDir(dir) }

func (f *countingFile) ReadAt(p []byte, off int64) (int, error)  { return f.under.ReadAt(p, off) }
func (f *countingFile) WriteAt(p []byte, off int64) (int, error) { return f.under.WriteAt(p, off) }
func (f *countingFile) Truncate(size int64) error                { return f.under.Truncate(size) }
func (f *countingFile) Size() (int64, error)                     { return f.under.Size() }
func (f *countingFile) Close() error                             { return f.under.Close() }
func (f *countingFile) Sync() error {
	f.syncs.Add(1)
	return f.under.Sync()
}

// countingTransport wraps a transport and counts its calls.
type countingTransport struct {
	under transport.Transport
	calls atomic.Int64
}

type countingNode struct {
	under transport.Node
	calls *atomic.Int64
}

func (c *countingTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	n, err := c.under.Join(addr, handler)
	if err != nil {
		return nil, err
	}
	return &countingNode{n, &c.calls}, nil
}

func (n *countingNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	n.calls.Add(1)
	return n.under.Call(ctx, to, req)
}

func (n *countingNode) Close() error { return n.under.Close() }

type byLength struct{}

func (byLength) Partition(key []byte, partitions int) (samsa.PartitionID, bool) {
	return samsa.PartitionID(len(key) % partitions), true
}

func TestReleasedProgram(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	disk := &countingFS{under: log.NewMemFS()}
	net := &countingTransport{under: transport.NewNetwork()}
	broker, err := samsa.Open(ctx, samsa.Config{
		ID: 1, Dir: "data", FS: disk, Addr: "a", Transport: net, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}, Rack: "r",
		SessionTimeout: 3 * time.Second, HeartbeatInterval: 500 * time.Millisecond, ElectionTimeout: time.Second,
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	defer broker.Close()
	require.NoError(t, broker.Ready(ctx))
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: net, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer client.Close()

	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{
		Name: "rides", Partitions: 6, Replicas: 1, MinISR: 1, Retention: time.Hour, RetentionBytes: 1 << 30,
		SegmentBytes: 1 << 20, MaxBatchBytes: 1 << 20, Durability: samsa.Synced,
	}))
	producer, err := client.NewProducer(samsa.ProducerConfig{
		Acks: samsa.AcksAll, Linger: time.Millisecond, BatchBytes: 1 << 16, BufferBytes: 1 << 20,
		DeliveryTimeout: 10 * time.Second, Partitioner: byLength{}, Compression: samsa.Zstd,
	})
	require.NoError(t, err)
	rec, err := producer.Send(ctx, samsa.Record{
		Topic: "rides", Key: []byte("Soho"), Value: []byte("to the airport"), Headers: []samsa.Header{{Key: "seats", Value: []byte("4")}},
	})
	require.NoError(t, err)
	require.Equal(t, samsa.PartitionID(4), rec.Partition)
	require.Equal(t, samsa.Offset(0), rec.Offset)
	_, err = producer.Send(ctx, samsa.Record{Topic: "rides", Key: []byte("Soho"), Value: make([]byte, 1<<21)})
	require.ErrorIs(t, err, samsa.ErrTooLarge)
	require.False(t, errors.Is(err, samsa.ErrOutcomeUnknown))
	require.NoError(t, producer.Close())

	var assigned []samsa.TopicPartition
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
		Group: "matching", Topics: []string{"rides"}, Start: samsa.StartEarliest, CommitInterval: time.Second, Client: "tests",
		SessionTimeout: 30 * time.Second, RebalanceTimeout: time.Minute,
		OnAssigned: func(parts []samsa.TopicPartition) { assigned = append(assigned, parts...) },
	})
	require.NoError(t, err)
	for rec, err := range consumer.Records(ctx) {
		require.NoError(t, err)
		require.Equal(t, "from Soho: to the airport", fmt.Sprintf("from %s: %s", rec.Key, rec.Value))
		require.NoError(t, consumer.Commit(ctx, rec))
		break
	}
	require.Len(t, assigned, 6)
	require.NoError(t, consumer.Close())
	group, err := client.Group("matching").Info(ctx)
	require.NoError(t, err)
	require.Equal(t, "empty", group.Status)
	part, err := client.Topic("rides").Partition(4).Info(ctx)
	require.NoError(t, err)
	require.Equal(t, samsa.Offset(1), part.HighWatermark)
	require.NoError(t, broker.Shutdown(ctx))
	require.Positive(t, disk.syncs.Load())
	require.Positive(t, net.calls.Load())
}

func TestReleasedTestCluster(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	cluster := samsatest.Start(t, 3)
	client := cluster.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.SendAll(ctx, []samsa.Record{{Topic: "orders", Value: []byte("tea")}, {Topic: "orders", Value: []byte("milk")}})
	require.NoError(t, err)
	leader, err := cluster.Leader(ctx, "orders", 0)
	require.NoError(t, err)
	require.NoError(t, cluster.Kill(leader))
	var read []string
	for rec, err := range client.Topic("orders").Partition(0).Records(ctx, 0) {
		require.NoError(t, err)
		if read = append(read, string(rec.Value)); len(read) == 2 {
			break
		}
	}
	require.Equal(t, []string{"tea", "milk"}, read)
	require.NoError(t, cluster.Restart(ctx, leader))
	require.NoError(t, cluster.WaitISR(ctx, "orders", 3))
}
