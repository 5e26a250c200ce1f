package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestBackoffAfterFailedOrEmptyFetches(t *testing.T) {
	const ms = time.Millisecond
	type outcome struct {
		failed, hadUpdate bool
		took              time.Duration
		want              time.Duration
	}
	empty := func(want time.Duration) outcome { return outcome{want: want} }
	failed := func(want time.Duration) outcome { return outcome{failed: true, took: time.Second, want: want} }
	for _, tt := range []struct {
		name     string
		outcomes []outcome
	}{
		{"delayed by the leader", []outcome{{took: minBackoff}, {took: 500 * ms}, {took: minBackoff}}},
		{"continuous updates", []outcome{{hadUpdate: true}, {hadUpdate: true}, {hadUpdate: true}}},
		{"immediate empty responses", []outcome{empty(0), empty(1 * ms), empty(2 * ms), empty(4 * ms)}},
		{"alternating empty responses", []outcome{empty(0), {hadUpdate: true}, empty(0), {took: minBackoff}, empty(0)}},
		{"failures", []outcome{failed(1 * ms), failed(2 * ms), failed(4 * ms), failed(8 * ms), failed(16 * ms), failed(32 * ms), failed(64 * ms), failed(100 * ms), failed(100 * ms)}},
		{"success resets the backoff", []outcome{failed(1 * ms), failed(2 * ms), {hadUpdate: true}, failed(1 * ms)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p backoff
			for i, e := range tt.outcomes {
				require.Equal(t, e.want, p.next(e.failed, e.hadUpdate, e.took), "response %d", i)
			}
		})
	}
}

// A request that the scheduler itself interrupted is not a failure of the leader.
func TestInterruptedFetchCausesNoBackoff(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	for range 5 {
		r := h.begin(Full)
		h.follow(2)
		wait, _ := h.fail(r)
		require.Zero(t, wait)
		require.True(t, r.Cut)
	}
	r := h.begin(Full)
	wait, _ := h.fail(r)
	require.Equal(t, minBackoff, wait, "first real failure")
	require.False(t, r.Cut)
	r = h.begin(Full)
	h.handleResponse(r, partition.NotLeader, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Zero(t, wait, "an error counts as an empty response, and the first is tolerated")
	r = h.begin(Full)
	h.handleResponse(r, partition.NotLeader, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Equal(t, 2*minBackoff, wait)
	r = h.begin(Full)
	h.handleResponse(r, partition.OK, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Zero(t, wait)
}

func TestFetchAnswerHasUpdate(t *testing.T) {
	same := FetchAnswer{HighWatermark: 5, Start: 2}
	for name, tt := range map[string]struct {
		answer FetchAnswer
		data   []byte
		want   bool
	}{
		"nothing new":            {answer: same},
		"records":                {answer: same, data: []byte{1}, want: true},
		"another high watermark": {answer: with(same, func(a *FetchAnswer) { a.HighWatermark = 4 }), want: true},
		"a higher log start":     {answer: with(same, func(a *FetchAnswer) { a.Start = 3 }), want: true},
		"a lower log start":      {answer: with(same, func(a *FetchAnswer) { a.Start = 1 })},
		"a divergence":           {answer: with(same, func(a *FetchAnswer) { a.Diverging = true }), want: true},
		"an error":               {answer: with(same, func(a *FetchAnswer) { a.Code = partition.NotLeader }), want: true},
	} {
		require.Equal(t, tt.want, tt.answer.HasUpdate(tt.data, 5, 2), name)
	}
}
