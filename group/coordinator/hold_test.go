package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
)

// The senders of holds.
const (
	alice = 1
	bob   = 2
)

func (f *fixture) acquire(token, sender uint64) {
	f.Hold(f.now, token, txn.HoldRequest{Sender: sender, Hold: true})
}

func (f *fixture) release(token, sender uint64) {
	f.Hold(f.now, token, txn.HoldRequest{Sender: sender})
}

func (f *fixture) replied(token uint64) bool { return f.responses[token] != nil }

func (f *fixture) commitState() any {
	f.release(0, 0)
	return f.responses[0]
}

func TestHoldResponseDescribesCommits(t *testing.T) {
	require.Equal(t, txn.HoldResponse{Version: firstVersion, Settled: true}, newFixture(t).commitState())

	f := newFixture(t, "a")
	f.commit(1, "a")
	require.Equal(t, txn.HoldResponse{Version: firstVersion + 1, InUse: true}, f.commitState())
	f.beginTerm()
	require.Equal(t, txn.HoldResponse{Version: firstVersion, InUse: true}, f.commitState(), "a loaded commit lacks markers too")
	f.MarkersDelivered(f.now, "a", 1)
	require.Equal(t, txn.HoldResponse{Version: firstVersion, Settled: true, InUse: true}, f.commitState())
}

func TestHoldDelaysCommitsUntilAllSendersRelease(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.acquire(1, alice)
	f.acquire(2, bob)
	f.commit(3, "b")
	f.commit(4, "a")
	f.release(5, alice)
	f.expect("reply 1 after 0", "reply 2 after 0", "reply 5 after 0")

	f.release(6, bob)
	f.expect(
		"reply 6 after 0",
		"append 1", "reply 3 after 1", "markers of b after 1",
		"append 2", "reply 4 after 2", "markers of a after 2",
	)
	require.Equal(t, f.responses[2], f.responses[6], "nothing has committed during the hold")
	require.Equal(t, txn.HoldResponse{Version: firstVersion + 2, InUse: true}, f.commitState())
}

func TestHoldIgnoresAborts(t *testing.T) {
	f := newFixture(t, "a")
	f.acquire(1, alice)
	f.send(2, "a", txn.EndRequest{Producer: f.producers["a"]})
	require.True(t, f.replied(2))
	require.Equal(t, f.responses[1], f.commitState())
}

func TestHoldWaitsForMarkersOfAllEarlierCommits(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.commit(1, "a")
	f.commit(2, "b")
	f.acquire(3, alice)
	f.acquire(4, bob)
	f.MarkersDelivered(f.now, "a", 1)
	f.MarkersDelivered(f.now, "b", 0) // of an earlier transaction
	require.False(t, f.replied(3))
	f.MarkersDelivered(f.now, "b", 1)
	require.True(t, f.responses[3].(txn.HoldResponse).Settled)
	require.Equal(t, f.responses[3], f.responses[4])
}

func TestExpiredHoldRepliesUnsettled(t *testing.T) {
	f := newFixture(t, "a")
	f.commit(1, "a")
	f.acquire(2, alice)
	f.sleep(txn.MaxHold)
	require.False(t, f.responses[2].(txn.HoldResponse).Settled)
}

func TestHoldExpiresUnlessItsSenderRenewsIt(t *testing.T) {
	const interval = txn.MaxHold / 2
	for name, tt := range map[string]struct {
		senders []uint64 // one request per interval, after the first one of alice
		lasts   time.Duration
	}{
		"no renewal":               {nil, txn.MaxHold},
		"renewal":                  {[]uint64{alice}, interval + txn.MaxHold},
		"another sender":           {[]uint64{bob}, txn.MaxHold},
		"renewals up to the limit": {slices.Repeat([]uint64{alice}, int(txn.MaxRenewedHold/interval)-1), txn.MaxRenewedHold},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "a")
			end := f.now.Add(tt.lasts)
			f.acquire(0, alice)
			f.commit(1, "a")
			for _, sender := range tt.senders {
				f.sleep(interval)
				f.acquire(0, sender)
			}
			f.sleep(end.Sub(f.now) - 1)
			require.False(t, f.replied(1))
			f.sleep(1)
			require.True(t, f.replied(1))
		})
	}
}

func TestHoldDropsCanceledCommit(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.Cancel(9) // without a hold
	f.acquire(1, alice)
	f.commit(2, "a")
	f.commit(3, "b")
	f.Cancel(2)
	f.sleep(txn.MaxHold)
	f.expect("reply 1 after 0", "append 1", "reply 3 after 1", "markers of b after 1")
}
