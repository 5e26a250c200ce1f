package retention

import (
	"encoding/hex"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// The test tracks the true storage time of each record in a real log. The log is appended to,
// rolled and truncated at random, while the entries are updated, pruned and reloaded from stale
// files.
func TestTrackedStorageTimeIsNeverBeforeRecordWasStored(t *testing.T) {
	var builder log.Builder
	builder.Append(0, nil, nil, nil)
	batch := builder.Build()
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l, _, err := log.Open(log.NewMemFS(), "d", log.Config{ZerosAhead: -1})
		require.NoError(t, err)
		var a RecordStorageTimes
		var truth []int64
		file, epoch := a.Encode(), log.Epoch(0)
		entry := func(end int, at int64) StorageTime {
			e, _ := l.EpochAt(log.Offset(end - 1))
			return StorageTime{EndOffset: log.Offset(end), Epoch: e, StoredByUnixMilli: at}
		}
		for now := int64(1); now < 200; now++ {
			switch op := rng.IntN(12); {
			case op < 5 || len(truth) == 0:
				_, err = l.Append(epoch, batch)
				truth = append(truth, now)
			case op < 7:
				a.Append(entry(len(truth), now))
				requirePruneKeepsSegmentEdges(t, &a, l.Segments())
			case op == 7:
				end := 1 + rng.IntN(len(truth))
				a.AdoptFromLeader(entry(end, truth[end-1]))
				require.Equal(t, truth[end-1], a.StorageTimeAt(log.Offset(end-1)), "seed %d", seed)
			case op == 8:
				err = l.Roll()
			case op == 9:
				truth, epoch = truth[:max(len(truth)-rng.IntN(5), 0)], epoch+1
				err = l.Truncate(log.Offset(len(truth)))
			case op == 10:
				file = a.Encode()
			default:
				a, err = DecodeStorageTimes(file)
			}
			require.NoError(t, err, "seed %d", seed)
			a.DropTruncated(l.EndOf)
			for off := range a.EndOffset() {
				if a.StorageTimeAt(off) < truth[off] {
					t.Fatalf("seed %d: offset %d was stored at %d, but its entry is %d", seed, off, truth[off], a.StorageTimeAt(off))
				}
			}
		}
		require.NoError(t, l.Close())
	}
}

func requirePruneKeepsSegmentEdges(t *testing.T, a *RecordStorageTimes, segments []log.SegmentInfo) {
	edges := func() (times []int64) {
		for _, s := range segments {
			times = append(times, a.StorageTimeAt(s.Base-1), a.StorageTimeAt(s.Base))
		}
		return times
	}
	before := edges()
	a.PruneToSegmentEdges(segments)
	require.Equal(t, before, edges())
	require.LessOrEqual(t, len(a.entries), 2*len(segments))
}

func TestClockJumpingBackDoesNotAgeEarlierRecords(t *testing.T) {
	var a RecordStorageTimes
	a.Append(StorageTime{EndOffset: 1, StoredByUnixMilli: 5000})
	a.Append(StorageTime{EndOffset: 2, StoredByUnixMilli: 1})
	require.Zero(t, a.EndOfRecordsOlderThan(time.UnixMilli(5999), time.Second))
	require.EqualValues(t, 2, a.EndOfRecordsOlderThan(time.UnixMilli(6000), time.Second))
}

// threeEntries covers ten records in each of the epochs 1 to 3, which were stored 100 ms apart.
func threeEntries() RecordStorageTimes {
	return RecordStorageTimes{entries: []StorageTime{{10, 1, 100}, {20, 2, 200}, {30, 3, 300}}}
}

func TestRecordHasTheAgeOfTheFirstStorageTimeAboveIt(t *testing.T) {
	a := threeEntries()
	a.Append(StorageTime{30, 3, 400})
	require.Equal(t, threeEntries(), a, "covered records need no further entry")
	for off, want := range map[log.Offset]int64{0: 100, 9: 100, 10: 200, 29: 300, 30: 0} {
		require.Equal(t, want, a.StorageTimeAt(off), "offset %d", off)
	}
	for now, end := range map[int64]log.Offset{1099: 0, 1100: 10, 1299: 20, 1300: 30, 9999: 30} {
		require.Equal(t, end, a.EndOfRecordsOlderThan(time.UnixMilli(now), time.Second), "at %d", now)
		for off := range log.Offset(32) {
			require.Equal(t, off < end, a.IsAtLeastAsOldAs(off, time.UnixMilli(now), time.Second), "offset %d at %d", off, now)
		}
	}
}

func TestRecordsAgedDuringAGapEndWithASegment(t *testing.T) {
	a := threeEntries()
	gap := Gap{From: steady(time.UnixMilli(1100)), To: steady(time.UnixMilli(1200))}
	for base, want := range map[log.Offset]log.Offset{19: 30, 20: 20, 21: 21} {
		from, to := a.AgedDuring(gap, time.Second, []log.SegmentInfo{{Base: 0}, {Base: base}})
		require.EqualValues(t, 10, from)
		require.Equal(t, want, to, "last segment at %d", base)
	}
}

func TestLatestAndNextAgingAcceptTimesOutOfOrder(t *testing.T) {
	a := RecordStorageTimes{entries: []StorageTime{{10, 1, 200}, {20, 1, 300}, {30, 1, 100}}}
	require.Equal(t, time.UnixMilli(300), a.Latest())
	for now, want := range map[int64]int64{1099: 1100, 1100: 1200, 1200: 1300} {
		require.Equal(t, time.UnixMilli(want), a.NextAging(time.UnixMilli(now), time.Second), "at %d", now)
	}
	require.Zero(t, a.NextAging(time.UnixMilli(1300), time.Second))
	require.Zero(t, a.NextAging(time.UnixMilli(0), Never))
}

