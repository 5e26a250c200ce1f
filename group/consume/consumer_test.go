package consume

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestRecordsArriveInOrderWithoutGapsOrDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for range 10 {
			f.appendRecords(testPartitionID(0), 7)
			f.appendRecords(testPartitionID(1), 3)
		}
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0), testTopicPartition(1)}, FetchBytes: 500}, f)
		next := map[partition.PartitionID]log.Offset{}
		n := 0
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			require.Equal(t, next[rec.Partition], rec.Offset)
			require.Equal(t, fmt.Sprint(rec.Offset), string(rec.Value))
			require.Equal(t, "a", rec.Topic)
			require.EqualValues(t, 1, rec.Epoch)
			next[rec.Partition]++
			if n++; n == 100 {
				f.appendRecords(testPartitionID(1), 1) // the consumer has to wait for this record
			}
			if n == 101 {
				break
			}
		}
		require.ErrorIs(t, c.Commit(t.Context()), partition.Unsupported)
	})
}

func TestConcurrentReadsOfOneConsumerReturnErrInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 10)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, f)
		for range c.Records(t.Context()) {
			_, err := Poll(t.Context(), c, 1, copyRecord)
			require.ErrorIs(t, err, ErrInUse)
			for _, err := range c.Records(t.Context()) {
				require.ErrorIs(t, err, ErrInUse)
			}
			break
		}
		require.Len(t, readRecords(t, t.Context(), c, 10), 10)
	})
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	for name, cfg := range map[string]Config{
		"Partitions":     {},
		"Topics":         {Group: "g"},
		"both set":       {Group: "g", Topics: []string{"a"}, Partitions: []TopicPartition{testTopicPartition(0)}},
		"Topics and":     {Topics: []string{"a"}, Partitions: []TopicPartition{testTopicPartition(0)}},
		"needs Partit":   {Topics: []string{"a"}, Start: At, AllPartitions: true},
		"without Group":  {Topics: []string{"a"}},
		"and no Group":   {Group: "g", Topics: []string{"a"}, AllPartitions: true},
		"needs Topics":   {Partitions: []TopicPartition{testTopicPartition(0)}, AllPartitions: true},
		"Start":          {Partitions: []TopicPartition{testTopicPartition(0)}, Start: 7},
		"CommitInterval": {Partitions: []TopicPartition{testTopicPartition(0)}, CommitInterval: -1},
		"SessionTimeout": {Group: "g", Topics: []string{"a"}, SessionTimeout: 1000 * time.Hour},
		"From":           {Partitions: []TopicPartition{testTopicPartition(0)}, Start: At, From: -1},
		"a b":            {Group: "g", Topics: []string{"a b"}},
		"b/-1":           {Partitions: []TopicPartition{{"b", -1}}},
		"Client has 250": {Group: "g", Topics: []string{"a"}, Client: strings.Repeat("c", 250)},
		"FetchBytes":     {Partitions: []TopicPartition{testTopicPartition(0)}, FetchBytes: -1},
	} {
		_, err := New(cfg, newFakeCluster())
		require.ErrorContains(t, err, name)
		require.NotContains(t, err.Error(), "consume:", "errors do not name internal packages")
	}
	_, err := New(Config{Partitions: []TopicPartition{testTopicPartition(0)}, Start: 7}, newFakeCluster())
	require.ErrorIs(t, err, partition.Unsupported)
}

func TestDuplicatePartitionInConfigIsReadOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 2)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0), testTopicPartition(0)}}, f)
		require.Len(t, readRecords(t, t.Context(), c, 2), 2)
		require.Equal(t, []TopicPartition{testTopicPartition(0)}, c.Assigned())
		f.recreateTopics(1)
		synctest.Wait()
		require.Equal(t, []log.Offset{0}, offsetsOf(readRecords(t, t.Context(), c, 1)))
		require.Equal(t, []TopicPartition{testTopicPartition(0)}, c.Assigned())
	})
}

// Each Poll continues where the previous one stopped, even in the middle of a batch.
func TestPollResumesWherePreviousPollStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		for range 10 {
			f.appendRecords(testPartitionID(0), 7)
			f.appendRecords(testPartitionID(1), 3)
		}
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0), testTopicPartition(1)}}, f)
		var all []Record
		for len(all) < 100 {
			recs, err := Poll(t.Context(), c, 1+len(all)%9, copyRecord)
			require.NoError(t, err)
			require.LessOrEqual(t, len(recs), 1+len(all)%9)
			all = append(all, recs...)
		}
		next := map[TopicPartition]log.Offset{}
		for _, rec := range all {
			at := TopicPartition{rec.Topic, rec.Partition}
			require.Equal(t, next[at], rec.Offset)
			require.Equal(t, fmt.Sprint(rec.Offset), string(rec.Value))
			next[at]++
		}
	})
}

func copyRecord(r *Record) Record { return *r }
