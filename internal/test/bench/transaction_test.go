package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// These benchmarks use three brokers on disk, a topic with three partitions, and default settings. Each
// iteration runs one round of each side, and they report medians over the rounds.

// transactionBench creates a topic, and returns a producer, a transactor and n records that cycle
// through the partitions.
func transactionBench(b *testing.B, client *samsa.Client, n, size int) (*samsa.Producer, *samsa.Transactor, []samsa.Record) {
	topic := fmt.Sprint("t", len(unexported.KnownTopics(client)))
	require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: topic, Partitions: 3}))
	cfg := samsa.ProducerConfig{Partitioner: samsa.Manual}
	producer, err := client.NewProducer(cfg)
	require.NoError(b, err)
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Producer: cfg})
	require.NoError(b, err)
	require.NoError(b, transactor.Init(b.Context()))
	recs, value := make([]samsa.Record, n), make([]byte, size)
	for i := range recs {
		recs[i] = samsa.Record{Topic: topic, Partition: samsa.PartitionID(i % 3), Value: value}
	}
	return producer, transactor, recs
}

// secondsEach returns the mean duration of n calls of do.
func secondsEach(b *testing.B, n int, do func(i int) error) float64 {
	began := time.Now()
	for i := range n {
		if err := do(i); err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(began).Seconds() / float64(n)
}

type transactionRound struct{ plain, transaction float64 }

// BenchmarkSmallTransaction reports how many lone Send calls take as long as one transaction with a
// record for each partition.
//
//	go test ./internal/test/bench -run - -bench SmallTransaction -benchtime 12x -count 3
func BenchmarkSmallTransaction(b *testing.B) {
	ctx := b.Context()
	producer, transactor, recs := transactionBench(b, (&benchEnv{B: b}).client(true), 3, 100)
	var rounds []transactionRound
	for b.Loop() {
		rounds = append(rounds, transactionRound{
			plain: secondsEach(b, 300, func(i int) error {
				_, err := producer.Send(ctx, recs[i%len(recs)])
				return err
			}),
			transaction: secondsEach(b, 50, func(int) error {
				return transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(recs...) })
			}),
		})
	}
	b.ReportMetric(medianOf(rounds, func(r transactionRound) float64 { return r.transaction / r.plain }), "sends/txn")
	b.ReportMetric(medianOf(rounds, func(r transactionRound) float64 { return 1 / r.transaction }), "txn/s")
	b.ReportMetric(medianOf(rounds, func(r transactionRound) float64 { return 1 / r.plain }), "sends/s")
}

// BenchmarkLargeTransaction reports the throughput of transactions with 5,000 records of 1 KiB, as a
// share of that of a producer that flushes after as many.
//
//	go test ./internal/test/bench -run - -bench LargeTransaction -benchtime 12x -count 3
func BenchmarkLargeTransaction(b *testing.B) {
	ctx := b.Context()
	producer, transactor, recs := transactionBench(b, (&benchEnv{B: b}).client(true), 5000, 1024)
	var rounds []transactionRound
	for b.Loop() {
		rounds = append(rounds, transactionRound{
			plain: secondsEach(b, 3, func(int) error {
				for _, rec := range recs {
					producer.SendAsync(ctx, rec, nil)
				}
				return producer.Flush(ctx)
			}),
			transaction: secondsEach(b, 3, func(int) error {
				return transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(recs...) })
			}),
		})
	}
	b.ReportMetric(medianOf(rounds, func(r transactionRound) float64 { return r.plain / r.transaction }), "share")
	b.ReportMetric(medianOf(rounds, func(r transactionRound) float64 { return float64(len(recs)) / r.transaction }), "rec/s")
}