func TestRedateRaisesOnlyTheStorageTimesInItsRange(t *testing.T) {
	a := threeEntries()
	require.False(t, a.Redate(time.UnixMilli(0), time.UnixMilli(100)))
	require.Equal(t, threeEntries(), a)

	a.PreUpgradeRecords = a.entries[1]
	require.True(t, a.Redate(time.UnixMilli(200), time.UnixMilli(250)))
	require.Equal(t, []StorageTime{{10, 1, 100}, {20, 2, 250}, {30, 3, 300}}, a.entries)
	require.Equal(t, a.entries[1], a.PreUpgradeRecords)
}

func TestAdoptFromLeaderKeepsOnlyTheTightestStorageTimes(t *testing.T) {
	for _, c := range []struct {
		adopted StorageTime
		want    []StorageTime
	}{
		{StorageTime{5, 1, 50}, []StorageTime{{5, 1, 50}, {10, 1, 100}, {20, 2, 200}, {30, 3, 300}}},
		{StorageTime{20, 2, 150}, []StorageTime{{10, 1, 100}, {20, 2, 150}, {30, 3, 300}}},
		{StorageTime{20, 2, 250}, threeEntries().entries},
		{StorageTime{40, 3, 200}, []StorageTime{{10, 1, 100}, {40, 3, 200}}},
		{StorageTime{40, 3, 50}, []StorageTime{{40, 3, 50}}},
	} {
		a := threeEntries()
		a.AdoptFromLeader(c.adopted)
		require.Equal(t, c.want, a.entries, "%v", c.adopted)
	}
}

func TestDropTruncatedKeepsTheAgeOfRemainingRecords(t *testing.T) {
	for _, c := range []struct {
		name          string
		epochEnds     map[log.Epoch]log.Offset
		want          []StorageTime
		preUpgradeEnd log.Offset
	}{
		{"unchanged", map[log.Epoch]log.Offset{1: 10, 2: 20, 3: 30}, threeEntries().entries, 20},
		{"grown", map[log.Epoch]log.Offset{1: 10, 2: 20, 3: 35}, threeEntries().entries, 20},
		{"truncated within an entry", map[log.Epoch]log.Offset{1: 10, 2: 15}, []StorageTime{{10, 1, 100}, {15, 2, 200}}, 15},
		{"replaced by records of an older epoch", map[log.Epoch]log.Offset{1: 40}, []StorageTime{{10, 1, 100}}, 10},
		{"replaced entirely", map[log.Epoch]log.Offset{4: 40}, []StorageTime{}, 0},
	} {
		a := threeEntries()
		a.PreUpgradeRecords = a.entries[1]
		a.DropTruncated(func(epoch log.Epoch) (log.Epoch, log.Offset, bool) {
			for ; epoch >= 0; epoch-- {
				if end, ok := c.epochEnds[epoch]; ok {
					return epoch, end, true
				}
			}
			return log.NoEpoch, 0, false
		})
		require.Equal(t, c.want, a.entries, c.name)
		require.Equal(t, c.preUpgradeEnd, a.PreUpgradeRecords.EndOffset, c.name)
	}
}

func TestPruneKeepsStorageTimesAtSegmentEdgesAndTheNewest(t *testing.T) {
	b := threeEntries().entries
	for base, want := range map[log.Offset][]StorageTime{9: {b[0], b[2]}, 10: b, 11: b[1:], 21: b[2:]} {
		a := threeEntries()
		a.PruneToSegmentEdges([]log.SegmentInfo{{Base: base}})
		require.Equal(t, want, a.entries, "segment at %d", base)
	}
}

func TestDecodeStorageTimesAcceptsOnlyCompleteAndOrderedEntries(t *testing.T) {
	a := threeEntries()
	a.PreUpgradeRecords = a.entries[0]
	payload := a.Encode()
	decoded, err := DecodeStorageTimes(payload)
	require.NoError(t, err)
	require.Equal(t, a, decoded)

	a.entries[2].EndOffset = a.entries[1].EndOffset
	for name, bad := range map[string][]byte{"truncated": payload[:len(payload)-1], "repeated offset": a.Encode()} {
		decoded, err = DecodeStorageTimes(bad)
		require.Error(t, err, name)
		require.Zero(t, decoded, name)
	}
}

func TestRecordStorageTimesFileKeepsItsFormat(t *testing.T) {
	a := RecordStorageTimes{PreUpgradeRecords: StorageTime{1, 2, 3}, entries: []StorageTime{{4, 5, 6}}}
	require.Equal(t, "0000000000000001"+"00000002"+"0000000000000003"+"01"+"0000000000000004"+"00000005"+"0000000000000006",
		hex.EncodeToString(a.Encode()))
}

func FuzzDecode(f *testing.F) {
	f.Add((&RecordStorageTimes{entries: []StorageTime{{1, 2, 3}, {4, 5, 6}}}).Encode())
	f.Fuzz(func(t *testing.T, payload []byte) {
		if a, err := DecodeStorageTimes(payload); err == nil {
			again, err := DecodeStorageTimes(a.Encode())
			require.NoError(t, err)
			require.Equal(t, a, again)
		}
	})
}
