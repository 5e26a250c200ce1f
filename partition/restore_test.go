package partition

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/stretchr/testify/require"
)

func restoreRecord(id byte, name, mark string) RestoreTopic {
	topic := Topic{ID: UUID{id}, Config: TopicConfig{Name: name, Partitions: 1, Replicas: 1, MinISR: 1, KeyHash: XXHash64}, Partitions: []*State{{Replicas: ids(1), ISR: ids(1), Leader: 1}}}
	return RestoreTopic{CreateTopic{Topic: topic, Members: []Member{{1, 1}}}, mark}
}

func TestTableKeepsRestoreMarksAndUsedIDs(t *testing.T) {
	table := newThreeBrokerTable(t)
	altered := restoreRecord(3, "b", "x").Topic.Config
	altered.Retention = -1
	for _, step := range []struct {
		name    string
		record  Record
		applied bool
		want    map[UUID]string
	}{
		{"no mark", restoreRecord(2, "a", ""), false, nil},
		{"ID of an existing topic", restoreRecord(ridesTopicID[0], "a", "x"), false, nil},
		{"name of an existing topic", restoreRecord(2, "Rides", "x"), false, nil},
		{"first topic", restoreRecord(2, "a", "x"), true, map[UUID]string{{2}: "x"}},
		{"second topic", restoreRecord(3, "b", "x"), true, map[UUID]string{{2}: "x", {3}: "x"}},
		{"alter", ChangeTopic{Topic: UUID{3}, Expect: restoreRecord(3, "b", "x").Topic.Config, Config: altered}, true, map[UUID]string{{2}: "x", {3}: "x"}},
		{"another restore", restoreRecord(4, "c", "y"), true, map[UUID]string{{2}: "x", {3}: "x", {4}: "y"}},
		{"finish", FinishRestore{"x"}, true, map[UUID]string{{2}: "", {3}: "", {4}: "y"}},
		{"finish again", FinishRestore{"x"}, false, map[UUID]string{{2}: "", {3}: "", {4}: "y"}},
		{"finish without a mark", FinishRestore{}, false, map[UUID]string{{2}: "", {3}: "", {4}: "y"}},
		{"delete a marked topic", DeleteTopic{UUID{4}}, true, map[UUID]string{{2}: "", {3}: "", {4}: ""}},
		{"restore a used ID", restoreRecord(4, "c", "y"), false, map[UUID]string{{2}: "", {3}: "", {4}: ""}},
		{"create a used ID", restoreRecord(4, "c", "").CreateTopic, false, map[UUID]string{{2}: "", {3}: "", {4}: ""}},
	} {
		require.Equal(t, []bool{step.applied}, table.Apply(table.Offset()+1, []Record{step.record}).Applied, step.name)
		var err error
		table, err = DecodeSnapshot(table.Snapshot())
		require.NoError(t, err)
		require.Equal(t, step.want, table.Image(UUID{}, NoBroker, nil).Restored, step.name)
	}
}

func TestSnapshotOfRestoredTopicsMatchesDocumentedFormat(t *testing.T) {
	table, err := Restore(Image{Offset: 9, Restored: map[UUID]string{{2}: "m", {1}: ""}})
	require.NoError(t, err)
	zeros := strings.Repeat("00", 15)
	require.Equal(t, "01"+"0000000000000009"+"01"+"0c"+"02"+"01"+zeros+"00"+"02"+zeros+"016d", hex.EncodeToString(table.Snapshot()))
}

// codecsWithRestoreFields returns messages with the optional fields that backups and restores use.
func codecsWithRestoreFields() []messageCodec {
	return []messageCodec{
		codecOf(Image{Restored: map[UUID]string{{1}: "", {2}: "m"}, Predecessors: []UUID{{3}, {4}}}, wire.Decode[Image]),
		codecOf(Image{PartitionCounts: map[UUID][]int32{{1}: {6}, {2}: {1, 4}}}, wire.Decode[Image]),
		codecOf(ChangeResponse{Offset: 1, Cluster: UUID{5}}, wire.Decode[ChangeResponse]),
		codecOf(ReadResponse{Partitions: []ReadAnswer{{RemovedKnown: true}, {Code: NotLeader}, {Removed: 7, RemovedKnown: true}}}, wire.Decode[ReadResponse]),
	}
}

func TestRestoreFieldsSurviveEncodeAndDecode(t *testing.T) {
	for _, c := range codecsWithRestoreFields() {
		var w wire.Writer
		c.encode(c.sample, &w)
		got, err := c.decode(w.Bytes())
		require.NoError(t, err)
		require.Equal(t, c.sample, got)
	}
}
