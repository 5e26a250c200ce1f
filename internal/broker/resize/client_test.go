package resize

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

type request = partition.ResizeRequest

// newMeasuredBroker returns a fake whose brokers all respond. On broker 1, the first two partitions
// of the topic "a" have 10 bytes each.
func newMeasuredBroker(t *testing.T, f fixture) *fakeBroker {
	b := newFakeBroker(t, f)
	empty := protocol.BrokerStatusResponse{FreeBytes: -1}
	b.statuses = statuses{
		1: {Replicas: []protocol.ReplicaStatus{{ID: idOf("a", 0), Bytes: 10}, {ID: idOf("a", 1), Bytes: 10}}},
		2: empty, 3: empty, 4: empty, 5: empty,
	}
	return b
}

func TestPreviewOnlyValidatesTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newMeasuredBroker(t, fixture{phase: partition.ResizeDone, goal: ids{1}, voters: ids{1}, topics: oneTopic(1, 1, on(1))})
		sum, err := Preview(t.Context(), b.router, "plan", request{Brokers: ids{1, 2, 3}})
		require.NoError(t, err)
		require.Equal(t, Summary{
			Brokers: ids{1, 2, 3}, Leaving: ids{4, 5}, Voters: ids{1, 2, 3}, AddVoters: ids{2, 3}, Partitions: 1, Bytes: 20,
			Topics: []TopicSummary{{Name: "a", ReplicasBefore: 1, ReplicasAfter: 3, MinISRBefore: 1, MinISRAfter: 2, Partitions: 1, Bytes: 20}},
		}, sum)
		sent := describe(request{Seen: b.metadata().Offset, Brokers: ids{1, 2, 3}, ValidateOnly: true})
		require.Equal(t, []string{sent}, b.takeRequests())

		b.refused = sent
		_, err = Preview(t.Context(), b.router, "plan", request{Brokers: ids{1, 2, 3}})
		require.ErrorIs(t, err, partition.Denied)
	})
}

func TestPreviewWarnsOfObstaclesAndOfReplacingAResize(t *testing.T) {
	for name, tt := range map[string]struct {
		given fixture
		want  []string
	}{
		"same goal":   {fixture{}, nil},
		"other goal":  {fixture{goal: ids{1, 2}}, []string{"this replaces the running resize to the brokers [1 2]"}},
		"broker down": {fixture{down: ids{3}}, []string{"broker 3 is down; start it, or resize without it"}},
	} {
		runInBubble(t, name, func(t *testing.T) {
			sum, err := Preview(t.Context(), newMeasuredBroker(t, tt.given).router, "plan", request{Brokers: ids{1, 2, 3}})
			require.NoError(t, err)
			require.Equal(t, tt.want, sum.Warnings)
		})
	}
}

func TestPreviewOfRepeatedDrainShowsNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newMeasuredBroker(t, fixture{phase: partition.ResizeDone, drained: ids{4}, topics: oneTopic(1, 1, on(1))})
		sum, err := Preview(t.Context(), b.router, "plan", request{Drain: 4})
		require.NoError(t, err)
		require.Equal(t, Summary{Brokers: ids{1, 2, 3}, Voters: ids{1, 2, 3}}, sum)
	})
}

func TestObserveReportsTheRemainingWork(t *testing.T) {
	goal, growing := ids{1, 2, 3}, oneTopic(1, 1, on(1), on(1))
	noController := []string{"there is no controller; more than half of the voters must run"}
	for name, tt := range map[string]struct {
		given      fixture
		outOfTouch bool
		want       Progress
	}{
		"running": {given: fixture{voters: ids{1, 2, 4}, drained: ids{5}, bytesPerSecond: 9, topics: growing}, want: Progress{
			Running: true, Brokers: goal, Drained: ids{5}, BytesPerSecond: 9, AddVoters: ids{3}, RemoveVoters: ids{4},
			Partitions: 2, PartitionsLeft: 2, Bytes: 40, BytesLeft: 40,
		}},
		"cancelling":    {given: fixture{phase: partition.ResizeCancelling, topics: growing}, want: Progress{Running: true, Cancelling: true, Brokers: goal}},
		"no controller": {given: fixture{noController: true}, want: Progress{Running: true, Brokers: goal, Waiting: noController}},
		"out of touch":  {outOfTouch: true, want: Progress{Running: true, Brokers: goal, Waiting: noController}},
		"no host":       {given: fixture{voterOnly: goal}, want: Progress{Running: true, Brokers: goal, Waiting: []string{errNoHost.Error()}}},
	} {
		runInBubble(t, name, func(t *testing.T) {
			b := newMeasuredBroker(t, tt.given)
			b.outOfTouch = tt.outOfTouch
			got, err := Observe(t.Context(), b.router)
			require.NoError(t, err)
			require.Equal(t, tt.want, got)
		})
	}
}

func TestObserveAfterResizeReportsOnlyDrainedBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t, fixture{phase: partition.ResizeDone, drained: ids{4}})
		got, err := Observe(t.Context(), b.router)
		require.NoError(t, err)
		require.Equal(t, Progress{Drained: ids{4}}, got)
		require.Zero(t, b.images)

		b.oldResize = &partition.Resize{Phase: partition.ResizeRunning}
		got, err = Observe(t.Context(), b.router)
		require.NoError(t, err)
		require.Equal(t, Progress{Drained: ids{4}}, got, "the resize ended during the call")
	})
}

