package keyhistory

import (
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
)

func TestModelTrackerNeverMissesARecord(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(100), func(t *testing.T, seed uint64) {
		const keys = 8
		rng := rand.New(rand.NewSource(int64(seed)))
		var tracker Tracker
		var end, high log.Offset
		var ends [keys]log.Offset
		var watchers [keys]int
		for range 300 {
			switch key := KeyID(rng.Intn(keys)); rng.Intn(6) {
			case 0:
				tracker.Watch(key)
				watchers[key]++
			case 1:
				if watchers[key] > 0 {
					tracker.Unwatch(key)
					watchers[key]--
				}
			case 2:
				high += log.Offset(rng.Int63n(int64(end-high) + 1))
				tracker.Release(high)
			case 3: // the tracker does not learn the key
				end++
				ends[key] = end
				tracker.Skip(end)
			default:
				end++
				ends[key] = end
				tracker.Add([]KeyID{key}, end)
			}
			for key, want := range ends {
				got := tracker.End(KeyID(key))
				require.True(t, want <= got && got <= end, "violates E6: key %d ends at %d, not at %d", key, want, got)
			}
		}
	})
}

func TestTrackerLetsUncommittedRecordsDelayOnlyTheirKeys(t *testing.T) {
	var tracker Tracker
	tracker.Skip(10)
	tracker.Add([]KeyID{1, 2}, 12)
	tracker.Add([]KeyID{3}, 13)
	tracker.Release(12)
	require.EqualValues(t, 13, tracker.End(3))
	require.EqualValues(t, 12, tracker.End(4))
}

func TestTrackerLimitsItsMemoryWithoutStarvingAWatchedKey(t *testing.T) {
	const watched, records = 0, 3 * maxTrackedRecords
	var tracker Tracker
	tracker.Watch(watched)
	for i := 1; i <= records; i++ {
		tracker.Add([]KeyID{KeyID(i)}, log.Offset(i))
	}
	require.Len(t, tracker.keys, maxTrackedRecords+1)
	require.GreaterOrEqual(t, tracker.End(1), log.Offset(1))
	require.Zero(t, tracker.End(watched))

	tracker.Unwatch(watched)
	tracker.Release(records)
	require.Nil(t, tracker.keys)
	require.Nil(t, tracker.records)
}
