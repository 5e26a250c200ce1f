package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/idle"
)

func TestIdleFetchWaitNeedsTransportThatDetectsSilence(t *testing.T) {
	for _, tt := range []struct {
		name                      string
		configured, silence, want time.Duration
	}{
		{"TCP", 0, 3 * time.Second, maxIdleFetchWait},
		{"no keepalive", 0, 0, 0},
		{"keepalive slower than the timeout", 0, baseRequestTimeout + 1, 0},
		{"configured wait", time.Second, 3 * time.Second, 0},
	} {
		require.Equal(t, tt.want, idleFetchWait(tt.configured, tt.silence), tt.name)
	}
}

func TestFetchWaitIsLongOnlyIfFetchCanBeSupersededPromptly(t *testing.T) {
	c := &Consumer{cfg: Config{}.withDefaults(), fetch: fetchState{idleWait: maxIdleFetchWait}}
	require.Equal(t, maxIdleFetchWait, c.fetchWait(&brokerFetchLimits{caughtUp: true}))
	require.Equal(t, c.cfg.MaxWait, c.fetchWait(&brokerFetchLimits{}))
	require.Equal(t, c.cfg.MaxWait, c.fetchWait(&brokerFetchLimits{caughtUp: true, transferTime: minLongPollAge}))
}

// A keepaliveCluster is a fakeCluster whose transport detects dead peers.
type keepaliveCluster struct{ *fakeCluster }

func (keepaliveCluster) SilenceLimit() time.Duration { return 3 * time.Second }

func TestIdleConsumerFetchesRarelyAndGetsRecordsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.assignPartitions(testPartitionID(0))
		f.appendRecords(testPartitionID(0), 1)
		f.appendRecords(testPartitionID(1), 1)
		c, err := New(groupConfig(), keepaliveCluster{f})
		require.NoError(t, err)
		defer func() { _ = c.Close(t.Context()) }()
		readRecords(t, t.Context(), c, 1)

		time.Sleep(time.Minute)
		f.withLock(func() { f.fetchCount = 0 })
		time.Sleep(time.Minute + time.Second)
		f.withLock(func() { require.InDelta(t, int(time.Minute/maxIdleFetchWait), f.fetchCount, 2) })

		began := time.Now()
		f.assignPartitions(testPartitionID(0), testPartitionID(1))
		readRecords(t, t.Context(), c, 1)
		f.appendRecords(testPartitionID(0), 1)
		readRecords(t, t.Context(), c, 1)
		require.Less(t, time.Since(began), 100*time.Millisecond)
	})
}

func TestFetchesWaitForLeaseOnlyAfterSlowTransferWithoutHeartbeat(t *testing.T) {
	const session = 30 * time.Second
	for _, tt := range []struct {
		name           string
		took, leaseAge time.Duration
		wantWait       bool
	}{
		{"lease covers another transfer", 8 * time.Second, 11 * time.Second, false},
		{"lease covers it narrowly", 12 * time.Second, 15 * time.Second, true},
		{"lease does not cover it", 20 * time.Second, 21 * time.Second, true},
		{"no lease could cover it", 25 * time.Second, 26 * time.Second, true},
		{"heartbeats get through", 40 * time.Second, 6 * time.Second, false},
		{"coordinator is down, but the link is fast", baseRequestTimeout, 29 * time.Second, false},
	} {
		now := time.Now()
		c := &Consumer{membership: membership{sessionTimeout: session}}
		renewAt := func(at time.Time) {
			c.membership.session = group.ResumeSession(at, group.SessionConfig{Session: session}, group.MemberInfo{})
		}
		renewAt(now.Add(-tt.leaseAge))
		c.raiseMinLease(now, tt.took)
		require.Equal(t, tt.wantWait, c.leaseIsTooShort(), tt.name)
		renewAt(now)
		require.False(t, c.leaseIsTooShort(), tt.name)
	}
}

// A parkingCluster is a fakeCluster whose coordinator is in the consumer's process.
type parkingCluster struct{ *fakeCluster }

func (parkingCluster) PollLink() idle.Condition { return idle.Always }

func (p parkingCluster) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	if req.Epoch > group.Join {
		idle.Park(ctx, idle.Always).Wait(ctx, nil)
	}
	return p.fakeCluster.Heartbeat(ctx, req)
}

// One member's heartbeat is parked. The other has requested a longer session than the coordinator grants.
func TestSlowTransfersFollowEachOtherWhileHeartbeatsGetThrough(t *testing.T) {
	const batchBytes, batches = 900_000, 6
	for parks, transfer := range map[bool]time.Duration{true: 12 * time.Second, false: 18 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.bytesPerSecond = batchBytes / int(transfer.Seconds())
			f.assignPartitions(testPartitionID(0))
			for range batches {
				f.appendLargeBatch(1, batchBytes)
			}
			cfg, cluster := groupConfig(), Cluster(f)
			if parks {
				cluster = parkingCluster{f}
			} else {
				cfg.SessionTimeout = 5 * time.Minute
			}
			c, err := New(cfg, cluster)
			require.NoError(t, err)
			defer func() { _ = c.Close(t.Context()) }()
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()

			var arrivals []time.Time
			for _, err := range c.Records(ctx) {
				require.NoError(t, err)
				arrivals = append(arrivals, time.Now())
				if len(arrivals) == batches {
					break
				}
			}
			require.Len(t, arrivals, batches, "parks: %v", parks)
			require.InDelta(t, (batches-1)*transfer, time.Since(arrivals[0]), float64(time.Second), "parks: %v", parks)
		})
	}
}
