package group

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func startService(t *testing.T, store *memStore) *Service {
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	s := NewService(ServiceConfig{}, store, singleTopicMetadata)
	go func() { _ = s.Run(ctx) }()
	synctest.Wait()
	return s
}

func joinGroup(t *testing.T, s *Service, group string) HeartbeatRequest {
	r := s.Heartbeat(t.Context(), HeartbeatRequest{Group: group, Member: "m", Sequence: 1, Topics: []string{"rides"}})
	require.Equal(t, partition.OK, r.Code)
	return HeartbeatRequest{Group: group, Member: "m", Epoch: r.Epoch, Version: r.Assignment.Version, Sequence: 2}
}

func commitOneOffset(t *testing.T, s *Service, group string) partition.Code {
	return s.Commit(t.Context(), offsets.CommitRequest{Group: group, MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{{ID: partitionID(1, 0)}}}).Code
}

func TestSlowLogCommitDoesNotDelayHeartbeatResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memStore{commitDelay: 20 * time.Second}
		s := startService(t, store)
		heartbeat := joinGroup(t, s, "g")
		go commitOneOffset(t, s, "other")
		synctest.Wait()
		began := time.Now()
		require.Equal(t, partition.OK, s.Heartbeat(t.Context(), heartbeat).Code)
		require.Equal(t, 3*time.Second, time.Since(began), "waits for the interval, not for the 20 s commit")
	})
}

// An append that takes longer than the session timeout blocks heartbeats. Their senders must not
// time out because of that.
func TestSlowAppendDoesNotFenceMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memStore{}
		s := startService(t, store)
		heartbeat := joinGroup(t, s, "g")
		store.appendDelay = 40 * time.Second
		go commitOneOffset(t, s, "other")
		for range 12 {
			time.Sleep(3 * time.Second)
			go s.Heartbeat(t.Context(), heartbeat)
			heartbeat.Sequence++
		}
		synctest.Sleep(5 * time.Second)
		require.Len(t, s.Describe(t.Context(), "g").Info.Members, 1)
		time.Sleep(time.Minute)
		require.Empty(t, s.Describe(t.Context(), "g").Info.Members, "the member times out once its heartbeats stop")
	})
}

func TestSessionIncreasesTimeoutAfterLateResponse(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	x := NewSession(SessionConfig{Group: "g", Member: "m", Topics: []string{"a"}})
	out := x.Step(now, Tick{})
	var waited, nextTimeouts []time.Duration
	for range 5 {
		waited = append(waited, out.Wake.Sub(now))
		now = out.Wake
		out = x.Step(now, Tick{})
		require.NotNil(t, out.Send)
		nextTimeouts = append(nextTimeouts, out.Late)
	}
	const s = time.Second
	require.Equal(t, []time.Duration{3 * s, 6 * s, 12 * s, 24 * s, 30 * s}, waited, "capped at the session timeout")
	require.Equal(t, []time.Duration{6 * s, 12 * s, 24 * s, 30 * s, 30 * s}, nextTimeouts)
}

// While there are too few in-sync replicas, nothing can be written. Members keep their leases, and
// pending requests complete as soon as the store accepts appends again.
func TestMembersStayInGroupDuringRetriableAppendErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memStore{}
		s := startService(t, store)
		heartbeat := joinGroup(t, s, "g")
		store.setError(fmt.Errorf("append: %w", partition.NotEnoughReplicas))
		done := make(chan partition.Code, 1)
		go func() { done <- commitOneOffset(t, s, "other") }()
		for range 30 {
			require.Equal(t, partition.OK, s.Heartbeat(t.Context(), heartbeat).Code)
			heartbeat.Sequence++
		}
		require.Empty(t, done)
		store.setError(nil)
		synctest.Sleep(coordinator.RetryInterval)
		require.Equal(t, partition.OK, <-done)
		require.Len(t, s.Fetch(t.Context(), offsets.FetchRequest{Group: "other", MemberEpoch: offsets.NoMember}).Partitions, 1)
	})
}
