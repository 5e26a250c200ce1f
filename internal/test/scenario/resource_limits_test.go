package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// handlerSpace is the part of a small MemoryLimit that sends may not use.
const handlerSpace = 4 << 20

// An in-memory broker receives more data than its MemoryLimit. It deletes the oldest records of all
// topics that have the default RetentionBytes, and logs a warning. Producers see no error.
func TestMemoryLimitDeletesOldestRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		const limit, size = 16 << 20, 100 << 10
		var messages strings.Builder
		broker, err := samsa.Open(ctx, samsa.Config{
			MemoryLimit: limit + handlerSpace, Logger: slog.New(slog.NewTextHandler(&messages, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "idle", Partitions: 4}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "busy", Partitions: 4}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kept", RetentionBytes: -1}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		send := func(topic string, n int) {
			for i := range n {
				_, err := producer.Send(ctx, samsa.Record{Topic: topic, Partition: samsa.PartitionID(i % 4), Value: make([]byte, size)})
				require.NoError(t, err)
				time.Sleep(10 * time.Millisecond)
			}
		}
		left := func(topic string) (n samsa.Offset) {
			info, err := client.Topic(topic).Info(ctx)
			require.NoError(t, err)
			for _, p := range info.Partitions {
				n += p.End - p.Start
			}
			return n
		}
		for range 20 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "kept", Value: make([]byte, size)})
			require.NoError(t, err)
		}
		send("idle", 20)
		require.Empty(t, messages.String())
		send("busy", 500)
		require.Zero(t, left("idle"), "the idle topic has the oldest records")
		require.EqualValues(t, 20, left("kept"), "a topic with explicit RetentionBytes is exempt")
		require.Greater(t, left("busy"), samsa.Offset(limit/3/size))
		require.Less(t, left("busy"), samsa.Offset(limit/size-20))
		require.Contains(t, messages.String(), "memory filled up; oldest records deleted")
		require.NotContains(t, messages.String(), "disk filled up")
		require.Equal(t, 1, strings.Count(messages.String(), "\n"), "one warning a minute: %s", &messages)
	})
}

// Topics with an explicit RetentionBytes lose no records to memory pressure. If they fill the
// memory, the broker rejects records until an operator deletes some.
func TestMemoryLimitRejectsRecordsIfNoneCanBeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		broker, err := samsa.Open(ctx, samsa.Config{MemoryLimit: 16<<20 + handlerSpace})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "kept", RetentionBytes: -1}))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second})
		require.NoError(t, err)
		sent := samsa.Offset(0)
		for ; err == nil; sent++ {
			_, err = producer.Send(ctx, samsa.Record{Topic: "kept", Value: make([]byte, 100<<10)})
			require.Less(t, sent, samsa.Offset(160))
		}
		require.ErrorIs(t, err, samsa.ErrTimeout)
		require.ErrorContains(t, err, "disk full")
		require.Greater(t, sent, samsa.Offset(100))
		require.True(t, client.Cluster().Brokers[0].Full)
		p := client.Topic("kept").Partition(0)
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Zero(t, info.Start)

		_, err = p.DeleteBefore(ctx, sent/2)
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "kept"})
		require.NoError(t, err)
	})
}

func TestMemoryPressureTriggersRetentionAndCompaction(t *testing.T) {
	for name, topic := range map[string]samsa.TopicConfig{"compacted": {Compact: true}, "size limit": {RetentionBytes: 2000}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker, err := samsa.Open(t.Context(), samsa.Config{MemoryLimit: 16 << 20})
				require.NoError(t, err)
				defer broker.Close()
				topic.Name, topic.Partitions = "t", 80 // their active segments alone exceed the limit
				require.NoError(t, broker.Client().CreateTopic(t.Context(), topic))
				producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				recs := make([]samsa.Record, 500)
				for i := range recs {
					recs[i] = samsa.Record{Topic: "t", Key: fmt.Append(nil, i), Value: make([]byte, 1000)}
				}
				for round := range 60 {
					_, err := producer.SendAll(t.Context(), recs)
					require.NoError(t, err, "round %d", round)
				}
			})
		})
	}
}

// Producers send more data than fits in a leader's request memory budget. Followers must still be
// able to fetch, because a write only completes once they have replicated it. Some producers use
// embedded clients, so their records go to the same leaders as their brokers' replica fetches.
func TestFollowersFetchWhenProducersExhaustRequestMemory(t *testing.T) {
	sample.SkipInPlainRun(t)
	t.Parallel()
	var voters []samsa.Voter
	links := make([]*tcp.TCP, 3)
	for i := range links {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		links[i], err = tcp.New(tcp.Config{Listener: ln, RequestBytes: 1 << 20})
		require.NoError(t, err)
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: ln.Addr().String()})
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	clients := make([]*samsa.Client, 4)
	for i, v := range voters {
		b, err := samsa.Open(ctx, samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: links[i], Dir: filepath.Join(t.TempDir(), fmt.Sprint(v.ID))})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, b.Close()) })
		clients[i] = b.Client()
	}
	var err error
	clients[3], err = samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{voters[0].Addr}, Transport: links[0]})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, clients[3].Close()) })
	require.NoError(t, clients[3].CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 6}))

	var writing sync.WaitGroup
	for _, c := range clients {
		producer, err := c.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 20 * time.Second})
		require.NoError(t, err)
		recs := make([]samsa.Record, 200)
		for i := range recs {
			recs[i] = samsa.Record{Topic: "t", Key: fmt.Append(nil, i), Value: make([]byte, 100<<10)}
		}
		writing.Go(func() {
			if _, err := producer.SendAll(ctx, recs); err != nil {
				t.Error(err)
			}
		})
	}
	writing.Wait()
}

// A broker serves all of its partitions even if it has more of them than its OpenFiles limit.
func TestBrokerRespectsOpenFilesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		const partitions, limit = 60, 20
		disk := logtest.NewDisk(log.NewMemFS())
		broker, err := samsa.Open(ctx, samsa.Config{FS: disk, OpenFiles: limit})
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: partitions}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for range 3 {
			for p := range samsa.PartitionID(partitions) {
				_, err := producer.Send(ctx, samsa.Record{Topic: "rides", Partition: p})
				require.NoError(t, err)
			}
			require.LessOrEqual(t, len(disk.Handles()), limit+5, "including the metadata log's files")
		}
		for _, p := range unexported.KnownPartitions(client, "rides") {
			n := 0
			for _, err := range p.Records(ctx, 0) {
				require.NoError(t, err)
				if n++; n == 3 {
					break
				}
			}
		}
		require.NoError(t, broker.Close())
		require.Empty(t, disk.Handles())
	})
}

// The process runs out of file descriptors for a few seconds while the broker needs to create
// segments. This is not a disk failure, so the broker rejects the affected requests and keeps
// running.
func TestBrokerSurvivesFileDescriptorExhaustion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", SegmentBytes: 64 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		end := cluster.Disk(1).Inject(logtest.Fault{Op: logtest.Open | logtest.Create | logtest.SyncDir, Every: 1, Err: syscall.EMFILE})
		time.AfterFunc(5*time.Second, end)
		for range 20 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "rides", Value: make([]byte, 10<<10)})
			require.NoError(t, err)
		}
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "payments"}))
		_, err = producer.Send(ctx, samsa.Record{Topic: "payments"})
		require.NoError(t, err)
		require.NoError(t, cluster.Broker(1).Err())
	})
}
