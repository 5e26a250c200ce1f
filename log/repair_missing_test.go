package log_test

import (
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// logWithoutSegments returns a log that ended at offset 100 before its segments were deleted.
func logWithoutSegments(t *testing.T) *logtest.Disk {
	d, _ := closedLog(t)
	for _, name := range files(t, d, ".log") {
		require.NoError(t, d.Remove("d/"+name))
	}
	require.NoError(t, d.SyncDir("d"))
	return d
}

func requireRepairedEmptyAt100(t *testing.T, d *logtest.Disk) {
	t.Helper()
	repaired, err := log.Repair(d, "d", smallSegments)
	require.NoError(t, err)
	require.Equal(t, log.Repairs{End: 100}, repaired)
	l, recovery, err := log.Open(d, "d", smallSegments)
	require.NoError(t, err)
	require.True(t, recovery.Lost)
	require.Equal(t, []log.Offset{100, 100}, []log.Offset{l.Start(), l.End()})
	fill(t, l, 3)
	require.NoError(t, l.Close())
	report, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, report.Damage)
}

func TestRepairContinuesAtFlushedEndWithoutSegments(t *testing.T) {
	for _, alsoDamaged := range []string{"", "bounds", "leader-epoch-checkpoint"} {
		d := logWithoutSegments(t)
		if alsoDamaged != "" {
			require.NoError(t, d.FlipBit("d/"+alsoDamaged, 20, 3))
		}
		report, err := log.Verify(d, "d")
		require.NoError(t, err)
		require.NotEmpty(t, report.Damage)
		require.EqualValues(t, 100, report.End)
		requireRepairedEmptyAt100(t, d)
	}
}

func TestRepairWithoutSegmentsSurvivesCrashes(t *testing.T) {
	for _, mode := range crashModes {
		for n := 1; ; n++ {
			d := logWithoutSegments(t)
			d.Crash(n)
			if _, err := log.Repair(d, "d", smallSegments); err == nil {
				break
			}
			if mode == "killed" {
				d.Revive()
			} else {
				require.NoError(t, d.PowerFail(rand.New(rand.NewSource(int64(n)))))
			}
			requireRepairedEmptyAt100(t, d)
		}
	}
}
