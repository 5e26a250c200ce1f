package group

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func encodeMessage(m interface{ Layout(c *wire.Codec) }) []byte {
	w := wire.NewWriter(nil)
	m.Layout(w.Codec())
	return w.Bytes()
}

func partitionID(topic byte, p int) partition.ID {
	return partition.ID{Topic: partition.UUID{topic}, Partition: partition.PartitionID(p)}
}

func TestMessagesRoundTrip(t *testing.T) {
	for _, m := range []HeartbeatRequest{
		{Group: "g", Member: "m", Sequence: 1, Topics: []string{}, Owned: []partition.ID{}},
		{Group: "g", Member: "m", Epoch: Leave, Sequence: 9, Version: 4, SessionMs: -1},
		{
			Group: "g", Member: "m", Epoch: 3, Sequence: 9, Version: 4, Owned: []partition.ID{partitionID(1, 2)}, Topics: []string{"a", "b"},
			SessionMs: 5, RebalanceMs: 6, Instance: "i", Assignor: "x", Rack: "r", Client: "c",
			Home: Home{Broker: 1, Directory: partition.UUID{2}, Incarnation: partition.UUID{3}}, Seen: 7, RetentionMs: 8, Diagnostics: "d", Host: "h",
		},
	} {
		got, err := wire.Decode[HeartbeatRequest](encodeMessage(&m))
		require.NoError(t, err)
		require.Equal(t, m, got)
	}
	for _, m := range []HeartbeatResponse{
		{Code: partition.FencedMember},
		{Epoch: 3, IntervalMs: 1, SessionMs: 2, RebalanceMs: 3, Assignment: &Assignment{Version: 7, Partitions: []partition.ID{partitionID(1, 0)}}},
	} {
		got, err := wire.Decode[HeartbeatResponse](encodeMessage(&m))
		require.NoError(t, err)
		require.Equal(t, m, got)
	}
	info := DescribeResponse{Info: Info{
		Group: "g", Status: Settled, Epoch: 3, AssignmentEpoch: 3, Assignor: "x",
		Members: []MemberInfo{{ID: "m", Instance: "i", Away: true, Client: "c", Rack: "r", Diagnostics: "d", Host: "h", Epoch: 3, State: Unrevoked, Topics: []string{"a"},
			Assigned: []partition.ID{partitionID(1, 0)}, Revoking: []partition.ID{partitionID(1, 1)}, Target: []partition.ID{partitionID(1, 2)}}},
		Commits: []offsets.FetchAnswer{{ID: partitionID(1, 0), Found: true, Commit: offsets.Commit{Offset: 4}}},
	}}
	got, err := wire.Decode[DescribeResponse](encodeMessage(&info))
	require.NoError(t, err)
	require.Equal(t, info, got)
	list := ListRequest{Partition: 7}
	gotList, err := wire.Decode[ListRequest](encodeMessage(&list))
	require.NoError(t, err)
	require.Equal(t, list, gotList)
	names := ListResponse{Groups: []string{"a", "b"}}
	gotNames, err := wire.Decode[ListResponse](encodeMessage(&names))
	require.NoError(t, err)
	require.Equal(t, names, gotNames)
}

func sampleRecordsOfEveryKind() []Record {
	return []Record{
		EpochRecord{Epoch: 3, Changed: 9}, EpochRecord{Gone: true},
		GroupRecord{Began: 3, RetentionMs: 4}, GroupRecord{Gone: true},
		TopicsRecord{Topics: []Topic{{Name: "a", ID: partition.UUID{1}, Partitions: 3}}}, TopicsRecord{Gone: true},
		MemberRecord{Member: "m", Joined: 4, Topics: []string{"a"}, SessionMs: 1, RebalanceMs: 2, Rack: "r", Client: "c", Home: Home{Broker: 1}},
		MemberRecord{Gone: true, Member: "m"},
		OptionsRecord{Member: "m", Instance: "i", Away: true, Assignor: "x"}, OptionsRecord{Gone: true, Member: "m"},
		TargetEpochRecord{Epoch: 3}, TargetEpochRecord{Gone: true},
		TargetRecord{Member: "m", Partitions: []partition.ID{partitionID(1, 0)}}, TargetRecord{Gone: true, Member: "m"},
		CurrentRecord{Member: "m", Version: 5, Epoch: 3, Previous: 2, State: Unrevoked, Assigned: []AssignedPartition{{partitionID(1, 0), 3}}, Pending: []AssignedPartition{{partitionID(1, 1), 2}}},
		CurrentRecord{Gone: true, Member: "m"},
		CommitRecord{Partition: partitionID(1, 0), Commit: &offsets.Commit{Offset: 4, Epoch: 2, Metadata: "x", Timestamp: 8}},
		CommitRecord{Partition: partitionID(1, 0)},
	}
}

func TestRecordsRoundTrip(t *testing.T) {
	for _, rec := range sampleRecordsOfEveryKind() {
		key, value := EncodeRecord("grp", rec)
		group, got, err := decodeRecord(key, value)
		require.NoError(t, err)
		require.Equal(t, "grp", group)
		require.Equal(t, rec, got)
	}
}

func TestDecodeRecordSkipsUnknownKindsAndRejectsNewerVersions(t *testing.T) {
	_, rec, err := decodeRecord([]byte{0, 99, 1, 2, 3}, []byte{9})
	require.NoError(t, err)
	require.Nil(t, rec)
	_, rec, err = decodeRecord(barrierRecord(0).Key, nil)
	require.NoError(t, err)
	require.Nil(t, rec)
	key, value := EncodeRecord("g", EpochRecord{Epoch: 1})
	_, _, err = decodeRecord(key, append([]byte{0, 2}, value[2:]...))
	require.ErrorIs(t, err, ErrRecord)
	_, _, err = decodeRecord(key, append(value, 0))
	require.ErrorIs(t, err, ErrRecord)
	_, _, err = decodeRecord(key[:3], value)
	require.ErrorIs(t, err, ErrRecord)
}

func FuzzRecord(f *testing.F) {
	for _, rec := range sampleRecordsOfEveryKind() {
		key, value := EncodeRecord("grp", rec)
		f.Add(key, value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		group, rec, err := decodeRecord(key, value)
		if err != nil || rec == nil {
			return
		}
		key, value = EncodeRecord(group, rec)
		_, again, err := decodeRecord(key, value)
		require.NoError(t, err)
		require.True(t, reflect.DeepEqual(rec, again), "%+v, %+v", rec, again)
		newCoordinator(group, Config{}).Load(rec)
	})
}

func FuzzMessages(f *testing.F) {
	f.Add(encodeMessage(&HeartbeatRequest{Group: "g", Member: "m", Owned: []partition.ID{partitionID(1, 2)}, Topics: []string{"a"}}))
	f.Add(encodeMessage(&HeartbeatResponse{Assignment: &Assignment{Partitions: []partition.ID{partitionID(1, 2)}}}))
	f.Add(encodeMessage(&DescribeResponse{Info: Info{Members: []MemberInfo{{ID: "m"}}}}))
	f.Add(encodeMessage(&ListResponse{Groups: []string{"a"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := wire.Decode[HeartbeatRequest](b); err == nil {
			again, err := wire.Decode[HeartbeatRequest](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[HeartbeatResponse](b); err == nil {
			again, err := wire.Decode[HeartbeatResponse](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[DescribeResponse](b); err == nil {
			again, err := wire.Decode[DescribeResponse](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[ListResponse](b); err == nil {
			again, err := wire.Decode[ListResponse](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
	})
}
