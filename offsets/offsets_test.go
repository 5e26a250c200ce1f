package offsets

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func partitionID(topic byte, p int) partition.ID {
	return partition.ID{Topic: partition.UUID{topic}, Partition: partition.PartitionID(p)}
}

// Existing logs on users' disks contain these bytes. If this test fails, introduce a new version
// number instead of editing them.
func TestCommitRecordEncodingMatchesGoldenBytes(t *testing.T) {
	key := Key{Group: "pay", Partition: partition.ID{
		Topic: partition.UUID{0xab, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 0xff}, Partition: 5,
	}}
	commit := Commit{Offset: 1000, Epoch: 7, Metadata: "m", Timestamp: 1_700_000_000_000}
	require.Equal(t, "0001"+"0003"+hex.EncodeToString([]byte("pay"))+
		"0020"+hex.EncodeToString([]byte("ab0102030405060708090a0b0c0d0eff"))+"00000005",
		hex.EncodeToString(EncodeKey(key)))
	require.Equal(t, "0003"+"00000000000003e8"+"00000007"+"0001"+"6d"+"0000018bcfe56800",
		hex.EncodeToString(EncodeCommit(commit)))

	decoded, err := DecodeKey(EncodeKey(key))
	require.NoError(t, err)
	require.Equal(t, key, decoded)
	value, err := DecodeCommit(EncodeCommit(commit))
	require.NoError(t, err)
	require.Equal(t, commit, value)
}

func TestDecodeRejectsMalformedRecords(t *testing.T) {
	key, value := EncodeKey(Key{Group: "g"}), EncodeCommit(Commit{Metadata: "m"})
	for n := range key {
		_, err := DecodeKey(key[:n])
		require.ErrorIs(t, err, ErrRecord, "key truncated to %d bytes", n)
	}
	for n := range value {
		_, err := DecodeCommit(value[:n])
		require.ErrorIs(t, err, ErrRecord, "value truncated to %d bytes", n)
	}
	_, err := DecodeKey(append(key, 0))
	require.ErrorIs(t, err, ErrRecord, "trailing byte")
	_, err = DecodeCommit(append([]byte{0, 9}, value[2:]...))
	require.ErrorIs(t, err, ErrRecord, "another version")
}

func TestCommitTableKeepsLatestCommitPerKey(t *testing.T) {
	var table Table
	a, b := Key{"g", partitionID(1, 0)}, Key{"g", partitionID(2, 0)}
	table.Apply(b, &Commit{Offset: 9})
	table.Apply(a, &Commit{Offset: 1})
	table.Apply(a, &Commit{Offset: 2})
	table.Apply(Key{"h", partitionID(1, 0)}, &Commit{Offset: 5})

	c, ok := table.Get(a)
	require.True(t, ok)
	require.Equal(t, log.Offset(2), c.Offset)
	require.Equal(t, []FetchAnswer{
		{ID: partitionID(1, 0), Found: true, Commit: Commit{Offset: 2}},
		{ID: partitionID(2, 0), Found: true, Commit: Commit{Offset: 9}},
	}, table.Lookup("g", nil), "all commits of one group, sorted")
	require.Equal(t, []FetchAnswer{{ID: partitionID(3, 0)}, {ID: partitionID(1, 0), Found: true, Commit: Commit{Offset: 2}}},
		table.Lookup("g", []partition.ID{partitionID(3, 0), partitionID(1, 0)}), "in request order")
	require.Empty(t, table.Lookup("g", []partition.ID{}), "no partitions requested")

	table.Apply(a, nil)
	_, ok = table.Get(a)
	require.False(t, ok, "a tombstone deletes the commit")
	require.Equal(t, 2, table.Len())
}

func TestCommitTableListsExpiredCommits(t *testing.T) {
	start := time.UnixMilli(1_000_000)
	var table Table
	old, young := Key{"g", partitionID(1, 0)}, Key{"g", partitionID(1, 1)}
	table.Apply(old, &Commit{Timestamp: start.UnixMilli()})
	table.Apply(young, &Commit{Timestamp: start.Add(time.Hour).UnixMilli()})

	after := func(d time.Duration) func(Key, Commit) time.Time {
		return func(_ Key, c Commit) time.Time { return time.UnixMilli(c.Timestamp).Add(d) }
	}
	due, next := table.Expired(start.Add(2*time.Hour-1), after(2*time.Hour))
	require.Empty(t, due, "just before the expiry")
	require.Equal(t, start.Add(2*time.Hour).UTC(), next.UTC())

	due, next = table.Expired(start.Add(2*time.Hour), after(2*time.Hour))
	require.Equal(t, []Key{old}, due)
	require.Equal(t, start.Add(3*time.Hour).UTC(), next.UTC())

	due, next = table.Expired(start.Add(1000*time.Hour), func(Key, Commit) time.Time { return time.Time{} })
	require.Empty(t, due, "never")
	require.Zero(t, next)
}

