package requests

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/keyhistory"
)

// fill sends n records for that many numbered keys, in turn, and lets the indexes catch up.
func (s *store) fill(n, keys int) {
	producer := s.newProducer(samsa.ProducerConfig{BatchBytes: 8 << 10})
	recs := make([]samsa.Record, n)
	for i := range recs {
		recs[i] = samsa.Record{Topic: events, Key: fmt.Append(nil, i%keys), Value: fmt.Appendf(nil, "%0200d", i)}
	}
	_, err := producer.SendAll(s.ctx, recs)
	require.NoError(s, err)
	time.Sleep(time.Second)
}

func (s *store) requireLength(key string, want int) {
	s.Helper()
	values, err := s.history(key, 0)
	require.NoError(s, err)
	require.Len(s, values, want)
	require.True(s, slices.IsSorted(values))
}

// countSegmentReads returns a counter of the reads of the topic's records on a broker.
func (s *store) countSegmentReads(id samsa.BrokerID) *atomic.Int64 {
	var reads atomic.Int64
	s.disks[id].Before(func(op logtest.Op, name string) {
		if op == logtest.Read && strings.Contains(name, events) && strings.HasSuffix(name, ".log") {
			reads.Add(1)
		}
	})
	return &reads
}

func (s *store) restart(id samsa.BrokerID, meanwhile func()) {
	require.NoError(s, s.brokers[id].Close())
	meanwhile()
	s.open(id)
	require.NoError(s, s.brokers[id].Ready(s.ctx))
}

func TestHistoryEqualsTheRecordsOfThePartition(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		rec := samsa.Record{Topic: events, Key: []byte("ann"), Time: time.Now().Add(-time.Hour), Headers: []samsa.Header{{Key: "h"}}}
		_, err := s.newProducer(samsa.ProducerConfig{Compression: samsa.Zstd}).SendIfUnchanged(s.ctx, -1, []samsa.Record{rec, rec})
		require.NoError(s, err)
		require.NoError(s, s.client.TransferLeader(s.ctx, events, 0, s.leader()%3+1))
		s.send("bob", "1")
		s.beginTransaction("ann", "aborted")(false)
		s.beginTransaction("ann", "committed")(true)
		s.send("ann", "")

		topic := s.client.Topic(events)
		for from := range samsa.Offset(8) {
			var want, got []samsa.Record
			for rec, err := range topic.Partition(0).Range(s.ctx, from, -1) {
				require.NoError(s, err)
				if string(rec.Key) == "ann" {
					want = append(want, rec)
				}
			}
			for rec, err := range topic.History(s.ctx, []byte("ann"), from) {
				require.NoError(s, err)
				got = append(got, rec)
			}
			require.Equal(s, want, got)
		}
		beyond, err := s.history("ann", 1000)
		require.NoError(s, err)
		require.Empty(s, beyond)
	})
}

func TestHistoryEndsAlthoughItsKeyGrows(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		const n = 2*keyhistory.MaxRecords + 1
		s.send("ann", make([]string, n)...)
		count := 0
		for _, err := range s.client.Topic(events).History(s.ctx, []byte("ann"), 0) {
			require.NoError(s, err)
			count++
			if count%1000 == 0 {
				s.send("ann", "later")
			}
		}
		require.Equal(s, n, count)
		require.EqualValues(s, 3, s.historyRequests.Load())
	})
}

func TestHistoryWaitsForAnUndecidedRecordBeforeACommittedOne(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		end := s.beginTransaction("ann", "1")
		s.send("ann", "2")
		var values []string
		result := inBackground(func() (err error) {
			values, err = s.history("ann", 0)
			return err
		})
		time.Sleep(20 * time.Second)
		end(true)
		require.NoError(s, <-result)
		require.Equal(s, []string{"1", "2"}, values)
	})
}

func TestHistoryAfterARestartReadsFewBatches(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{SegmentBytes: 1 << 20}, func(s *store) {
		s.fill(100_000, 10_000) // about 2,600 batches
		var reads *atomic.Int64
		s.restart(1, func() { reads = s.countSegmentReads(1) })
		s.requireLength("7", 10)
		require.Less(s, reads.Load(), int64(100))

		reads.Store(0)
		s.historyRequests.Store(0)
		s.requireLength("5000", 10)
		require.LessOrEqual(s, reads.Load(), int64(60)) // a few headers lead to each batch
		require.EqualValues(s, 1, s.historyRequests.Load())
	})
}

func TestNewLeaderHasItsIndexReady(t *testing.T) {
	withStore(t, 3, samsa.TopicConfig{}, func(s *store) {
		s.fill(30_000, 1000)
		next := s.leader()%3 + 1
		names, err := s.disks[next].ReadDir(indexDir)
		require.NoError(s, err)
		require.NotEmpty(s, names)
		require.NoError(s, s.client.TransferLeader(s.ctx, events, 0, next))
		s.requireLength("7", 30)
	})
}

var indexDir = filepath.Join("samsa", events+"-0", "keys")

func (s *store) removeIndex() {
	names, err := s.disks[1].ReadDir(indexDir)
	require.NoError(s, err)
	for _, name := range names {
		require.NoError(s, s.disks[1].Remove(filepath.Join(indexDir, name)))
	}
}

func TestLostIndexIsRebuilt(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		last := s.send("ann", "1")
		s.fill(50_000, 1000)
		s.removeIndex()
		_, err := s.sendAfter(-1, "ann", "2")
		require.ErrorIs(s, err, samsa.ErrConflict)
		s.restart(1, s.removeIndex)
		s.mustSendAfter(last, "ann", "2")
		s.requireLength("7", 50)
	})
}

func TestHistoryNeedsNoDiskSpace(t *testing.T) {
	withStore(t, 1, samsa.TopicConfig{}, func(s *store) {
		s.send("ann", make([]string, 300_000)...) // more than fit into the index's memory
		s.send("bob", "1")
		time.Sleep(time.Second)
		s.restart(1, func() {
			s.removeIndex()
			s.disks[1].Inject(logtest.Fault{Op: logtest.Create, Name: "flush.tmp", Every: 1, Err: syscall.ENOSPC})
		})
		s.requireHistory("bob", "1")
	})
}
