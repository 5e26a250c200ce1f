package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestActivityTrackerChoosesFetchKind(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(100, 0).Add(time.Duration(ms) * time.Millisecond) }
	for _, tt := range []struct {
		name    string
		initial FetchKind
		updates []int // ms after it entered
		checkAt int
		want    FetchKind
	}{
		{"full, just added", Full, nil, 499, Full},
		{"full, never updated", Full, nil, 500, Incremental},
		{"full, recently updated", Full, []int{400, 800}, 1299, Full},
		{"full, updates have stopped", Full, []int{400, 800}, 1300, Incremental},
		{"incremental, idle", Incremental, nil, 9999, Incremental},
		{"incremental, one record", Incremental, []int{10, 11}, 11, Incremental},
		{"incremental, two records close together", Incremental, []int{10, 11, 50, 51}, 51, Full},
		{"incremental, records far apart", Incremental, []int{10, 11, 511, 512, 1100, 1101}, 1101, Incremental},
		{"incremental, burst after a pause", Incremental, []int{0, 1, 2, 600, 601, 602, 603}, 603, Full},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p activityTracker
			p.switchTo(at(0), tt.initial)
			for _, ms := range tt.updates {
				p.recordUpdate(at(ms))
			}
			require.Equal(t, tt.initial, p.current(), "only switchTo changes the kind")
			require.Equal(t, tt.want, p.preferred(at(tt.checkAt)))
		})
	}
	require.Equal(t, "hot", Full.String())
	require.Equal(t, "cold", Incremental.String())
	require.Equal(t, "beside", Ack.String())
}

func TestCanFetchIncrementally(t *testing.T) {
	now := time.Unix(100, 0)
	for _, tt := range []struct {
		name string
		edit func(*Follower)
		want bool
	}{
		{"in the ISR, and nothing to do", func(*Follower) {}, true},
		{"write is pending", func(f *Follower) { f.writePending = true }, false},
		{"waits for metadata", func(f *Follower) { f.suspended = true }, false},
		{"has stopped", func(f *Follower) { f.failed = partition.Unsupported }, false},
		{"is backing off", func(f *Follower) { f.backoffUntil = now.Add(1) }, false},
		{"backoff has ended", func(f *Follower) { f.backoffUntil = now }, true},
		{"is not in the ISR", func(f *Follower) { f.state.ISR = brokers{1} }, false},
		{"has deleted less than the leader", func(f *Follower) { f.start = 2 }, false},
		{"has deleted more than the leader", func(f *Follower) { f.start = 4 }, true},
		{"is only in the ELR", func(f *Follower) { f.state.ISR, f.state.ELR = brokers{1}, brokers{2} }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := NewFollower(FollowerConfig{ID: testID, Self: 2, Start: 3, End: 5, State: partition.State{
				Replicas: brokers{1, 2}, ISR: brokers{1, 2}, Leader: 1, Epoch: 5,
			}})
			tt.edit(f)
			require.Equal(t, tt.want, f.CanFetchIncrementally(now, 3))
		})
	}
}
