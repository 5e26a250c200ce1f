package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/offsets"
)

func TestGroupExpiresOnlyIfUnusedSinceItsVersion(t *testing.T) {
	leave := func(s *coordinatorDriver) { s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave}) }
	for name, tt := range map[string]struct {
		event   func(s *coordinatorDriver)
		expires bool
	}{
		"reload":          {func(s *coordinatorDriver) { s.reloadCoordinator() }, true},
		"member":          {func(s *coordinatorDriver) { s.join("x", "a") }, false},
		"former member":   {func(s *coordinatorDriver) { s.join("x", "a"); leave(s) }, false},
		"repeated commit": {func(s *coordinatorDriver) { s.commit("", offsets.NoMember, "a0") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCoordinatorDriver(t)
			s.join("x", "a")
			s.commit("x", 1, "a0")
			leave(s)
			version, idle := s.coordinator.idleVersion()
			require.True(t, idle)
			s.advanceClock(time.Second)
			tt.event(s)
			require.Equal(t, []Reply{{Response: tt.expires}}, s.coordinator.Step(s.now, expireIfIdle{version: version}).Replies)
			require.Equal(t, tt.expires, s.coordinator.Gone())
		})
	}
}

func TestGroupWithPendingCommitOrOwnRetentionIsNotIdle(t *testing.T) {
	for _, retention := range []time.Duration{0, day} {
		s := newCoordinatorDriver(t)
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: retention.Milliseconds()})
		s.commitPending(1, 1, fromX, "a0")
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
		_, idle := s.coordinator.idleVersion()
		require.False(t, idle)
		s.mark(1, 1, true)
		_, idle = s.coordinator.idleVersion()
		require.Equal(t, retention == 0, idle)
	}
}

func TestClassicGroupExpiresAfterItsLastClientHasLeft(t *testing.T) {
	f := newClassicFixture(t, false)
	version, _ := f.idleVersion()
	require.Equal(t, false, f.step(expireIfIdle{version: version}))
	f.send(classic.Request{Op: classic.Leave, Leaving: []classic.Identity{{ID: "m", Instance: "i"}}})
	version, _ = f.idleVersion()
	f.reload(false)
	require.Equal(t, true, f.step(expireIfIdle{version: version}))
	f.reload(false)
	require.True(t, f.Gone())
}
