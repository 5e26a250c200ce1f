package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

var askAgain = ResolveResponse{Code: partition.TransactionCompleting}

// behindMarkers returns a driver in which transaction 1 has just become readable, and alice has epoch 1.
func behindMarkers(t *testing.T) *driver {
	d := deferring(t)
	d.commitTo(epoch(0), left)
	d.sleep(MaxWait / 2)
	d.step(Readable{Serial: 1})
	require.Equal(t, EndResponse{Producer: epoch(1), Verdict: Committed, MayDefer: true}, d.responses[d.lastToken])
	return d
}

func (d *driver) abortWith(id Identity, all ...Participant) any {
	return d.send(EndRequest{Producer: id, Bump: true, AwaitMarkers: true, UntilReadable: true, Unjoined: all})
}

func TestQueuedTransactionIsAbortedOnceTheMarkersStall(t *testing.T) {
	d := behindMarkers(t)
	d.sleep(MaxStall - time.Millisecond)
	require.Equal(t, askAgain, d.resolve(epoch(1), other, time.Second))
	require.Nil(t, d.commitTo(epoch(1), other))
	commit := d.lastToken

	d.sleep(time.Millisecond)
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(1), other, time.Second))
	require.Contains(t, d.out.AbortReason, "blocks readers")
	d.sleep(MaxWait)
	aborted := EndResponse{Code: partition.TransactionAborted, Producer: epoch(2), Verdict: Aborted}
	require.Equal(t, aborted, d.responses[commit], "and the next transaction must join first")
	require.False(t, d.Completing(d.now))

	d.reload()
	require.True(t, d.markers.Marker.Commit, "the previous transaction keeps its verdict")
	d.commitTo(epoch(1), other)
	aborted.MayDefer = true
	require.Equal(t, aborted, d.mark())
}

func TestQueuedTransactionCommitsIfTheMarkersArriveInTime(t *testing.T) {
	d := behindMarkers(t)
	require.Equal(t, askAgain, d.resolve(epoch(1), other, 0))
	d.sleep(MaxStall - time.Millisecond)
	d.mark()
	require.Equal(t, Idle, d.Info(d.now).Phase)
	d.commitTo(epoch(1), other)
	d.step(Readable{Serial: 2})
	require.Equal(t, EndResponse{Producer: epoch(2), Verdict: Committed, MayDefer: true}, d.responses[d.lastToken])
}

func TestNewCoordinatorGivesTheMarkersTimeBeforeItAborts(t *testing.T) {
	d := behindMarkers(t)
	d.sleep(2 * MaxStall)
	d.reload()
	require.Equal(t, askAgain, d.resolve(epoch(1), other, 2*MaxStall))
}

func TestAbortWaitsForOldMarkersOnlyUntilTheyAreOverdue(t *testing.T) {
	d := behindMarkers(t)
	require.Nil(t, d.abortWith(epoch(1), other))
	require.Empty(t, d.out.Records)
	d.sleep(MaxWait)
	require.Equal(t, EndResponse{Producer: epoch(2), Verdict: Aborted}, d.responses[d.lastToken])
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(1), other, 0))

	d.abortWith(epoch(2), other)
	require.Equal(t, epoch(3), d.Info(d.now).Producer, "at once")

	d = behindMarkers(t)
	d.abortWith(epoch(1), other)
	d.mark()
	require.Equal(t, []Participant{other}, d.markers.Participants, "usually an abort gets markers")
}

func TestQueuedTransactionIsListedAndAnOperatorCanAbortIt(t *testing.T) {
	d := behindMarkers(t)
	require.Equal(t, Response{Code: partition.InvalidTransactionState}, d.sendAndWait(AbortRequest{Serial: 2}), "none is queued")

	d = behindMarkers(t)
	for _, p := range []Participant{other, left, other} {
		require.Equal(t, askAgain, d.resolve(epoch(1), p, 300*time.Millisecond))
	}
	require.False(t, d.Completing(d.now))
	want := Info{
		Name: "t", Producer: epoch(1), TimeoutMs: int32(testTimeout.Milliseconds()),
		Phase: Open, Serial: 2, Writer: epoch(1), StartedMs: d.now.UnixMilli() - 300, AgeMs: 300, Participants: []Participant{left, other},
	}
	require.Equal(t, want, d.Info(d.now))

	require.Equal(t, Response{}, d.sendAndWait(AbortRequest{Serial: 2}))
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(1), other, 0))
	require.Equal(t, Committed, d.Info(d.now).Verdict, "the previous transaction is listed again")
}

func (d *driver) sendAndWait(message any) any {
	d.send(message)
	d.sleep(MaxWait)
	return d.responses[d.lastToken]
}

func TestMarkersThatHaveStalledSuspendDeferral(t *testing.T) {
	d := behindMarkers(t)
	d.sleep(MaxStall)
	d.mark()
	d.commitTo(epoch(1), left)
	d.step(Readable{Serial: 2})
	require.Equal(t, EndResponse{Producer: epoch(2), Verdict: Committed}, d.responses[d.lastToken])

	d.mark()
	d.sleep(stallMemory)
	d.commitTo(epoch(2), left)
	d.step(Readable{Serial: 3})
	require.Equal(t, EndResponse{Producer: epoch(3), Verdict: Committed, MayDefer: true}, d.responses[d.lastToken])
}
