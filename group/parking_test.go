package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestResumedMemberGetsFullTimeouts(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	require.Equal(t, "delayed", s.heartbeat("x", 1, 1, "a0 a1 a2 a3"))
	x := s.coordinator.members["x"]
	require.False(t, s.coordinator.mayPark(x, s.lastToken-1))
	require.True(t, s.coordinator.mayPark(x, s.lastToken))
	s.step(memberParked{x})
	require.Zero(t, s.nextTickAt)

	s.join("y", "a") // x must revoke partitions, but its lease lasts until it is resumed
	s.advanceClock(time.Hour)
	require.Contains(t, s.coordinator.members, "x")
	s.step(memberResumed{x})
	require.Equal(t, s.now.Add(defaultSessionTimeout), x.sessionDeadline)
	require.Equal(t, s.now.Add(time.Minute), x.revokeDeadline)
}
