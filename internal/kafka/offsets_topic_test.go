package kafka

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTranslateCommitsKeepsOnlyCommitsAtTheirOffsets(t *testing.T) {
	orders, deleted := partition.UUID{1}, partition.UUID{2}
	commit := func(topic partition.UUID, offset log.Offset) group.Record {
		return group.CommitRecord{Partition: partition.ID{Topic: topic, Partition: 3}, Commit: &offsets.Commit{Offset: offset}}
	}
	state, tombstone := group.EpochRecord{Epoch: 1}, group.CommitRecord{Partition: partition.ID{Topic: orders, Partition: 3}}
	var data []byte
	var end log.Offset
	for _, records := range [][]group.Record{
		{state, state},
		{commit(orders, 70), commit(orders, 71), commit(deleted, 72), commit(orders, 73), state},
		{tombstone},
		{state},
	} {
		var b log.Builder
		for _, rec := range records {
			key, value := group.EncodeRecord("g", rec)
			b.Append(1000, key, value, nil)
		}
		batch := b.Build()
		batch.Place(end, 0)
		data, end = append(data, batch...), batch.Next()
	}

	for from, want := range map[log.Offset][]string{
		0: {"2: g orders/3 70", "3: g orders/3 71", "5: g orders/3 73", "7: g orders/3 deleted"},
		3: {"3: g orders/3 71", "5: g orders/3 73", "7: g orders/3 deleted"},
		8: nil,
	} {
		translated := translateCommits(data, from, func(id partition.UUID) (string, bool) { return "orders", id == orders })
		rest, next := dropEmptyBatches(translated, end, false)
		require.Equal(t, end, next, "the reader advances past the omitted records")
		var got []string
		for len(rest) > 0 {
			var b log.Batch
			var err error
			b, rest, err = log.SplitBatch(rest)
			require.NoError(t, err)
			require.NoError(t, b.Check())
			for rec, err := range b.Records() {
				require.NoError(t, err)
				var key kmsg.OffsetCommitKey
				require.NoError(t, key.ReadFrom(rec.Key))
				text := "deleted"
				if rec.Value != nil {
					var value kmsg.OffsetCommitValue
					require.NoError(t, value.ReadFrom(rec.Value))
					text = fmt.Sprint(value.Offset)
				}
				got = append(got, fmt.Sprintf("%d: %s %s/%d %s", rec.Offset, key.Group, key.Topic, key.Partition, text))
			}
		}
		require.Equal(t, want, got, "from %d", from)
	}

	data[len(data)-1] ^= 1
	translated := translateCommits(data, 0, func(partition.UUID) (string, bool) { return "", false })
	require.True(t, bytes.HasSuffix(translated, data[len(data)-log.BatchOverhead:]), "a corrupt batch reaches the client")
}