func TestCommitTableListsTopicsWithCommits(t *testing.T) {
	var table Table
	topics := func() []partition.UUID {
		return slices.SortedFunc(table.Topics(), func(a, b partition.UUID) int { return int(a[0]) - int(b[0]) })
	}
	table.Apply(Key{"g", partitionID(1, 0)}, nil)
	require.Empty(t, topics())
	for _, k := range []partition.ID{partitionID(1, 0), partitionID(1, 1), partitionID(2, 0), partitionID(1, 1)} {
		table.Apply(Key{"g", k}, &Commit{})
	}
	table.Apply(Key{"g", partitionID(1, 0)}, nil)
	table.Apply(Key{"g", partitionID(2, 0)}, nil)
	table.Apply(Key{"g", partitionID(2, 0)}, nil)
	require.Equal(t, []partition.UUID{{1}}, topics())
}

func encodeMessage(m interface{ Layout(c *wire.Codec) }) []byte {
	w := wire.NewWriter(nil)
	m.Layout(w.Codec())
	return w.Bytes()
}

func TestMessagesRoundTrip(t *testing.T) {
	commit := CommitRequest{Group: "g", Member: "m", MemberEpoch: 3, Sequence: 8, Partitions: []PartitionCommit{
		{ID: partitionID(1, 2), Offset: 10, Epoch: 4, Metadata: "x"}, {ID: partitionID(9, 0), Offset: 0, Epoch: log.NoEpoch},
	}}
	gotCommit, err := wire.Decode[CommitRequest](encodeMessage(&commit))
	require.NoError(t, err)
	require.Equal(t, commit, gotCommit)

	for _, parts := range [][]partition.ID{nil, {}, {partitionID(1, 0), partitionID(1, 1)}} {
		fetch := FetchRequest{Group: "g", MemberEpoch: NoMember, Partitions: parts}
		got, err := wire.Decode[FetchRequest](encodeMessage(&fetch))
		require.NoError(t, err)
		require.Equal(t, fetch, got)
	}
	resp := FetchResponse{Partitions: []FetchAnswer{
		{ID: partitionID(1, 0), Found: true, Commit: Commit{1, 2, "m", 3}}, {ID: partitionID(1, 1)},
	}}
	gotResp, err := wire.Decode[FetchResponse](encodeMessage(&resp))
	require.NoError(t, err)
	require.Equal(t, resp, gotResp)
}

func FuzzRecord(f *testing.F) {
	f.Add(EncodeKey(Key{"g", partitionID(1, 2)}), EncodeCommit(Commit{1, 2, "m", 3}))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if k, err := DecodeKey(key); err == nil {
			again, err := DecodeKey(EncodeKey(k))
			require.NoError(t, err)
			require.Equal(t, k, again)
		}
		if c, err := DecodeCommit(value); err == nil {
			require.Equal(t, value, EncodeCommit(c))
		}
	})
}

func FuzzMessages(f *testing.F) {
	f.Add(encodeMessage(&CommitRequest{Group: "g", Partitions: []PartitionCommit{{ID: partitionID(1, 2), Offset: 10}}}))
	f.Add(encodeMessage(&RestoreRequest{Mark: "m", Group: "g"}))
	f.Add(encodeMessage(&CommitResponse{Partitions: []partition.Code{1, 2}}))
	f.Add(encodeMessage(&FetchRequest{Group: "g", Partitions: []partition.ID{partitionID(1, 1)}}))
	f.Add(encodeMessage(&FetchResponse{Partitions: []FetchAnswer{{ID: partitionID(1, 1), Found: true}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := wire.Decode[CommitRequest](b); err == nil {
			again, err := wire.Decode[CommitRequest](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[RestoreRequest](b); err == nil {
			again, err := wire.Decode[RestoreRequest](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[CommitResponse](b); err == nil {
			again, err := wire.Decode[CommitResponse](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[FetchRequest](b); err == nil {
			again, err := wire.Decode[FetchRequest](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
		if m, err := wire.Decode[FetchResponse](b); err == nil {
			again, err := wire.Decode[FetchResponse](encodeMessage(&m))
			require.NoError(t, err)
			require.True(t, reflect.DeepEqual(m, again))
		}
	})
}
