package turns

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

var topics = []string{"imports", "orders"}

// A shop has the topic "imports" with a backlog in each partition, and the live topic "orders" with one
// partition. Its readers reach the broker over a link with a round trip of 1 ms.
type shop struct {
	*testing.T
	local, remote *samsa.Client
	producer      *samsa.Producer
	keys          int
	receivedBytes atomic.Int64 // by remote

	mu       sync.Mutex
	imported []int           // processed records of each partition
	orders   []time.Duration // for each processed order, the time from its send to the start of its processing
}

func newShop(t *testing.T, backlogs int) *shop {
	s := &shop{T: t, imported: make([]int, backlogs)}
	network, quiet := transport.NewNetwork(), slog.New(slog.DiscardHandler)
	broker, err := samsa.Open(t.Context(), samsa.Config{Addr: "broker", Transport: network, Logger: quiet, MemoryLimit: 4 << 30})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	s.local = broker.Client()
	require.NoError(t, s.local.CreateTopic(t.Context(), samsa.TopicConfig{Name: "imports", Partitions: backlogs}))
	require.NoError(t, s.local.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", RetentionBytes: -1}))
	s.producer, err = s.local.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)

	network.Delay("", "broker", time.Millisecond)
	s.remote, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: link{network, s}, Logger: quiet})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.remote.Close()) })
	return s
}

// send sends n records with different keys at once.
func (s *shop) send(topic string, partition, n, valueBytes int) {
	recs, value := make([]samsa.Record, n), make([]byte, valueBytes)
	for i := range recs {
		s.keys++
		recs[i] = samsa.Record{Topic: topic, Partition: samsa.PartitionID(partition), Key: fmt.Append(nil, s.keys), Value: value}
	}
	_, err := s.producer.SendAll(s.Context(), recs)
	require.NoError(s, err)
}

// fillBacklogs sends the same backlog to each partition of "imports".
func (s *shop) fillBacklogs(records, valueBytes int) {
	for p := range s.imported {
		s.send("imports", p, records, valueBytes)
	}
}

// process counts the records, and takes the given time.
func (s *shop) process(d time.Duration, recs ...samsa.Record) {
	s.mu.Lock()
	for _, rec := range recs {
		if rec.Topic == "imports" {
			s.imported[rec.Partition]++
		} else {
			s.orders = append(s.orders, time.Since(rec.Time))
		}
	}
	s.mu.Unlock()
	time.Sleep(d)
}

// imports returns the number of processed records of all backlogs, and of the one that has the fewest.
func (s *shop) imports() (total, fewest int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fewest = s.imported[0]
	for _, n := range s.imported {
		total += n
		fewest = min(fewest, n)
	}
	return total, fewest
}

// awaitOrders waits for n orders, and returns their waits in the order of their processing.
func (s *shop) awaitOrders(n int) (waits []time.Duration) {
	s.await(func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.orders) >= n {
			waits, s.orders = s.orders, nil
		}
		return waits != nil
	})
	return waits
}

func (s *shop) await(done func() bool) {
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Hour {
			s.Fatal("the reader has stalled")
		}
	}
}

// start runs read until the test ends.
func (s *shop) start(read func(context.Context, *shop) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := read(s.Context(), s); s.Context().Err() == nil {
			s.Error("the reader has ended:", err)
		}
	})
	s.Cleanup(running.Wait)
}

// A link counts the data that a shop's readers receive, and copies it, as a socket does.
type link struct {
	*transport.Network
	shop *shop
}

func (l link) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	node, err := l.Network.Join(addr, handler)
	return linkNode{node, l.shop}, err
}

type linkNode struct {
	transport.Node
	shop *shop
}

func (n linkNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	resp, err := n.Node.Call(ctx, to, req)
	copied := make([][]byte, len(resp.Data))
	for i, part := range resp.Data {
		copied[i] = bytes.Clone(part)
		n.shop.receivedBytes.Add(int64(len(part)))
	}
	resp.Data = copied
	return resp, err
}