func TestMeasureSkipsBrokersThatAreDownOrDoNotRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := fixture{down: ids{2}}
		b, start := newFakeBroker(t, f), time.Now()
		b.statuses = statuses{5: {FreeBytes: 7, Replicas: []protocol.ReplicaStatus{{ID: idOf("a", 0), Bytes: -1}, {ID: idOf("a", 1), Bytes: 3}}}}
		require.Equal(t, usage{5: {free: 7, replicas: sizes{idOf("a", 0): 0, idOf("a", 1): 3}, unsound: []partition.ID{idOf("a", 0)}}}, measure(t.Context(), b.router, f.cluster(t)))
		require.Equal(t, ids{1, 3, 4, 5}, b.statusRequests)
		require.Equal(t, statusTimeout, time.Since(start))
	})
}

func TestAwaitReturnsAsSoonAsTheOutcomeIsKnown(t *testing.T) {
	const done = partition.ResizeDone
	resize, drain, keepsWaiting := request{Brokers: ids{3, 2, 1}}, request{Drain: 4}, context.DeadlineExceeded
	for name, tt := range map[string]struct {
		req  request
		next fixture
		want error
	}{
		"running":                          {resize, fixture{}, keepsWaiting},
		"done":                             {resize, fixture{phase: done, drained: ids{4}}, nil},
		"a stopped broker is registered":   {resize, fixture{phase: done, drained: ids{4}, down: ids{4}}, keepsWaiting},
		"cancelled":                        {resize, fixture{phase: partition.ResizeCancelling}, ErrInterrupted},
		"replaced by a smaller goal":       {resize, fixture{goal: ids{1, 2}}, ErrInterrupted},
		"replaced by a larger goal":        {resize, fixture{goal: ids{1, 2, 3, 4}}, ErrInterrupted},
		"another goal is done":             {resize, fixture{phase: done, goal: ids{1, 2, 4}}, ErrInterrupted},
		"a drain continues in a new goal":  {drain, fixture{goal: ids{1, 2}}, keepsWaiting},
		"a new goal keeps the broker":      {drain, fixture{goal: ids{1, 4}}, ErrInterrupted},
		"drained, and another resize runs": {drain, fixture{drained: ids{4}}, nil},
	} {
		runInBubble(t, name, func(t *testing.T) {
			const changeAfter = 3 * progressInterval / 2
			b, start := newMeasuredBroker(t, fixture{}), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 3*changeAfter)
			defer cancel()
			result := make(chan error, 1)
			go func() { result <- Await(ctx, b.router, tt.req, nil) }()
			advance(changeAfter)
			require.Empty(t, result)
			b.set(tt.next)
			require.ErrorIs(t, <-result, tt.want)
			if tt.want != keepsWaiting {
				require.Equal(t, changeAfter, time.Since(start))
			}
		})
	}
}

func TestAwaitReportsEachChangeOnceAndKeepsTheTotals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goal := ids{1, 2, 3}
		b := newMeasuredBroker(t, fixture{topics: oneTopic(1, 1, on(1), on(1))})
		var reports []Progress
		result := make(chan error, 1)
		go func() {
			result <- Await(t.Context(), b.router, request{Brokers: goal}, func(p Progress) { reports = append(reports, p) })
		}()
		for _, next := range []fixture{
			{topics: oneTopic(1, 1, on(2, 1, 3), on(1))},
			{phase: partition.ResizeDone, drained: ids{4}, down: ids{4}},
			{phase: partition.ResizeDone, drained: ids{4}},
		} {
			advance(3 * progressInterval)
			b.set(next)
		}
		require.NoError(t, <-result)
		require.Equal(t, []Progress{
			{Running: true, Brokers: goal, Partitions: 2, PartitionsLeft: 2, Bytes: 40, BytesLeft: 40},
			{Running: true, Brokers: goal, Partitions: 2, PartitionsLeft: 1, Bytes: 40, BytesLeft: 20},
			{Drained: ids{4}, Partitions: 2, Bytes: 40},
		}, reports)
	})
}

func TestAbandonedAwaitSaysThatTheResizeContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, req := newFakeBroker(t, fixture{down: ids{3}}), request{Brokers: ids{1, 2, 3}}
		ctx, cancel := context.WithTimeout(t.Context(), statusTimeout/2)
		defer cancel()
		err := Await(ctx, b.router, req, func(Progress) { t.Error("an interrupted measurement was reported") })
		require.EqualError(t, err, "the resize continues in the cluster; broker 3 is down; start it, or resize without it: context deadline exceeded; broker 1 at \"1\" has not responded")

		b.router.Close()
		err = Await(t.Context(), b.router, req, nil)
		require.ErrorIs(t, err, cluster.ErrClosed)
		require.ErrorContains(t, err, "the resize continues in the cluster")
	})
}

// A countingContext counts the contexts that were derived from it and have not ended.
type countingContext struct {
	context.Context
	children atomic.Int32
}

// Value hides the parent, so that package context registers children through AfterFunc.
func (*countingContext) Value(any) any { return nil }

func (c *countingContext) AfterFunc(func()) (stop func() bool) {
	c.children.Add(1)
	return func() bool { c.children.Add(-1); return true }
}

func TestAwaitLeavesNoTimerBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newFakeBroker(t, fixture{}), &countingContext{Context: t.Context()}
		go Await(ctx, b.router, request{Drain: 4}, nil)
		synctest.Wait()
		require.EqualValues(t, 1, ctx.children.Load())
		b.set(fixture{phase: partition.ResizeDone})
		require.Zero(t, ctx.children.Load())
	})
}
