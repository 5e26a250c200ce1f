package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

func TestHeartbeatResponseSchedulesNextRequest(t *testing.T) {
	for _, tt := range []struct {
		resp     control.HeartbeatResponse
		schedule NextRequestTiming
		epoch    partition.BrokerEpoch
	}{
		{control.HeartbeatResponse{}, AtOnce, 7},
		{control.HeartbeatResponse{Fenced: true}, OnMetadataChange, 7},
		{control.HeartbeatResponse{Code: partition.NotController}, Later, 7},
		{control.HeartbeatResponse{Code: partition.UnknownBroker}, AtOnce, 0},
		{control.HeartbeatResponse{Code: partition.StaleBroker}, Superseded, 7},
	} {
		m := New(1, time.Second)
		m.Register(7)
		require.Equal(t, tt.schedule, m.Answered(tt.resp), "%+v", tt.resp)
		require.Equal(t, tt.epoch, m.Epoch(), "%+v", tt.resp)
	}
}

// A full disk is reported as full until no write has failed for the cooldown period.
func TestHeartbeatReportsFullDisk(t *testing.T) {
	m := New(1, time.Second)
	now := time.Unix(1, 0)
	require.False(t, m.Heartbeat(0).Full)
	require.True(t, m.MarkDiskFull(now))
	require.False(t, m.MarkDiskFull(now.Add(time.Second)), "already reported")
	require.True(t, m.Heartbeat(0).Full)
	require.False(t, m.ClearDiskFull(now.Add(1500*time.Millisecond)), "a write failed half a second ago")
	require.True(t, m.Heartbeat(0).Full)
	require.True(t, m.ClearDiskFull(now.Add(2*time.Second)))
	require.False(t, m.Heartbeat(0).Full)
	m.Stall(true)
	require.True(t, m.Heartbeat(0).Full)
	require.Equal(t, control.HeartbeatRequest{Level: partition.NewestLevel, Broker: 1, Applied: 3, WantFence: true}, m.Leave(3))
}

func TestRequestToDiscardReplicaIsRetriedUntilItSucceeds(t *testing.T) {
	m := New(1, time.Second)
	id := partition.ID{Partition: 4}
	d, ok := m.Discard(id, 5)
	require.True(t, ok)
	require.Equal(t, id, d.ID)
	_, ok = m.Discard(id, 5)
	require.False(t, ok, "a request is in flight")
	m.Discarded(id, true)
	require.Equal(t, []partition.ID{id}, m.TakeDiscardRetries())
	require.Empty(t, m.TakeDiscardRetries())
	_, ok = m.Discard(id, 5)
	require.True(t, ok)
	m.Discarded(id, false)
	require.Empty(t, m.TakeDiscardRetries())
}

// The warning is delayed, because the controller may consider a dead broker alive for a while.
func TestDuplicateBrokerIDIsReportedOnce(t *testing.T) {
	m, now := New(1, time.Second), time.Unix(1, 0)
	refused := func(after time.Duration, code partition.Code) bool {
		return m.Refused(now.Add(after), code, time.Second)
	}
	require.False(t, refused(0, partition.NotController))
	require.False(t, m.Duplicate())
	require.False(t, refused(0, partition.DuplicateBroker))
	require.True(t, m.Duplicate())
	require.False(t, refused(1900*time.Millisecond, partition.DuplicateBroker))
	require.False(t, refused(2*time.Second, partition.NotController))
	require.True(t, refused(2*time.Second, partition.DuplicateBroker))
	require.False(t, refused(time.Minute, partition.DuplicateBroker), "already reported")
	m.Register(7)
	require.False(t, m.Duplicate())
	require.False(t, refused(time.Hour, partition.DuplicateBroker), "registration restarts the wait")
}
