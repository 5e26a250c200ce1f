package produce

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/spread"
	"github.com/samsalog/samsa/partition"
)

func spreadRecord(topic string, n int) Record {
	return Record{Topic: topic, Partition: spread.Partition, Timestamp: 1000, Value: fmt.Append(nil, n)}
}

func sendManyAndFlush(t *testing.T, p *Producer, recs []Record) (runs int) {
	t.Helper()
	errs := make(chan error, len(recs))
	p.SendMany(t.Context(), recs, func(_, _ int, _ RecordMetadata, err error) { errs <- err })
	require.NoError(t, p.Flush(t.Context()))
	close(errs)
	for err := range errs {
		require.NoError(t, err)
		runs++
	}
	return runs
}

func TestSendManySpreadsEachTopicInRotation(t *testing.T) {
	for _, topics := range [][]string{{"a"}, {"a", "b"}} {
		t.Run(fmt.Sprint(topics), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.partitions = 4
				var recs []Record
				for n := range 8 {
					for _, topic := range topics {
						recs = append(recs, spreadRecord(topic, n))
					}
				}
				sendManyAndFlush(t, startProducer(t, Config{First: 5}, f), recs)
				for _, topic := range topics {
					for part, want := range [][]string{{"3", "7"}, {"0", "4"}, {"1", "5"}, {"2", "6"}} {
						require.Equal(t, want, f.partitionValues(topic, partition.PartitionID(part)))
					}
				}
			})
		})
	}
}

func TestSpreadRecordsOfSinglePartitionShareARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 1
		p := startProducer(t, Config{}, f)
		recs := []Record{spreadRecord("t", 0), spreadRecord("t", 1), spreadRecord("t", 2)}
		sendManyAndFlush(t, p, recs[:1]) // looks up the topic
		require.Equal(t, 1, sendManyAndFlush(t, p, recs))
	})
}

func TestConcurrentSendsAreSpreadEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 4
		p := startProducer(t, Config{Linger: time.Second}, f)
		var senders sync.WaitGroup
		for n := range 100 {
			senders.Go(func() { _, _ = p.SendSync(t.Context(), new(spreadRecord("t", n))) })
		}
		senders.Wait()
		for part := range partition.PartitionID(4) {
			require.Len(t, f.partitionValues("t", part), 25)
		}
	})
}

func TestKeyTakesPrecedenceOverSpreading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 4
		rec := spreadRecord("t", 0)
		rec.Key = []byte{}
		sendManyAndFlush(t, startProducer(t, Config{}, f), []Record{rec, rec, rec})
		home, _ := partition.ByKey.Partition(rec.Key, 4)
		require.Len(t, f.partitionValues("t", home), 3)
	})
}

func TestErrorForMissingTopicHidesSpreadPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.topicMissing = true
		_, err := startProducer(t, Config{}, f).SendSync(t.Context(), new(spreadRecord("t", 0)))
		require.ErrorContains(t, err, "send to t/0: ")
	})
}
