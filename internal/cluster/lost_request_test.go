package cluster

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A slowBroker responds to requests after a latency, and ignores or refuses some pings.
type slowBroker struct {
	latency     time.Duration
	failedPings int32 // before each one that succeeds
	refusal     error
	pings       atomic.Int32
}

func (b *slowBroker) call(ctx context.Context, _ partition.Broker, f transport.Frame) (transport.Frame, error) {
	switch {
	case f.Kind != protocol.Ping.Kind:
		sleep.For(ctx, b.latency)
	case b.pings.Add(1)%(b.failedPings+1) == 0:
		sleep.For(ctx, time.Millisecond)
	case b.refusal != nil:
		return f, b.refusal
	default:
		<-ctx.Done()
	}
	return f, ctx.Err()
}

// routerAfterSilence returns a router whose only request to b has timed out after the given time.
func routerAfterSilence(t *testing.T, b *slowBroker, silence time.Duration) *Router {
	v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
	_, err := v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 4, Brokers: []partition.Broker{{ID: 1}}}, nil)
	require.NoError(t, err)
	r := New(v, b.call, v.logger)
	t.Cleanup(r.Close)
	ctx, cancel := context.WithTimeout(t.Context(), silence)
	defer cancel()
	require.ErrorIs(t, callFirstBroker(ctx, r), context.DeadlineExceeded)
	return r
}

func callFirstBroker(ctx context.Context, r *Router) error {
	_, err := r.call(ctx, 1, transport.Frame{Kind: protocol.Read.Kind}, func() bool { return true })
	return err
}

func TestRouterFailsOnlyRequestsLostInLongOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		latency, silence, keepalive time.Duration
		failedPings, wantPings      int32
		refusal, want               error
	}{
		"lost":                   {latency: time.Hour, silence: longSilence, failedPings: 4, wantPings: 5, want: transport.ErrBroken},
		"lost, pings refused":    {latency: time.Hour, silence: longSilence, failedPings: 4, wantPings: 5, want: transport.ErrBroken, refusal: transport.ErrRefused},
		"held up with the pings": {latency: 12500 * time.Millisecond, silence: longSilence, failedPings: 4, wantPings: 5},
		"pings end with request": {latency: 11 * time.Second, silence: longSilence, failedPings: 99, wantPings: 4},
		"slow broker":            {latency: time.Hour, silence: longSilence, wantPings: 1},
		"short silence":          {latency: time.Hour, silence: longSilence - 1, failedPings: 4},
		"transport has pings":    {latency: time.Hour, silence: longSilence, failedPings: 4, keepalive: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &slowBroker{latency: tt.latency, failedPings: tt.failedPings, refusal: tt.refusal}
			r := routerAfterSilence(t, b, tt.silence)
			r.Silence = tt.keepalive
			began := time.Now()
			var calls sync.WaitGroup
			for range 100 {
				calls.Go(func() { assert.ErrorIs(t, callFirstBroker(t.Context(), r), tt.want, name) })
			}
			calls.Wait()
			if tt.want != nil {
				require.Equal(t, 13*time.Second, time.Since(began).Round(time.Second), name)
			}
			time.Sleep(time.Minute)
			require.Equal(t, tt.wantPings, b.pings.Load(), name)
		})
	}
}

// On a slow link, a large request holds up the pings itself, every time.
func TestRouterLetsRetryOfPresumedLostRequestFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := routerAfterSilence(t, &slowBroker{latency: time.Minute, failedPings: 1}, longSilence)
		r.peers.reachability.begin(1, pendingRequest{sent: time.Now()}) // or the silence would expire
		require.ErrorIs(t, callFirstBroker(t.Context(), r), transport.ErrBroken)
		require.NoError(t, callFirstBroker(t.Context(), r))
	})
}

func TestRouterNeverPresumesHeldHeartbeatLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := routerAfterSilence(t, &slowBroker{latency: time.Minute, failedPings: 1}, longSilence)
		_, err := r.callWithMaxWait(t.Context(), 1, transport.Frame{}, unknownWait, func() bool { return true })
		require.NoError(t, err)
	})
}
