package leftover

import (
	"log/slog"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// The model uses an object, suspends and restarts its broker, and takes its coordinator away. The object
// must not be due before it has been visibly unused for the period, and must be due once the faults end.
func TestModelOfTrackerCountsOnlyRunningTime(t *testing.T) {
	const period = 6 * time.Hour
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			host := newHost(t)
			tr := newTracker(host, groupsFile, period)
			defer func() { tr.ticker.Stop() }()
			var version uint64
			var unused time.Duration
			var due []string
			for step := range 200 {
				c := census{map[string]uint64{"g": version}, coversAll}
				switch n := random.IntN(20); {
				case step > 150 || n > 3:
					time.Sleep(10 * time.Minute)
					unused += 10 * time.Minute
				case n == 0:
					version, unused = version+1, 0
					c.versions["g"] = version
				case n == 1: // a suspension counts until the tick that it delays
					time.Sleep(100 * period)
					unused += maxSaveInterval + maxTickInterval
				case n == 2:
					tr.ticker.Stop()
					time.Sleep(100 * period)
					tr = newTracker(host, groupsFile, period)
				default:
					_, err := tr.update(time.Now(), census{covers: coversNothing})
					require.NoError(t, err)
					time.Sleep(period)
				}
				var err error
				due, err = tr.update(time.Now(), c)
				require.NoError(t, err)
				require.True(t, len(due) == 0 || unused >= period, "seed %d, step %d: due after %v", seed, step, unused)
			}
			require.Equal(t, []string{"g"}, due, "seed %d", seed)
		})
	}
}

func TestLedgerFileMatchesGoldenBytes(t *testing.T) {
	const golden = "\x01\x01g\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x03"
	entries := map[string]entry{"g": {version: 2, unused: 3}}
	require.Equal(t, golden, string(encodeEntries(entries)))
	decoded, err := decodeEntries([]byte(golden))
	require.NoError(t, err)
	require.Equal(t, entries, decoded)
	_, err = decodeEntries([]byte(golden[:10]))
	require.Error(t, err)
}

func newHost(t *testing.T) Host {
	host := Host{FS: log.NewMemFS(), Dir: "data", Logger: slog.New(slog.DiscardHandler)}
	require.NoError(t, host.FS.MkdirAll(host.Dir))
	return host
}

func TestTrackerRequestsACensusOnlyToCountOrToSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, start := newTracker(newHost(t), groupsFile, 10*time.Minute), time.Now()
		defer tr.ticker.Stop()
		nextCensus := func(at time.Duration, versions map[string]uint64) time.Time {
			_, err := tr.update(start.Add(at), census{versions, coversAll})
			require.NoError(t, err)
			return tr.nextCensus
		}
		require.Equal(t, start.Add(70*time.Minute), nextCensus(time.Hour, map[string]uint64{"g": 1}), "the object is due then")
		require.Equal(t, start.Add(2*time.Hour), nextCensus(65*time.Minute, nil), "the ledger is saved then")
		require.Zero(t, nextCensus(2*time.Hour, nil))
	})
}

func TestTrackerTicksTwentyTimesPerPeriodWithinLimits(t *testing.T) {
	for period, want := range map[time.Duration]time.Duration{
		time.Second: time.Second,
		time.Minute: 3 * time.Second,
		time.Hour:   maxTickInterval,
	} {
		require.Equal(t, want, newTracker(newHost(t), groupsFile, period).interval, "a period of %v", period)
	}
}

func TestTrackerKeepsTheCountOfADueObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTracker(newHost(t), groupsFile, time.Hour)
		defer tr.ticker.Stop()
		tr.entries = map[string]entry{"g": {version: 1, unused: time.Hour}}
		for range 2 {
			time.Sleep(time.Hour)
			due, err := tr.update(time.Now(), census{map[string]uint64{"g": 1}, coversAll})
			require.NoError(t, err)
			require.Equal(t, []string{"g"}, due)
			require.Equal(t, time.Hour, tr.entries["g"].unused)
		}
	})
}

func TestTrackerRetriesASaveAfterAFullDisk(t *testing.T) {
	host := newHost(t)
	disk := logtest.NewDisk(log.NewMemFS())
	require.NoError(t, disk.MkdirAll(host.Dir))
	host.FS = disk
	tr := newTracker(host, groupsFile, time.Hour)
	tr.forget("g")
	disk.FailNth(logtest.Create, 1, syscall.ENOSPC)
	require.NoError(t, tr.save(), "a full disk has not failed")
	require.True(t, tr.dirty)
	require.NoError(t, tr.save())
	require.False(t, tr.dirty)
}
