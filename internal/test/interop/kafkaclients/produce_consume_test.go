package kafkaclients

import (
	"context"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
)

const (
	heartbeatInterval = 500 * time.Millisecond
	sessionTimeout    = 6 * time.Second
	waitTimeout       = 45 * time.Second
)

var clients = []clientLibrary{franzClient, saramaClient, segmentioClient, librdkafkaClient, kafkaPythonClient, kafkaJSClient, javaClient}

// recordCollector collects the records that the members of a group have read, by record number.
type recordCollector struct {
	mu                sync.Mutex
	recordsByNumber   map[int][]record
	unnumberedRecords []record // records without a number header
	recordAdded       chan struct{}
}

func newRecordCollector() *recordCollector {
	return &recordCollector{recordsByNumber: make(map[int][]record), recordAdded: make(chan struct{}, 1)}
}

func (c *recordCollector) add(r record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(r.Headers) == 0 {
		c.unnumberedRecords = append(c.unnumberedRecords, r)
		return
	}
	n, err := strconv.Atoi(r.Headers[0][1])
	if err != nil {
		c.unnumberedRecords = append(c.unnumberedRecords, r)
		return
	}
	c.recordsByNumber[n] = append(c.recordsByNumber[n], r)
	select {
	case c.recordAdded <- struct{}{}:
	default:
	}
}

// awaitRecords waits until n distinct records have been read.
func (c *recordCollector) awaitRecords(t *testing.T, n int) {
	t.Helper()
	deadline := time.After(waitTimeout)
	for {
		c.mu.Lock()
		have := len(c.recordsByNumber)
		c.mu.Unlock()
		if have >= n {
			return
		}
		select {
		case <-c.recordAdded:
		case <-deadline:
			t.Fatalf("%d of %d records read", have, n)
		}
	}
}

// duplicates returns the number of redeliveries.
func (c *recordCollector) duplicates() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, all := range c.recordsByNumber {
		n += len(all) - 1
	}
	return n
}

func createTopic(t *testing.T, cluster *kafkatest.Cluster, topic string, partitions int) {
	t.Helper()
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions}))
}

// TestClientsRoundTripAllCodecs checks that each client reads back the records that it produced
// with each of its codecs. A single consumer reads the records of all codecs, because some clients
// are slow to start.
func TestClientsRoundTripAllCodecs(t *testing.T) {
	records := 5000 // total over all codecs
	if os.Getenv("SAMSA_TESTS") == "full" {
		records = 50_000
	}
	cluster := kafkatest.Start(t, 3)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.skipIfMissing(t)
			t.Parallel()
			topic := c.name
			createTopic(t, cluster, topic, 3)
			if c.produceWithAllCodecs != nil {
				c.produceWithAllCodecs(t, cluster.Addr(), topic, c.codecs, records)
			} else {
				for i, codec := range c.codecs {
					from, to := recordRangeForCodec(i, len(c.codecs), records)
					c.produce(t, cluster.Addr(), topic, codec, from, to)
				}
			}
			consumed := newRecordCollector()
			ctx, stop := context.WithCancel(t.Context())
			var reading sync.WaitGroup
			reading.Go(func() { c.consume(ctx, t, cluster.Addr(), topic, "g-"+c.name, consumed.add) })
			defer reading.Wait()
			defer stop()
			consumed.awaitRecords(t, records)
			stop()
			reading.Wait()
			require.Empty(t, consumed.unnumberedRecords)
			for n, all := range consumed.recordsByNumber {
				require.Len(t, all, 1, "record %d", n)
				want := numberedRecord(n)
				want.Partition, want.Offset = all[0].Partition, all[0].Offset
				require.Equal(t, want, all[0])
			}
		})
	}
}

// TestGroupSurvivesRebalanceAndFailover has a member join and leave, and kills a partition leader
// in between. Every record must be read, and a new owner must resume at the committed offsets. The
// client under test produces during the failover. franz-go produces the other records, because it
// is the fastest.
func TestGroupSurvivesRebalanceAndFailover(t *testing.T) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.skipIfMissing(t)
			t.Parallel()
			cluster, err := kafkatest.New(t.Context(), samsatest.Config{})
			require.NoError(t, err)
			defer cluster.Close()
			createTopic(t, cluster, "a", 4)
			consumed := newRecordCollector()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var reading sync.WaitGroup
			defer reading.Wait()
			defer stop()
			join := func() context.CancelFunc {
				ctx, leave := context.WithCancel(ctx)
				reading.Go(func() { c.consume(ctx, t, cluster.Addr(), "a", "g", consumed.add) })
				return leave
			}
			join()
			franzClient.produce(t, cluster.Addr(), "a", "none", 0, 1000)
			consumed.awaitRecords(t, 1000)
			leave := join()
			wait, cancel := context.WithTimeout(ctx, waitTimeout)
			defer cancel()
			require.NoError(t, cluster.WaitAssigned(wait, "g", 2))
			leader, err := cluster.Leader(ctx, "a", 0)
			require.NoError(t, err)
			require.NoError(t, cluster.Kill(leader))
			c.produce(t, cluster.Addr(), "a", "none", 1000, 2000)
			consumed.awaitRecords(t, 2000)
			leave()
			franzClient.produce(t, cluster.Addr(), "a", "none", 2000, 3000)
			consumed.awaitRecords(t, 3000)
			t.Log("redelivered:", consumed.duplicates())
			require.Less(t, consumed.duplicates(), 1000, "new owners must resume at the committed offsets")
		})
	}
}

func TestClientsFindOffsetByTimestamp(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	createTopic(t, cluster, "a", 1)
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 {
		_, err := producer.Send(t.Context(), samsa.Record{Topic: "a", Time: at.Add(time.Duration(i) * time.Minute)})
		require.NoError(t, err)
	}
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			c.skipIfMissing(t)
			require.EqualValues(t, 4, c.offsetAt(t, cluster.Addr(), "a", at.Add(3*time.Minute+time.Second)))
		})
	}
}
