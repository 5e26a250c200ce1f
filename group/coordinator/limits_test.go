package coordinator

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/stretchr/testify/require"
)

func TestTimersDropCanceledEntries(t *testing.T) {
	var timers Timers
	timers.Set("kept", time.Unix(1, 0))
	for i := range 1000 {
		timers.Set(fmt.Sprint(i), time.Unix(2, 0))
		timers.Set(fmt.Sprint(i), time.Time{})
	}
	require.Less(t, len(timers.heap), 100)
	due, _ := timers.PopDue(time.Unix(2, 0))
	require.Equal(t, []string{"kept"}, due)
}

func newLimitedFixture(t *testing.T, limit int64) *fixture {
	f := newFixture(t)
	f.meter = limits.NewMeter(limits.Amounts{limits.TransactionalIDs: limit, limits.Transactions: limit}, func(limits.Kind, int64) {})
	f.beginTerm()
	return f
}

func (f *fixture) initID(name string, owner byte, previous txn.Identity) txn.InitResponse {
	f.send(0, name, txn.InitRequest{Owner: partition.UUID{owner}, Previous: previous, TimeoutMs: int32(testTimeout.Milliseconds())})
	resp, _ := f.responses[0].(txn.InitResponse)
	f.producers[name] = resp.Producer
	return resp
}

// runTransaction initializes an ID if necessary, and commits the transaction with the given serial.
func (f *fixture) runTransaction(name string, serial int64) {
	require.Equal(f.t, partition.OK, f.initID(name, 1, txn.Identity{}).Code, name)
	f.send(0, name, txn.JoinRequest{Producer: f.producers[name], Add: true, Participants: []txn.Participant{{}}})
	f.commit(0, name)
	f.MarkersDelivered(f.now, name, serial)
}

func TestIDPerCheckpointStaysWithinLimit(t *testing.T) {
	f := newLimitedFixture(t, 300)
	f.runTransaction("reused", 1)
	f.runTransaction("reused", 2)
	f.runTransaction("taken over", 1)
	f.initID("taken over", 2, txn.Identity{})
	for i := range 1000 {
		f.runTransaction(fmt.Sprint("checkpoint-", i), 1)
		f.sleep(time.Minute)
	}
	require.InDelta(t, 190, len(f.byName), 10, "IDs stay for as long as there is space")
	require.Subset(t, f.list(txn.ListRequest{}), []string{"reused", "taken over", "checkpoint-830"})
}

func TestVerdictSurvivesOutageAtLimit(t *testing.T) {
	f, a, b := newLimitedFixture(t, 2), txn.RandomNamePrefix+"a", txn.RandomNamePrefix+"b"
	f.runTransaction(a, 1)
	f.runTransaction(b, 1)
	f.sleep(10 * time.Minute)
	f.beginTerm()
	f.commit(1, b)
	f.commit(1, a)
	require.Equal(t, txn.Committed, f.responses[1].(txn.EndResponse).Verdict)
}

func TestOwnerOfExpiredIDReturnsAtLimit(t *testing.T) {
	f, name := newLimitedFixture(t, 2), func(i int) string { return fmt.Sprint(txn.RandomNamePrefix, i) }
	first := f.initID(name(0), 1, txn.Identity{}).Producer
	f.initID(name(1), 1, txn.Identity{})
	f.sleep(testTimeout + txn.MinRandomNameExpiry - time.Second)
	require.Contains(t, f.initID(name(2), 1, txn.Identity{}).Code.Error(), "MaxTransactionalIDs", "a transaction may be about to write")
	f.sleep(time.Second)
	require.Equal(t, partition.OK, f.initID(name(2), 1, txn.Identity{}).Code)
	require.NotContains(t, f.byName, name(0))
	require.Equal(t, partition.OK, f.initID(name(0), 1, first).Code)
}

func TestEarlyExpiryLeavesOneIDForBackups(t *testing.T) {
	f := newLimitedFixture(t, 1)
	f.runTransaction(txn.RandomNamePrefix, 1)
	f.sleep(10 * time.Minute)
	f.commit(0, "unknown")
	require.Len(t, f.byName, 1)
}

func TestUsageOfIDsAgreesWithRecount(t *testing.T) {
	for seed := range uint64(20) {
		f, random := newLimitedFixture(t, 5), rand.New(rand.NewPCG(seed, 0))
		for range 500 {
			name := fmt.Sprint([]string{"id", txn.RandomNamePrefix}[random.IntN(2)], random.IntN(7))
			switch n := random.IntN(40); {
			case n < 10:
				f.initID(name, byte(1+n%2), txn.Identity{})
			case n < 22:
				f.send(1, name, txn.JoinRequest{Producer: f.producers[name], Add: true, Participants: []txn.Participant{{Group: fmt.Sprint(n)}}})
			case n < 28:
				f.send(1, name, txn.EndRequest{Producer: f.producers[name], Commit: n%2 == 0})
			case n < 37 && f.byName[name] != nil:
				f.MarkersDelivered(f.now, name, f.byName[name].Info(f.now).Serial)
			case n < 39:
				f.sleep(time.Second << random.IntN(21))
			default:
				f.beginTerm()
			}
			want := len(f.byName)
			for _, c := range f.byName {
				want += 2 * len(c.Info(f.now).Participants)
			}
			used := f.meter.Statuses(0)
			require.EqualValues(t, want, used[limits.TransactionalIDs].Used+used[limits.Transactions].Used, "seed %d", seed)
		}
	}
}

func TestEarlyExpirySparesOpenTransactionsAndOtherKinds(t *testing.T) {
	const name = txn.RandomNamePrefix + "1"
	f := newLimitedFixture(t, 300)
	require.Equal(t, partition.OK, f.initID(name, 1, txn.Identity{}).Code)
	mayExpire := func(kind limits.Kind) bool {
		_, ok := f.byName[name].MayExpireEarly(f.now.Add(time.Hour), kind)
		return ok
	}
	require.True(t, mayExpire(limits.Transactions))
	require.False(t, mayExpire(limits.TransactionalIDs), "a generated ID does not count toward that limit")

	f.send(0, name, txn.JoinRequest{Producer: f.producers[name], Add: true, Participants: []txn.Participant{{}}})
	require.False(t, mayExpire(limits.Transactions))
}
