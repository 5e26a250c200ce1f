package log_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A heldLog has values at the offsets 0 to 2, and their tombstones at 3 to 5, which expire at 11,000 ms.
type heldLog struct {
	*keyedLog
	needed log.Offset
	calls  int

	minFreed float64
}

func newHeldLog(t *testing.T, fs log.FS) *heldLog {
	h := &heldLog{keyedLog: newKeyedLog(t, openLog(t, fs, "d", compactTestConfig), 1)}
	for _, value := range []string{"x", ""} {
		for _, key := range []string{"a", "b", "c"} {
			h.appendRecord(key, value)
		}
	}
	require.NoError(t, h.Roll())
	require.Zero(t, h.pass(10_000).HeldBytes)
	require.Zero(t, h.calls, "nothing has expired")
	return h
}

func (h *heldLog) pass(now int64) log.Compaction {
	done, err := h.compact(now, log.CompactConfig{TombstoneAge: time.Second, MinFreed: h.minFreed, NeededFrom: func(upTo log.Offset) log.Offset {
		h.calls++
		return min(h.needed, upTo)
	}})
	require.NoError(h.t, err)
	return done
}

func (h *heldLog) keys() (keys string) {
	for _, r := range h.readRecordsFrom(0) {
		keys += string(r.Key)
	}
	return keys
}

func TestCompactKeepsExpiredTombstonesFromTheNeededOffsetOn(t *testing.T) {
	h := newHeldLog(t, log.NewMemFS())
	h.needed = 4
	first := h.pass(11_000)
	require.Equal(t, "bc", h.keys())
	require.Equal(t, 1, h.calls)
	require.EqualValues(t, 4, h.RemovedBelow())
	require.Positive(t, first.HeldBytes)

	require.Equal(t, log.Compaction{HeldBytes: first.HeldBytes}, h.pass(12_000), "an unchanged hold costs no pass")
	h.needed = 5
	require.Equal(t, first.HeldBytes/2, h.pass(13_000).HeldBytes)
	require.Equal(t, "c", h.keys())
	h.needed = 6
	require.Zero(t, h.pass(14_000).HeldBytes)
	require.Empty(t, h.keys())

	h.calls = 0
	require.False(t, h.pass(15_000).Ran)
	require.Zero(t, h.calls)
	require.Zero(t, h.NextTombstoneExpiry())
}

func TestCompactCountsTombstonesThatExpireDuringAHold(t *testing.T) {
	h := newHeldLog(t, log.NewMemFS())
	before := h.pass(11_000).HeldBytes
	for range 10 { // enough for a pass
		h.appendRecord("d", "")
	}
	require.NoError(t, h.Roll())
	require.Equal(t, before, h.pass(20_000).HeldBytes)
	require.False(t, h.pass(20_999).Ran)
	require.Greater(t, h.pass(21_000).HeldBytes, before)
	require.Equal(t, "abcd", h.keys())
}

func TestCompactForgetsAHoldAfterAPassThatDefersASegment(t *testing.T) {
	h := newHeldLog(t, log.NewMemFS())
	require.Positive(t, h.pass(11_000).HeldBytes)
	for _, key := range "defghijklmnopqrstuvwxyzd" {
		h.appendRecord(string(key), "x")
	}
	require.NoError(t, h.Roll())
	h.needed = 6
	h.minFreed = 0.5
	require.EqualValues(t, 3, h.pass(12_000).Tombstones)
	h.needed = 0
	require.Zero(t, h.pass(13_000).HeldBytes)
}

func TestHeldTombstonesStayAndGoAfterARestart(t *testing.T) {
	for _, how := range shutdownModes {
		d := logtest.NewDisk(log.NewMemFS())
		h := newHeldLog(t, d)
		h.pass(11_000)
		h.Log = shutDownAndReopen(t, d, h.Log, how, compactTestConfig)
		require.Positive(t, h.pass(12_000).HeldBytes, how)
		require.Equal(t, "abc", h.keys(), how)

		h.Log = shutDownAndReopen(t, d, h.Log, how, compactTestConfig)
		h.needed = 6
		h.pass(13_000)
		require.Empty(t, h.keys(), how)
	}
}

// The copy has the delete horizons in its batches, but its own first pass is yet to come.
func TestNewReplicaKeepsHeldTombstones(t *testing.T) {
	leader := newHeldLog(t, log.NewMemFS())
	follower := &heldLog{keyedLog: newKeyedLog(t, openLog(t, log.NewMemFS(), "d", compactTestConfig), 1)}
	for follower.End() < leader.End() {
		data, err := leader.Read(follower.End(), leader.End(), 1000)
		require.NoError(t, err)
		_, err = follower.Replicate(data)
		require.NoError(t, err)
	}
	require.NoError(t, follower.Roll())
	follower.needed = 5
	require.Positive(t, follower.pass(20_000).HeldBytes)
	require.Equal(t, "c", follower.keys())
}

func TestCountExpiringTombstonesOmitsValuesAndNewTombstones(t *testing.T) {
	k := newKeyedLog(t, openLog(t, log.NewMemFS(), "d", compactTestConfig), 1)
	var b log.Builder
	b.Append(1000, []byte("a"), nil, nil)
	b.Append(1000, []byte("b"), []byte("x"), nil)
	b.Append(1000, []byte("c"), nil, nil)
	_, err := k.Append(0, b.Build())
	require.NoError(t, err)
	require.NoError(t, k.Roll())
	_, err = k.compact(10_000, log.CompactConfig{})
	require.NoError(t, err)
	k.appendRecord("d", "")
	for from, want := range []int64{2, 1, 1, 0, 0} {
		count, err := k.CountExpiringTombstones(t.Context(), log.Offset(from), k.End())
		require.NoError(t, err)
		require.Equal(t, want, count, "from %d", from)
	}
	count, err := k.CountExpiringTombstones(t.Context(), 0, k.End()+1)
	require.NoError(t, err)
	require.EqualValues(t, 2, count, "the range may have no batch at its end")
	require.NoError(t, k.Close())
	_, err = k.CountExpiringTombstones(t.Context(), 0, 1)
	require.Error(t, err)
}
