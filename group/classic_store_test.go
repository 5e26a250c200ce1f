package group

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/partition"
)

// The golden file has one line per record, with the key and value that 0.3.0 writes. Never edit it:
// a change of format needs a new value version.
func TestClassicRecordsMatchGoldenFile(t *testing.T) {
	records := []Record{
		classicGroupRecord{&classic.Header{State: classic.Stable, Generation: 4, ProtocolType: "consumer", Protocol: "range", Leader: "m"}},
		classicMemberRecord{"m", &classic.Member{
			ID: "m", Instance: "i",
			Client: "c", Host: "h", SessionMs: 5, RebalanceMs: 6,
			Protocols: []classic.Protocol{{Name: "range", Metadata: []byte{7}}},
			Subscription: classic.Subscription{
				Version: 2, Topics: []string{"a", "b"}, Owned: []partition.ID{goldenPartitionID(8)}, Rack: "r", Translatable: true, Assignor: "x",
			},
			Assignment: classic.Assignment{Data: []byte{9}, Topics: []classic.TopicPartitions{{Topic: "a", Partitions: []int32{10, 11}}}},
		}},
		classicGroupRecord{},
		classicMemberRecord{id: "m"},
	}
	var encoded strings.Builder
	for _, rec := range records {
		key, value := EncodeRecord("g", rec)
		fmt.Fprintf(&encoded, "%x:%x\n", key, value)
		group, decoded, err := decodeRecord(key, value)
		require.NoError(t, err)
		require.Equal(t, "g", group)
		require.Equal(t, rec, decoded)
	}
	golden, err := os.ReadFile("testdata/golden/classic-records-1.txt")
	require.NoError(t, err)
	require.Equal(t, string(golden), encoded.String())
}
