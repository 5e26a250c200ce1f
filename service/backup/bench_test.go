package backup_test

import (
	"context"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

// BenchmarkTransfer backs up and restores b.N MiB in records of 1 KiB. It reports the speeds relative to
// a synced copy of the segment files, and the peak growth of the process, which includes the broker.
// A restore reads the archive twice, because it verifies it first. The disk needs space for three times b.N MiB.
//
//	go test ./service/backup -run '^$' -bench Transfer -benchtime 1024x
func BenchmarkTransfer(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the default, which TestMain has changed
	for _, partitions := range []int{1, 12} {
		b.Run("partitions="+strconv.Itoa(partitions), func(b *testing.B) {
			ctx, dir := b.Context(), b.TempDir()
			source, producer := openOrders(b, filepath.Join(dir, "source"), partitions)
			value := randomValue()
			for i := range b.N << 10 {
				producer.SendAsync(ctx, samsa.Record{Topic: "orders", Partition: samsa.PartitionID(i % partitions), Value: value}, nil)
			}
			require.NoError(b, producer.Close())

			copyTime := timeSyncedCopy(b, dir)
			store := backup.Dir(filepath.Join(dir, "archive"))
			backupTime, backupMemory := measure(func() {
				_, err := backup.Once(ctx, source.Client(), store, backup.Config{})
				require.NoError(b, err)
			})
			copyTime = (copyTime + timeSyncedCopy(b, dir)) / 2
			require.NoError(b, source.Close())
			require.NoError(b, os.RemoveAll(filepath.Join(dir, "source")))

			target, err := samsa.Open(ctx, samsa.Config{Dir: filepath.Join(dir, "target")})
			require.NoError(b, err)
			restoreTime, restoreMemory := measure(func() {
				report, err := backup.Recover(ctx, target.Client(), store)
				require.NoError(b, err)
				require.EqualValues(b, b.N<<10, report.Topics[0].Records)
			})
			require.NoError(b, target.Close())

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N)/copyTime.Seconds(), "copy-MiB/s")
			b.ReportMetric(copyTime.Seconds()/backupTime.Seconds(), "backup/copy")
			b.ReportMetric(copyTime.Seconds()/restoreTime.Seconds(), "restore/copy")
			b.ReportMetric(backupMemory, "backup-MiB")
			b.ReportMetric(restoreMemory, "restore-MiB")
		})
	}
}

func openOrders(b *testing.B, dir string, partitions int) (*samsa.Broker, *samsa.Producer) {
	broker, err := samsa.Open(b.Context(), samsa.Config{Dir: dir})
	require.NoError(b, err)
	require.NoError(b, broker.Client().CreateTopic(b.Context(), samsa.TopicConfig{Name: "orders", Partitions: partitions}))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(b, err)
	return broker, producer
}

func randomValue() []byte {
	value := make([]byte, 1<<10)
	rand.Read(value)
	return value
}

// timeSyncedCopy copies the segments as cp does, inside the kernel where it can, and syncs each one.
func timeSyncedCopy(b *testing.B, dir string) time.Duration {
	segments, err := filepath.Glob(filepath.Join(dir, "source", "orders-*", "*.log"))
	require.NoError(b, err)
	to := filepath.Join(dir, "copy")
	require.NoError(b, os.Mkdir(to, 0o700))
	began := time.Now()
	for i, segment := range segments {
		in, err := os.Open(segment)
		require.NoError(b, err)
		out, err := os.Create(filepath.Join(to, strconv.Itoa(i)))
		require.NoError(b, err)
		_, err = io.Copy(out, in)
		require.NoError(b, err)
		require.NoError(b, out.Sync())
		in.Close()
		out.Close()
	}
	elapsed := time.Since(began)
	require.NoError(b, os.RemoveAll(to))
	return elapsed
}

// measure returns the duration of work, and the peak growth in MiB of the memory that Go has mapped.
func measure(work func()) (time.Duration, float64) {
	mapped := func() uint64 {
		s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64() - s[1].Value.Uint64()
	}
	debug.FreeOSMemory()
	before, began, done := mapped(), time.Now(), make(chan struct{})
	peak := before
	var sampler sync.WaitGroup
	sampler.Go(func() {
		for ticks := time.Tick(10 * time.Millisecond); ; peak = max(peak, mapped()) {
			select {
			case <-ticks:
			case <-done:
				return
			}
		}
	})
	work()
	elapsed := time.Since(began)
	close(done)
	sampler.Wait()
	return elapsed, float64(peak-before) / (1 << 20)
}

// BenchmarkSendDuringBackup sends 10,000 records of 1 KiB per second, in alternating phases of b.N records
// without and with a backup to the same disk. Latencies count from the time at which a send was due.
//
//	go test ./service/backup -run '^$' -bench SendDuringBackup -benchtime 215000x
func BenchmarkSendDuringBackup(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	const partitions = 6
	dir := b.TempDir()
	broker, producer := openOrders(b, filepath.Join(dir, "source"), partitions)
	store := backup.Dir(filepath.Join(dir, "archive"))
	var without, with []time.Duration
	for range 2 {
		without = append(without, sendPaced(b, producer, partitions)...)
		_, err := backup.Once(b.Context(), broker.Client(), store, backup.Config{}) // the next phase starts up to date
		require.NoError(b, err)
		ctx, stop := context.WithCancel(b.Context())
		result := make(chan error)
		go func() { result <- backup.Run(ctx, broker.Client(), store, backup.Config{}) }()
		with = append(with, sendPaced(b, producer, partitions)...)
		stop()
		require.NoError(b, <-result)
	}
	require.NoError(b, broker.Close())
	slices.Sort(without)
	slices.Sort(with)
	micros := func(sorted []time.Duration, perMille int) float64 {
		return float64(sorted[len(sorted)*perMille/1000].Microseconds())
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(micros(without, 990), "p99-µs")
	b.ReportMetric(micros(with, 990), "p99-backup-µs")
	b.ReportMetric(micros(with, 990)/micros(without, 990), "p99-ratio")
	b.ReportMetric(micros(without, 999), "p99.9-µs")
	b.ReportMetric(micros(with, 999), "p99.9-backup-µs")
}

func sendPaced(b *testing.B, producer *samsa.Producer, partitions int) []time.Duration {
	const gap = time.Second / 10_000
	latencies, value, began := make([]time.Duration, b.N), randomValue(), time.Now()
	var senders sync.WaitGroup
	for i := range latencies {
		due := began.Add(time.Duration(i) * gap)
		time.Sleep(time.Until(due))
		senders.Go(func() {
			if _, err := producer.Send(b.Context(), samsa.Record{Topic: "orders", Partition: samsa.PartitionID(i % partitions), Value: value}); err != nil {
				b.Error(err)
			}
			latencies[i] = time.Since(due)
		})
	}
	senders.Wait()
	return latencies
}
