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
// rolled and truncated at random, while the bounds are updated, pruned and reloaded from stale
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
		mark := func(end int, at int64) StorageTimeBound {
			e, _ := l.EpochAt(log.Offset(end - 1))
			return StorageTimeBound{EndOffset: log.Offset(end), Epoch: e, StoredByUnixMilli: at}
		}
		for now := int64(1); now < 200; now++ {
			switch op := rng.IntN(12); {
			case op < 5 || len(truth) == 0:
				_, err = l.Append(epoch, batch)
				truth = append(truth, now)
			case op < 7:
				a.Append(mark(len(truth), now))
				requirePruneKeepsSegmentEdges(t, &a, l.Segments())
			case op == 7:
				end := 1 + rng.IntN(len(truth))
				a.AdoptFromLeader(mark(end, truth[end-1]))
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
					t.Fatalf("seed %d: offset %d arrived at %d, but its bound is %d", seed, off, truth[off], a.StorageTimeAt(off))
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
	require.LessOrEqual(t, len(a.bounds), 2*len(segments))
}

func TestClockJumpingBackDoesNotAgeEarlierRecords(t *testing.T) {
	var a RecordStorageTimes
	a.Append(StorageTimeBound{EndOffset: 1, StoredByUnixMilli: 5000})
	a.Append(StorageTimeBound{EndOffset: 2, StoredByUnixMilli: 1})
	require.Zero(t, a.EndOfRecordsOlderThan(time.UnixMilli(5999), time.Second))
	require.EqualValues(t, 2, a.EndOfRecordsOlderThan(time.UnixMilli(6000), time.Second))
}

func TestRecordStorageTimesFileKeepsItsFormat(t *testing.T) {
	a := RecordStorageTimes{PreUpgradeRecords: StorageTimeBound{1, 2, 3}, bounds: []StorageTimeBound{{4, 5, 6}}}
	require.Equal(t, "0000000000000001"+"00000002"+"0000000000000003"+"01"+"0000000000000004"+"00000005"+"0000000000000006",
		hex.EncodeToString(a.Encode()))
}

func FuzzDecode(f *testing.F) {
	f.Add((&RecordStorageTimes{bounds: []StorageTimeBound{{1, 2, 3}, {4, 5, 6}}}).Encode())
	f.Fuzz(func(t *testing.T, payload []byte) {
		if a, err := DecodeStorageTimes(payload); err == nil {
			again, err := DecodeStorageTimes(a.Encode())
			require.NoError(t, err)
			require.Equal(t, a, again)
		}
	})
}
