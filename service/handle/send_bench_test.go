//go:build unix

package handle_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// BenchmarkOutput measures handlers that copy a backlog of b.N records of 100 bytes to another topic,
// until all output is stored. "producer" waits for each record, as a handler must if it is to lose none.
// "producer-batch" does so once for each batch.
//
//	go test ./service/handle -run - -bench Output -benchtime 200000x -count 3
func BenchmarkOutput(b *testing.B) {
	for _, bc := range []struct {
		name    string
		batches bool
		send    func(context.Context, *samsa.Producer, []samsa.Record) error
	}{
		{"send", false, sendInTransaction},
		{"producer", false, func(ctx context.Context, p *samsa.Producer, recs []samsa.Record) error {
			_, err := p.Send(ctx, recs[0])
			return err
		}},
		{"send-batch", true, sendInTransaction},
		{"producer-batch", true, func(ctx context.Context, p *samsa.Producer, recs []samsa.Record) error {
			_, err := p.SendAll(ctx, recs)
			return err
		}},
	} {
		b.Run(bc.name, func(b *testing.B) {
			client, producer := openOnDisk(b, 6)
			require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "invoices", Partitions: 6}))
			value := make([]byte, 100)
			for n := range b.N {
				producer.SendAsync(b.Context(), samsa.Record{Topic: "orders", Key: strconv.AppendInt(nil, int64(n), 10), Value: value}, nil)
			}
			require.NoError(b, producer.Flush(b.Context()))

			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			var handled atomic.Int64
			handler := func(ctx context.Context, recs []samsa.Record) error {
				for i := range recs {
					recs[i].Topic = "invoices"
				}
				err := bc.send(ctx, producer, recs)
				if err != nil || handled.Add(int64(len(recs))) == int64(b.N) {
					cancel()
				}
				return err
			}
			b.ReportAllocs()
			b.ResetTimer()
			cpuBefore := cpuTime(b)
			var err error
			if bc.batches {
				err = handle.RunBatch(ctx, client, mailGroupConfig("orders"), handler)
			} else {
				err = handle.Run(ctx, client, mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error { return handler(ctx, []samsa.Record{rec}) })
			}
			b.StopTimer()
			require.NoError(b, errors.Join(err, producer.Close()))
			require.EqualValues(b, b.N, handled.Load())
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
			b.ReportMetric(float64(cpuTime(b)-cpuBefore)/float64(b.N), "cpu-ns/op")
		})
	}
}

func sendInTransaction(ctx context.Context, _ *samsa.Producer, recs []samsa.Record) error {
	return handle.Send(ctx, recs...)
}
