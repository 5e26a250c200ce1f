package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/transport"
)

// afterStart returns a time of the reachability tests.
func afterStart(d time.Duration) time.Time { return time.Unix(1e9, 0).Add(d) }

func TestReachabilityForgetsFailure(t *testing.T) {
	var r reachability
	finish := func(at time.Duration, err error) {
		r.end(1, r.begin(1, pendingRequest{sent: afterStart(at)}), afterStart(at), err, false)
	}
	finish(0, transport.ErrRefused)
	require.ErrorIs(t, r.failure(1, afterStart(time.Second)), transport.ErrRefused)
	require.NoError(t, r.failure(2, afterStart(time.Second)), "another broker")
	require.NoError(t, r.failure(1, afterStart(failureLifetime)), "nobody has tried again")

	finish(time.Minute, transport.ErrRefused)
	finish(time.Minute, &transport.RemoteError{})
	require.NoError(t, r.failure(1, afterStart(time.Minute)), "the broker has responded")
}

func TestReachabilityAddsUpSilenceOfAbandonedRequests(t *testing.T) {
	var r reachability
	abandon := func(from, to time.Duration) {
		var numbers []uint64
		for range 10 { // concurrent requests count once
			numbers = append(numbers, r.begin(1, pendingRequest{sent: afterStart(from)}))
		}
		for _, number := range numbers {
			r.end(1, number, afterStart(to), context.Canceled, true)
		}
	}
	abandon(0, 600*time.Millisecond)
	require.False(t, r.isSilent(1, afterStart(2*time.Second), false))
	abandon(2*time.Second, 2600*time.Millisecond)
	require.True(t, r.isSilent(1, afterStart(3*time.Second), false))
	require.False(t, r.isSilent(1, afterStart(time.Minute), false), "nobody has tried again")
}

func TestReachabilityTrustsLongPollOnlyWhileOnSchedule(t *testing.T) {
	var r reachability
	poll := idle.NewPoll(t.Context(), time.Hour, nil, nil)
	defer poll.End(false)
	r.begin(1, pendingRequest{sent: afterStart(0)}) // the broker holds it
	first := r.begin(1, pendingRequest{sent: afterStart(0), maxWait: 5 * time.Second, poll: poll})
	require.True(t, r.isSilent(1, afterStart(4*time.Second), false))
	require.False(t, r.isSilent(1, afterStart(4*time.Second), true))
	require.True(t, r.isSilent(1, afterStart(7*time.Second), true))

	r.end(1, first, afterStart(10*time.Second), context.DeadlineExceeded, true)
	r.begin(1, pendingRequest{sent: afterStart(10 * time.Second), maxWait: 5 * time.Second, poll: poll})
	require.True(t, r.isSilent(1, afterStart(11*time.Second), true), "the previous poll got no response")
}
