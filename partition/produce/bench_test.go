package produce

import (
	"context"
	"fmt"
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
			p, err := New(Config{}, &discardCluster{})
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

func BenchmarkSendSync(b *testing.B) {
	p, err := New(Config{}, &discardCluster{})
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
