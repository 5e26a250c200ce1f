package group

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

var goldenTopic = partition.UUID{0xa1, 15: 0xa2}

func goldenPartitionID(n int) partition.ID {
	return partition.ID{Topic: goldenTopic, Partition: partition.PartitionID(n)}
}

const goldenTopicHex = "a10000000000000000000000000000a2"

// goldenRecords pins the encoding of every record kind, for group g. Existing data directories
// contain these bytes. If TestRecordEncodingMatchesGoldenBytes fails, introduce a new value version
// and add an entry for it; never edit an entry. All fields of a record have distinct values, so
// that a codec that swaps two fields fails.
var goldenRecords = []struct {
	rec        Record
	key, value string
	old        bool // written by an earlier release; only decoded
}{{
	rec: EpochRecord{Epoch: 3, Changed: 9},
	key: "0003 0001 67", value: "0001 00000003 0000000000000009",
}, {
	rec: GroupRecord{Began: 24, RetentionMs: 25},
	key: "0009 0001 67", value: "0001 0000000000000018 0000000000000019",
}, {
	rec: TopicsRecord{Topics: []Topic{{Name: "a", ID: goldenTopic, Partitions: 5}}},
	key: "0004 0001 67", value: "0001 01 01 61" + goldenTopicHex + "00000005",
}, {
	old: true,
	rec: MemberRecord{Member: "m", Joined: 4, Topics: []string{"a", "b"}, SessionMs: 5, RebalanceMs: 6, Rack: "r", Client: "c"},
	key: "0005 0001 67 0001 6d", value: "0001 0000000000000004 02 01 61 01 62 00000005 00000006 01 72 01 63",
}, {
	rec: MemberRecord{
		Member: "m", Joined: 4, Topics: []string{"a", "b"}, SessionMs: 5, RebalanceMs: 6, Rack: "r", Client: "c",
		Home: Home{Broker: 21, Directory: partition.UUID{22}, Incarnation: partition.UUID{23}},
	},
	key: "0005 0001 67 0001 6d",
	value: "0002 0000000000000004 02 01 61 01 62 00000005 00000006 01 72 01 63" +
		"00000015 16000000000000000000000000000000 17000000000000000000000000000000",
}, {
	rec: OptionsRecord{Member: "m", Instance: "i", Away: true, Assignor: "x"},
	key: "000a 0001 67 0001 6d", value: "0001 01 69 01 01 78",
}, {
	rec: TargetEpochRecord{Epoch: 7},
	key: "0006 0001 67", value: "0001 00000007",
}, {
	rec: TargetRecord{Member: "m", Partitions: []partition.ID{goldenPartitionID(8)}},
	key: "0007 0001 67 0001 6d", value: "0001 01" + goldenTopicHex + "00000008",
}, {
	rec: CurrentRecord{
		Member: "m", Version: 10, Epoch: 12, Previous: 11, State: Unrevoked,
		Assigned: []AssignedPartition{{goldenPartitionID(13), 14}}, Pending: []AssignedPartition{{goldenPartitionID(15), 16}},
	},
	key: "0008 0001 67 0001 6d",
	value: "0001 000000000000000a 0000000c 0000000b 01" +
		"01" + goldenTopicHex + "0000000d 0000000e" + "01" + goldenTopicHex + "0000000f 00000010",
}, {
	rec:   CommitRecord{Partition: goldenPartitionID(17), Commit: &offsets.Commit{Offset: 18, Epoch: 19, Metadata: "x", Timestamp: 20}},
	key:   "0001 0001 67 0020" + hex.EncodeToString([]byte(goldenTopicHex)) + "00000011",
	value: "0003 0000000000000012 00000013 0001 78 0000000000000014",
}}

func unhex(t *testing.T, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	require.NoError(t, err)
	return b
}

func TestRecordEncodingMatchesGoldenBytes(t *testing.T) {
	pinned := map[reflect.Type]bool{}
	for _, g := range goldenRecords {
		key, value := unhex(t, g.key), unhex(t, g.value)
		group, rec, err := decodeRecord(key, value)
		require.NoError(t, err, "%T", g.rec)
		require.Equal(t, "g", group)
		require.Equal(t, g.rec, rec)
		if g.old {
			continue
		}
		pinned[reflect.TypeOf(g.rec)] = true
		gotKey, gotValue := EncodeRecord("g", g.rec)
		require.Equal(t, hex.EncodeToString(key), hex.EncodeToString(gotKey), "key of %T", g.rec)
		require.Equal(t, hex.EncodeToString(value), hex.EncodeToString(gotValue), "value of %T", g.rec)
	}
	for _, rec := range sampleRecordsOfEveryKind() {
		require.True(t, pinned[reflect.TypeOf(rec)], "the bytes of %T are not pinned", rec)
	}
	require.Equal(t, "7ffe0000", hex.EncodeToString(barrierRecord(0).Key))
}
