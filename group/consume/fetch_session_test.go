package consume

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// The session IDs and epochs follow the table in partition/session.go.
func TestFetchRequestsCarryExpectedSessionIDAndEpoch(t *testing.T) {
	s := newFetchSession()
	first := &partitionState{id: testPartitionID(0)}
	s.addPartition(first)
	require.Equal(t, partition.SessionRequest{}, s.nextRequest(false), "it opens a session")
	s.id = 7
	require.Equal(t, partition.SessionRequest{Session: 7, Epoch: 1}, s.nextRequest(false))
	s.removePartition(&partitionState{id: testPartitionID(1)})
	s.removePartition(first)
	require.Equal(t, partition.SessionRequest{Session: 7, Epoch: 2, Forgotten: []partition.ID{testPartitionID(0)}}, s.nextRequest(true))
	require.Equal(t, partition.SessionRequest{Session: 7, Epoch: 3}, s.nextRequest(false))
	require.Empty(t, s.reset())
	require.Equal(t, partition.SessionRequest{Session: 7}, s.nextRequest(false), "it closes the previous session")
	require.Empty(t, s.reset())
	require.Equal(t, partition.SessionRequest{Epoch: partition.NoSession}, s.nextRequest(true))
}

func TestFetchSessionIgnoresStaleResponses(t *testing.T) {
	sent := func(s *fetchSession, p *partitionState) {
		s.addPartition(p)
		s.nextRequest(false)
	}
	for name, tt := range map[string]struct {
		before   func(s *fetchSession, p *partitionState) // runs after request 0, which lists p, and request 1
		epoch    int32                                    // epoch of the request that gets the response
		accepted bool
	}{
		"the request that lists the partition":       {func(*fetchSession, *partitionState) {}, 0, true},
		"a later request":                            {func(*fetchSession, *partitionState) {}, 1, true},
		"a request older than the one that lists it": {func(s *fetchSession, p *partitionState) { sent(s, p) }, 1, false},
		"the newer request that lists it":            {func(s *fetchSession, p *partitionState) { sent(s, p) }, 2, true},
		"the partition was removed":                  {func(s *fetchSession, p *partitionState) { s.removePartition(p) }, 1, false},
		"the partition is paused": {func(s *fetchSession, p *partitionState) {
			p.paused = true
			s.removeSuspendedPartitions(false)
		}, 1, false},
		"the partition's state was replaced":     {func(s *fetchSession, _ *partitionState) { sent(s, &partitionState{id: testPartitionID(0)}) }, 1, false},
		"the partition already got its response": {func(s *fetchSession, _ *partitionState) { s.takePendingPartition(0, testPartitionID(0)) }, 1, false},
		"the session has ended":                  {func(s *fetchSession, _ *partitionState) { s.reset() }, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			s, p := newFetchSession(), &partitionState{id: testPartitionID(0)}
			sent(s, p)
			require.True(t, p.fetchPending())
			s.nextRequest(false)
			tt.before(s, p)
			got := s.takePendingPartition(tt.epoch, testPartitionID(0))
			require.Equal(t, tt.accepted, got != nil)
			require.Equal(t, tt.accepted, got == p)
			if tt.accepted {
				require.False(t, p.fetchPending())
			}
		})
	}
}
