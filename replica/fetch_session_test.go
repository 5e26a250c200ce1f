package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFetchRequestCreatesContinuesOrLosesSession(t *testing.T) {
	fetch := func(sequence, after int64) *FetchRequest {
		return &FetchRequest{From: 2, BrokerEpoch: 7, Sequence: sequence, After: after, Cold: true}
	}
	answered := func(s *FetchSession[int]) { s.MarkResponded(testStartTime) }
	gone := func(s *FetchSession[int]) { s.MarkResponded(testStartTime); s.Drop() }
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
	require.False(t, s.IdleSince(testStartTime.Add(time.Hour)))
	answered(s)
	require.True(t, s.IdleSince(testStartTime.Add(time.Hour)))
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

func TestConsumerFetchSessionRequiresConsecutiveEpochs(t *testing.T) {
	s := NewReadSession[int]()
	require.False(t, s.Continue(1), "the first request has no response yet")
	for epoch := range int32(3) {
		s.MarkResponded(testStartTime)
		require.False(t, s.Continue(epoch), "duplicate epoch")
		require.False(t, s.Continue(epoch+2), "skipped epoch")
		require.True(t, s.Continue(epoch+1))
	}
	s.MarkResponded(testStartTime)
	s.Drop()
	require.False(t, s.Continue(4))
}

func TestFetchSessionReturnsPartitionsInOrderTheyBecameReady(t *testing.T) {
	s := NewReadSession[string]()
	for c, p := range []string{"a", "b", "c", "d", "e"} {
		s.Watch(partitionID(c), p)
	}
	for _, c := range []int{3, 1, 4, 0} {
		require.True(t, s.MarkReady(partitionID(c), string(rune('a'+c))))
	}
	first := func(want string) {
		t.Helper()
		p, ok := s.TakeFirst()
		require.Equal(t, want != "", ok)
		require.Equal(t, want, p)
	}
	first("d")
	s.Watch(partitionID(3), "d")
	s.MarkReady(partitionID(3), "d")
	_, found := s.Forget(partitionID(1))
	require.True(t, found)
	_, found = s.Forget(partitionID(1))
	require.False(t, found)
	s.Watch(partitionID(4), "E") // requested again, which clears its ready mark
	first("a")
	first("d")
	first("")
	require.False(t, s.HasReady())
	s.MarkReady(partitionID(4), "E")
	first("E")
}

func TestFetchSessionRejectsSequenceGapsAndDuplicates(t *testing.T) {
	at := time.Unix(100, 0)
	fetch := func(sequence, after int64) *FetchRequest {
		return &FetchRequest{From: 2, BrokerEpoch: 7, Sequence: sequence, After: after}
	}
	c := newSessionEpoch(fetch(3, 0))
	require.False(t, c.advance(fetch(5, 3)), "the previous fetch has no response yet")
	require.False(t, c.idleSince(at.Add(time.Hour)))
	c.markResponded(at)
	require.False(t, c.idleSince(at))
	require.True(t, c.idleSince(at.Add(1)))
	require.False(t, c.advance(fetch(5, 2)), "wrong predecessor")
	require.False(t, c.advance(fetch(3, 3)), "same sequence number")
	require.False(t, c.advance(&FetchRequest{From: 2, BrokerEpoch: 8, Sequence: 5, After: 3}), "different broker epoch")
	require.True(t, c.advance(fetch(5, 3)))
	require.False(t, c.advance(fetch(5, 3)), "duplicate")
	c.markResponded(at)
	require.False(t, c.advance(fetch(6, 3)), "a fetch is missing")

	require.True(t, c.isNewerRequest(fetch(6, 0)))
	require.False(t, c.isNewerRequest(fetch(5, 0)))
	require.True(t, c.isNewerRequest(&FetchRequest{From: 2, BrokerEpoch: 8, Sequence: 1}))
	require.False(t, c.isNewerRequest(&FetchRequest{From: 2, BrokerEpoch: 6, Sequence: 9}))
}
