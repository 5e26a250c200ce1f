package produce

import (
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A discardCluster acknowledges every batch immediately, without storing it.
type discardCluster struct{ nextOffset log.Offset }

func (*discardCluster) Topic(context.Context, string) (Topic, error) {
	return Topic{ID: partition.UUID{1}, Partitions: 1}, nil
}

func (n *discardCluster) Produce(_ context.Context, _ partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	first := n.nextOffset
	n.nextOffset += log.Offset(b.Count())
	return partition.ProduceResponse{First: first}, nil
}

func BenchmarkSend(b *testing.B) {
	for _, size := range []int{100, 1024} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			p, err := New(Config{}, asCluster(&discardCluster{}))
			if err != nil {
				b.Fatal(err)
			}
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			rec := &Record{Topic: "t", Value: make([]byte, size), Timestamp: Now}
			done := ReceiverFunc(func(RecordMetadata, error) {})
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				p.Send(ctx, rec, done)
			}
			if err := p.Close(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// BenchmarkSendAndAwaitCallback has the cost of a batch with callbacks, because each record is one.
func BenchmarkSendAndAwaitCallback(b *testing.B) {
	p, err := New(Config{}, asCluster(&discardCluster{}))
	if err != nil {
		b.Fatal(err)
	}
	rec := &Record{Topic: "t", Value: make([]byte, 1024)}
	results := make(chan error, 1)
	done := ReceiverFunc(func(_ RecordMetadata, err error) { results <- err })
	b.ReportAllocs()
	for b.Loop() {
		p.Send(context.Background(), rec, done)
		if err := <-results; err != nil {
			b.Fatal(err)
		}
	}
	if err := p.Close(context.Background()); err != nil {
		b.Fatal(err)
	}
}

func BenchmarkSendSync(b *testing.B) {
	p, err := New(Config{}, asCluster(&discardCluster{}))
	if err != nil {
		b.Fatal(err)
	}
	rec := &Record{Topic: "t", Value: make([]byte, 1024)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := p.SendSync(context.Background(), rec); err != nil {
			b.Fatal(err)
		}
	}
	if err := p.Close(context.Background()); err != nil {
		b.Fatal(err)
	}
}

// A groupCommitCluster acknowledges batches in groups, as a broker does after an fsync, but stores
// nothing.
type groupCommitCluster struct {
	partitions int
	mu         sync.Mutex
	committed  chan struct{} // closed when the open group is acknowledged; nil if there is none
}

func (c *groupCommitCluster) Topic(context.Context, string) (Topic, error) {
	return Topic{ID: partition.UUID{1}, Partitions: c.partitions}, nil
}

func (c *groupCommitCluster) Produce(context.Context, partition.ProduceRequest, log.Batch) (partition.ProduceResponse, error) {
	c.mu.Lock()
	committed := c.committed
	if committed == nil {
		committed = make(chan struct{})
		c.committed = committed
		go func() {
			runtime.Gosched()
			c.mu.Lock()
			c.committed = nil
			c.mu.Unlock()
			close(committed)
		}()
	}
	c.mu.Unlock()
	<-committed
	return partition.ProduceResponse{}, nil
}

// BenchmarkWaitingSenders measures the cost per record of 128 goroutines that each wait for one
// record, with a context of its own.
func BenchmarkWaitingSenders(b *testing.B) {
	for _, partitions := range []int{1, 24, 100, 1000} {
		b.Run(fmt.Sprint(partitions, "parts"), func(b *testing.B) {
			p, err := New(Config{}, asCluster(&groupCommitCluster{partitions: partitions}))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			var sent atomic.Int64
			var senders sync.WaitGroup
			for range 128 {
				senders.Go(func() {
					rec := &Record{Topic: "t", Key: make([]byte, 8), Value: make([]byte, 1024)}
					for n := sent.Add(1); n <= int64(b.N); n = sent.Add(1) {
						binary.BigEndian.PutUint64(rec.Key, uint64(n))
						rec.Timestamp = Now
						ctx, cancel := context.WithCancel(context.Background())
						_, err := p.SendSync(ctx, rec)
						cancel()
						if err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			senders.Wait()
			if err := p.Close(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}
