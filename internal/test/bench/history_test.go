//go:build linux

package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

var historyRecords = flag.Int("records", 100_000, "the number of records of BenchmarkHistory")

// BenchmarkHistory reads one partition with KeyHistory on a disk. A tenth of its records has the key "long", and each
// other key has 100. They have 100 bytes, in batches of 8 KiB. It reports:
//
//	heap-MB      the growth of the live heap through the writes, and after the whole history of "long" was read
//	restart-MB   read from the disk until the first history has been read after a restart
//	history-KB   read from the disk for a history of 100 records, whose batches have 800 KB
//	history-ms   its duration
//	long-ms      the duration of the history of "long"
//
// go test ./internal/test/bench -run - -bench 'History$' -benchtime 1x -records 10000000
//
// With -benchtime 1x -records 10000000 on two cores, a history of 100 records takes 4 ms, and reads 890 kB for batches of
// 800 kB. A restart reads 2 MB.
func BenchmarkHistory(b *testing.B) {
	for b.Loop() {
		measureHistory(b, *historyRecords)
	}
}

func measureHistory(b *testing.B, records int) {
	s := newStatefulService(b, 1)
	defer s.remove()
	s.start(1, false)
	heap := liveHeapBytes()
	s.writeHistories(records)
	require.Equal(b, records/10, s.lengthOfHistory("long"))
	b.ReportMetric(float64(liveHeapBytes()-heap)/1e6, "heap-MB")

	require.NoError(b, s.stop(1))
	before := s.bytesRead.Load()
	s.start(1, false)
	require.Equal(b, 100, s.lengthOfHistory("1"))
	b.ReportMetric(float64(s.bytesRead.Load()-before)/1e6, "restart-MB")

	before, began := s.bytesRead.Load()-s.cleanupBytesRead.Load(), time.Now()
	require.Equal(b, 100, s.lengthOfHistory("501"))
	b.ReportMetric(time.Since(began).Seconds()*1e3, "history-ms")
	b.ReportMetric(float64(s.bytesRead.Load()-s.cleanupBytesRead.Load()-before)/1e3, "history-KB")

	began = time.Now()
	s.lengthOfHistory("long")
	b.ReportMetric(time.Since(began).Seconds()*1e3, "long-ms")
	require.NoError(b, s.stop(1))
}

func (s *statefulService) writeHistories(records int) {
	ctx, client := s.b.Context(), s.instances[1].app.Client()
	require.NoError(s.b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "events", KeyHistory: true}))
	producer, err := client.NewProducer(samsa.ProducerConfig{BatchBytes: 8 << 10})
	require.NoError(s.b, err)
	value := make([]byte, 100)
	done := func(_ samsa.Record, err error) { assert.NoError(s.b, err) }
	for i := range records {
		key := []byte("long")
		if i%10 != 0 {
			key = fmt.Append(nil, i%(records/100))
		}
		producer.SendAsync(ctx, samsa.Record{Topic: "events", Key: key, Value: value}, done)
	}
	require.NoError(s.b, producer.Close())
}

func (s *statefulService) lengthOfHistory(key string) (n int) {
	for _, err := range s.instances[1].app.Client().Topic("events").History(s.b.Context(), []byte(key), 0) {
		require.NoError(s.b, err)
		n++
	}
	return n
}

// BenchmarkHistoryImport sends 500,000 records of 200 bytes to one partition with KeyHistory on a disk,
// with the default batches and with those of other topics. Each key has 100 records. It reports:
//
//	records/s   of the import
//	history-KB  read from the disks for one history after a restart
//
// go test ./internal/test/bench -run - -bench HistoryImport -benchtime 1x -count 5
//
// On two cores, with records of 200 B, the default batches of 32 KiB import 843,000 records per second into one broker
// and 308,000 into three, and a history of 100 reads 3.3 MB. Batches of 512 KiB give 1,113,000, 383,000 and 52 MB. Those
// are medians of five runs.
func BenchmarkHistoryImport(b *testing.B) {
	for _, brokers := range []int{1, 3} {
		for _, batchBytes := range []int{0, 512 << 10} {
			b.Run(fmt.Sprintf("brokers=%d/BatchBytes=%d", brokers, batchBytes), func(b *testing.B) {
				for b.Loop() {
					measureHistoryImport(b, brokers, batchBytes)
				}
			})
		}
	}
}

func measureHistoryImport(b *testing.B, brokers, batchBytes int) {
	const records = 500_000
	s := newStatefulService(b, brokers)
	defer s.remove()
	start := func(id int) { s.start(id, false) }
	stop := func(id int) { _ = s.stop(id) } // the last brokers cannot hand over their partitions
	s.eachInstance(start)
	ctx, client := b.Context(), s.instances[1].app.Client()
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "events", KeyHistory: true}))
	producer, err := client.NewProducer(samsa.ProducerConfig{BatchBytes: batchBytes})
	require.NoError(b, err)
	value := make([]byte, 200)
	began := time.Now()
	for i := range records {
		producer.SendAsync(ctx, samsa.Record{Topic: "events", Key: fmt.Append(nil, i%(records/100)), Value: value}, nil)
	}
	require.NoError(b, producer.Close())
	b.ReportMetric(records/time.Since(began).Seconds(), "records/s")

	s.eachInstance(stop)
	s.eachInstance(start)
	require.Equal(b, 100, s.lengthOfHistory("1"))
	time.Sleep(2 * time.Second) // the reads of the start cannot be told from those of large batches
	before := s.bytesRead.Load()
	require.Equal(b, 100, s.lengthOfHistory("2501"))
	b.ReportMetric(float64(s.bytesRead.Load()-before)/1e3, "history-KB")
	s.eachInstance(stop)
}
