package leftover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLedgerCountsEachObjectAndMarksChanges(t *testing.T) {
	l, c := ledger{period: time.Hour}, census{map[string]uint64{"a": 1, "b": 1}, coversAll}
	l.record(0, c)
	require.True(t, l.dirty)
	due, _ := l.record(time.Hour, c)
	require.Equal(t, []string{"a", "b"}, due)

	l.dirty = false
	l.record(time.Hour, c)
	require.False(t, l.dirty)
	l.forget("a")
	require.True(t, l.dirty)
}

func TestLedgerWaitsForTheObjectThatIsDueFirst(t *testing.T) {
	l := ledger{period: time.Hour, entries: map[string]entry{"old": {version: 1, unused: 50 * time.Minute}}}
	_, wait := l.record(0, census{map[string]uint64{"old": 1, "new": 1}, coversAll})
	require.Equal(t, 10*time.Minute, wait)
}
