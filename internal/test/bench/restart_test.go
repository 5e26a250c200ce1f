//go:build unix

package bench

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// BenchmarkRestart starts and stops a broker whose directory has many partitions with records in
// each. It reports:
//
//	start-ms       from Open until the broker has responded for each partition
//	stop-ms        a clean stop, with nothing written since the start
//	stop-used-ms   a clean stop, after one record to each partition
//	stats-µs       one call of Client.Stats
//
// For stable results: go test ./internal/test/bench -run - -bench Restart -benchtime 5x
func BenchmarkRestart(b *testing.B) {
	for _, partitions := range []int{500, 5000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			dir := b.TempDir()
			first := mustOpen(b, samsa.Config{Dir: dir, FS: noSyncFS{log.OS()}})
			require.NoError(b, first.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Partitions: partitions}))
			sendToAllPartitions(b, first, partitions)
			require.NoError(b, first.Close())
			var started, stopped, used, statsTimes []time.Duration
			for b.Loop() {
				began := time.Now()
				broker := mustOpen(b, samsa.Config{Dir: dir})
				awaitLeaders(b, broker.Client(), "t")
				started = append(started, time.Since(began))
				began = time.Now()
				require.Equal(b, partitions, broker.Client().Stats().Partitions)
				statsTimes = append(statsTimes, time.Since(began))
				stopped = append(stopped, timeCall(b, broker.Close))

				broker = mustOpen(b, samsa.Config{Dir: dir})
				sendToAllPartitions(b, broker, partitions)
				used = append(used, timeCall(b, broker.Close))
			}
			b.ReportMetric(percentile(started, 50), "start-ms")
			b.ReportMetric(percentile(stopped, 50), "stop-ms")
			b.ReportMetric(percentile(used, 50), "stop-used-ms")
			b.ReportMetric(1000*percentile(statsTimes, 50), "stats-µs")
		})
	}
}

// BenchmarkLeaders shuts down one of three in-memory brokers, and reports the time until the leader
// of every partition responds again.
func BenchmarkLeaders(b *testing.B) {
	for _, partitions := range []int{500, 5000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			var all []time.Duration
			for b.Loop() {
				_, brokers := openThreeBrokers(b.Context(), b)
				awaitReady(b, brokers)
				require.NoError(b, brokers[0].Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "t", Partitions: partitions, Replicas: 3}))
				awaitLeaders(b, brokers[0].Client(), "t")
				began := time.Now()
				require.NoError(b, brokers[2].Shutdown(b.Context()))
				awaitLeaders(b, brokers[0].Client(), "t")
				all = append(all, time.Since(began))
				for _, broker := range brokers {
					require.NoError(b, broker.Close())
				}
			}
			b.ReportMetric(percentile(all, 50), "p50-ms")
		})
	}
}

func mustOpen(b *testing.B, cfg samsa.Config) *samsa.Broker {
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(b.Context(), cfg)
	require.NoError(b, err)
	return broker
}

func sendToAllPartitions(b *testing.B, broker *samsa.Broker, partitions int) {
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(b, err)
	for i := range partitions {
		to := samsa.Record{Topic: "t", Partition: samsa.PartitionID(i), Value: []byte("v")}
		producer.SendAsync(context.WithoutCancel(b.Context()), to, func(_ samsa.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	require.NoError(b, producer.Flush(b.Context()))
	require.NoError(b, producer.Close())
}

func timeCall(b *testing.B, do func() error) time.Duration {
	began := time.Now()
	require.NoError(b, do())
	return time.Since(began)
}

// noSyncFS wraps a file system and turns its syncs into no-ops.
type noSyncFS struct{ log.FS }

type noSyncFile struct{ log.File }

func (noSyncFile) Sync() error { return nil }

func (noSyncFS) SyncDir(string) error                   { return nil }
func (d noSyncFS) Open(name string) (log.File, error)   { return d.wrap(d.FS.Open(name)) }
func (d noSyncFS) Create(name string) (log.File, error) { return d.wrap(d.FS.Create(name)) }

func (d noSyncFS) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return noSyncFile{f}, nil
}
