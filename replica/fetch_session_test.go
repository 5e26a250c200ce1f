package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFetchSessionNextClassifiesRequests(t *testing.T) {
	fetch := func(sequence, after int64) *FetchRequest {
		return &FetchRequest{From: 2, BrokerEpoch: 7, Sequence: sequence, After: after, Cold: true}
	}
	answered := func(s *FetchSession[int]) { s.MarkResponded(testStart) }
	gone := func(s *FetchSession[int]) { s.MarkResponded(testStart); s.Drop() }
	for _, tt := range []struct {
		name  string
		setup func(*FetchSession[int]) // prepares a session that began with fetch 5; nil means no session
		next  *FetchRequest
		want  SessionAction
	}{
		{"first fetch", nil, fetch(5, 0), SessionCreate},
		{"unknown predecessor", nil, fetch(6, 5), SessionLost},
		{"next fetch of the session", answered, fetch(6, 5), SessionContinue},
		{"previous fetch has no response yet", func(*FetchSession[int]) {}, fetch(6, 5), SessionLost},
		{"gap in the sequence", answered, fetch(7, 6), SessionLost},
		{"dropped session", gone, fetch(6, 5), SessionLost},
		{"new session", answered, fetch(6, 0), SessionCreate},
		{"new session while a fetch is in progress", func(*FetchSession[int]) {}, fetch(6, 0), SessionCreate},
		{"new session after a drop", gone, fetch(6, 0), SessionCreate},
		{"late", answered, fetch(4, 0), SessionLost},
		{"repeated", answered, fetch(5, 0), SessionLost},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var s *FetchSession[int]
			if tt.setup != nil {
				s = NewFetchSession[int](fetch(5, 0))
				tt.setup(s)
			}
			require.Equal(t, tt.want, s.Next(tt.next))
		})
	}
	s := NewFetchSession[int](fetch(5, 0))
	answered(s)
	s.Next(fetch(6, 5))
	require.Equal(t, SessionLost, s.Next(fetch(7, 6)), "fetch 6 has no response yet")
	require.False(t, s.IdleSince(testStart.Add(time.Hour)))
	answered(s)
	require.True(t, s.IdleSince(testStart.Add(time.Hour)))
}

func TestFetchSessionReportsEachUpdateOnce(t *testing.T) {
	s := NewFetchSession[string](&FetchRequest{Sequence: 1})
	for c := range 6 {
		require.True(t, s.Watch(partitionID(c), "first"))
	}
	require.False(t, s.HasReady())
	require.Empty(t, s.Take())
	require.True(t, s.MarkReady(partitionID(4), "first"))
	require.False(t, s.MarkReady(partitionID(4), "first"), "already marked")
	require.False(t, s.MarkReady(partitionID(9), "first"), "not in the session")
	require.False(t, s.MarkReady(partitionID(3), "second"), "not the current entry")
	require.True(t, s.MarkReady(partitionID(1), "first"))
	require.True(t, s.HasReady())
	require.Len(t, s.Take(), 2)
	require.False(t, s.HasReady())
	require.False(t, s.MarkReady(partitionID(1), "first"), "a reported partition leaves the session")

	s.MarkReady(partitionID(2), "first")
	s.Watch(partitionID(2), "second") // requested again before its update was reported
	s.MarkReady(partitionID(3), "first")
	s.Unwatch(partitionID(3), "first") // a full fetch takes it over
	s.Unwatch(partitionID(5), "second")
	require.Empty(t, s.Take())
	require.True(t, s.MarkReady(partitionID(5), "first"), "Unwatch of another entry has no effect")
	require.False(t, s.MarkReady(partitionID(2), "first"))
	require.True(t, s.MarkReady(partitionID(2), "second"))
	require.Equal(t, []string{"first", "second"}, s.Take(), "in the order in which they became ready")
	s.Watch(partitionID(7), "second")
	s.MarkReady(partitionID(7), "second")
	require.Equal(t, []string{"first", "second"}, s.Drop(), "partitions 0 and 7")
	require.True(t, s.Dropped())
	require.False(t, s.HasReady())
	require.False(t, s.Watch(partitionID(1), "third"))
	require.Empty(t, s.Drop())
	require.False(t, s.MarkReady(partitionID(0), "first"))
}
