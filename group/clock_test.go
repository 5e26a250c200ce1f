package group

import (
	"testing"
	"time"
	"unsafe"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// afterSuspend returns the time after a suspension during which the monotonic clock stood still. It
// relies on the wall clock's seconds starting at bit 30 of a Time's first word, and asserts that
// they do.
func afterSuspend(t *testing.T, now time.Time, seconds int) time.Time {
	later := now
	*(*uint64)(unsafe.Pointer(&later)) += uint64(seconds) << 30
	require.Zero(t, later.Sub(now), "the monotonic clock")
	require.Equal(t, time.Duration(seconds)*time.Second, later.Round(0).Sub(now.Round(0)), "the wall clock")
	return later
}

// A laptop is suspended for an hour. When it resumes, its member's partitions belong to other
// members.
func TestLeaseExpiresDuringSystemSuspend(t *testing.T) {
	now := time.Now()
	id := partition.ID{Topic: partition.UUID{1}}
	s := NewSession(SessionConfig{Group: "g", Member: "m", Topics: []string{"t"}})
	join := s.Step(now, Tick{}).Send
	out := s.Step(now, Answered{Sequence: join.Sequence, Response: HeartbeatResponse{
		Epoch: 1, IntervalMs: 3_000, SessionMs: 30_000,
		Assignment: &Assignment{Version: 1, Partitions: []partition.ID{id}},
	}})
	require.Equal(t, []partition.ID{id}, out.Assigned)
	require.True(t, s.Holds(afterSuspend(t, now, 29), id))
	woken := afterSuspend(t, now, 3600)
	require.False(t, s.Holds(woken, id))
	require.Equal(t, []partition.ID{id}, s.Step(woken, Tick{}).Lost)

	set := now.Add(time.Minute) // a minute passes, but the wall clock is set back by an hour
	*(*uint64)(unsafe.Pointer(&set)) -= 3600 << 30
	require.False(t, beforeOnBothClocks(set, now.Add(30*time.Second)))
}
