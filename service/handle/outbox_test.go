package handle

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

func TestCallOutputKeepsOrderAndLimit(t *testing.T) {
	chunk := func(bytes int, topics ...string) *outputChunk {
		c := &outputChunk{bytes: bytes}
		for _, topic := range topics {
			c.records = append(c.records, samsa.Record{Topic: topic})
		}
		return c
	}
	var o callOutput
	require.NoError(t, o.add(chunk(1, "b", "c")))
	require.ErrorIs(t, o.add(chunk(maxOutputBytesPerCall, "rejected")), samsa.ErrTooLarge)
	require.NoError(t, o.add(chunk(maxOutputBytesPerCall-1, "d")))
	all := o.end()
	require.ErrorIs(t, o.add(chunk(0, "late")), samsa.ErrClosed)
	require.Equal(t, maxOutputBytesPerCall, all.bytes)
	require.Equal(t, chunk(0, "a", "b", "c", "d").records, all.appendTo(chunk(0, "a").records))
	require.Nil(t, new(callOutput).end())
}

func TestTransactionTimeoutGrowsOnlyWhileTransactionsNeedIt(t *testing.T) {
	const s = time.Second
	failed := errors.New("failed")
	for name, tt := range map[string]struct {
		timeout, took time.Duration
		err           error
		want          time.Duration
	}{
		"timed out":            {10 * s, 10 * s, failed, 20 * s},
		"timed out at the top": {80 * s, 85 * s, failed, 80 * s},
		"failed early":         {20 * s, s, failed, 20 * s},
		"slow":                 {20 * s, 8 * s, nil, 20 * s},
		"fast again":           {40 * s, s, nil, 10 * s},
	} {
		require.Equal(t, tt.want, nextTransactionTimeout(tt.timeout, tt.took, tt.err), name)
	}
}

func TestAssignPartitionsFollowsEachTopic(t *testing.T) {
	topics := map[string]partition.Topic{
		"xxhash":  {Partitions: make([]*partition.State, 100)},
		"murmur2": {Partitions: make([]*partition.State, 7), Config: samsa.TopicConfig{KeyHash: samsa.Murmur2}},
	}
	find := func(name string) (partition.Topic, bool) { t, ok := topics[name]; return t, ok }
	key := []byte("ann")
	byXXHash, _ := samsa.XXHash64.Partition(key, 100)
	byMurmur2, _ := samsa.Murmur2.Partition(key, 7)
	recs := []samsa.Record{{Topic: "xxhash", Key: key}, {Topic: "murmur2", Key: key}, {Topic: "murmur2"}, {Topic: "xxhash"}}
	forKeyless := func(topic partition.Topic) samsa.PartitionID { return samsa.PartitionID(10 % len(topic.Partitions)) }
	require.NoError(t, assignPartitions(recs, find, forKeyless))
	for i, want := range []samsa.PartitionID{byXXHash, byMurmur2, 3, 10} {
		require.Equal(t, want, recs[i].Partition)
	}
	require.ErrorIs(t, assignPartitions([]samsa.Record{{Topic: "xxhash"}, {Topic: "deleted"}}, find, forKeyless), samsa.ErrUnknownTopic)
}
