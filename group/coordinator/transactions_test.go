package coordinator

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

const (
	testTimeout  = time.Minute
	firstVersion = 100
)

var (
	participant = txn.Participant{Group: "g"}
	ownerHome   = txn.Home{Broker: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{}.WithStartCount(1)}
)

// A fixture runs Transactions on a fakeHost, and ticks only when it is requested to.
type fixture struct {
	*fakeHost
	*Transactions
	now, nextTick time.Time
	producers     map[string]txn.Identity
	loaded        []log.Record
	meter         *limits.Meter
}

// newFixture returns a new term, in which each of the named IDs has an open transaction with serial 1.
func newFixture(t *testing.T, names ...string) *fixture {
	f := &fixture{fakeHost: &fakeHost{t: t}, now: second(1000), producers: map[string]txn.Identity{}}
	f.beginTerm()
	for _, name := range names {
		f.send(0, name, txn.InitRequest{Owner: partition.UUID{1}, Home: ownerHome, TimeoutMs: int32(testTimeout.Milliseconds())})
		f.producers[name] = f.responses[0].(txn.InitResponse).Producer
		f.send(0, name, txn.JoinRequest{Producer: f.producers[name], Add: true, Participants: []txn.Participant{participant}})
	}
	f.beginTerm()
	return f
}

// beginTerm loads all records so far. Offsets start at 0 again.
func (f *fixture) beginTerm() {
	f.loaded = append(f.loaded, slices.Concat(f.batches...)...)
	f.nextTick = time.Time{}
	if f.Transactions != nil {
		f.ReleaseUsage()
	}
	host, sequencer := newFakeHost(f.t)
	f.fakeHost = host
	f.Transactions = NewTransactions(sequencer, TransactionConfig{
		NewProducerID: func() int64 { return int64(len(f.producers) + 1) },
		Meter:         f.meter,
		FirstVersion:  firstVersion,
		ScheduleTick:  f.scheduleTick,
		OnForcedAbort: func(info txn.Info, _ string) { f.record("aborted %s", info.Name) },
	})
	for _, r := range f.loaded {
		if name, ok := txn.NameOfRecord(r.Key); ok {
			require.NoError(f.t, f.Load(name, r))
		}
	}
	f.Start(f.now)
}

func (f *fixture) scheduleTick(at time.Time) { f.nextTick = times.Earlier(f.nextTick, at) }

func (f *fixture) sleep(d time.Duration) {
	end := f.now.Add(d)
	for !f.nextTick.IsZero() && !f.nextTick.After(end) {
		f.now, f.nextTick = f.nextTick, time.Time{}
		f.scheduleTick(f.Tick(f.now))
	}
	f.now = end
}

func (f *fixture) send(token uint64, name string, message any) {
	f.Handle(f.now, name, txn.Request{Token: token, Message: message})
}

func (f *fixture) commit(token uint64, name string) {
	f.send(token, name, txn.EndRequest{Producer: f.producers[name], Commit: true})
}

func (f *fixture) list(r txn.ListRequest) (names []string) {
	f.List(f.now, 0, r)
	for _, info := range f.responses[0].(txn.ListResponse).Transactions {
		names = append(names, info.Name)
	}
	return names
}

func TestMarkersWaitForTheVerdict(t *testing.T) {
	f := newFixture(t, "a")
	f.commit(1, "a")
	f.expect("append 1", "reply 1 after 1", "markers of a after 1")
}

func TestReplyWithoutRecordWaitsForBarrier(t *testing.T) {
	f := newFixture(t, "a")
	f.send(1, "a", txn.EndRequest{Producer: txn.Identity{ID: 99}})
	f.expect("barrier 1", "reply 1 after 1")

	f.send(2, "a", txn.JoinRequest{Producer: f.producers["a"], Participants: []txn.Participant{participant}})
	f.expect("reply 2 after 1") // the one exemption of rule T10
}

func TestResolveWaitsForBarrierUnlessMarkerIsOwed(t *testing.T) {
	f := newFixture(t, "a", "b")
	for _, producer := range f.producers {
		f.Resolve(f.now, 1, txn.ResolveRequest{ProducerID: producer.ID, Participant: participant})
		f.expect("reply 1 after 0")
		require.Equal(t, txn.ResolveResponse{Owed: true}, f.responses[1])
	}

	f.Resolve(f.now, 2, txn.ResolveRequest{ProducerID: 99, Participant: participant})
	f.expect("barrier 1", "reply 2 after 1")
	require.Equal(t, txn.ResolveResponse{}, f.responses[2])
}

func TestDeliveredMarkersReleaseAllWaitingRequests(t *testing.T) {
	f := newFixture(t, "a")
	end := txn.EndRequest{Producer: f.producers["a"], AwaitMarkers: true}
	f.send(1, "a", end)
	f.send(2, "a", end)
	f.expect("append 1", "markers of a after 1", "barrier 2")
	f.MarkersDelivered(f.now, "a", 1)
	f.expect("reply 1 after 2", "reply 2 after 2")
	f.sleep(txn.MaxWait)
	f.expect("append 3") // the phase Idle, and no second reply
}

func TestStartRepeatsMarkersInNameOrder(t *testing.T) {
	f := newFixture(t, "c", "b", "a")
	f.commit(1, "c")
	f.commit(2, "a")
	f.beginTerm()
	f.expect("markers of a after 0", "markers of c after 0")
}

func TestTickAbortsTransactionsAtTheirTimeout(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.sleep(testTimeout - 1)
	f.expect()
	f.sleep(1)
	f.expect("append 1", "markers of a after 1", "aborted a", "append 2", "markers of b after 2", "aborted b")
}

func TestAbortIsNotReportedIfItsAppendFails(t *testing.T) {
	f := newFixture(t, "a")
	f.capacity, f.err = 0, partition.NotLeader
	f.sleep(testTimeout)
	f.expect("failed")
}

func TestBrokerRestartAbortsTransactionsInNameOrder(t *testing.T) {
	f := newFixture(t, "c", "b", "a")
	f.BrokersChanged(f.now, []partition.Broker{{ID: 1, Directory: ownerHome.Directory, Incarnation: partition.UUID{}.WithStartCount(2)}})
	f.expect(
		"append 1", "markers of a after 1", "aborted a",
		"append 2", "markers of b after 2", "aborted b",
		"append 3", "markers of c after 3", "aborted c",
	)
}

func TestListFiltersByNameAndPhase(t *testing.T) {
	f := newFixture(t, "open", "idle")
	f.commit(1, "idle")
	f.MarkersDelivered(f.now, "idle", 1)
	require.Equal(t, []string{"idle", "open"}, f.list(txn.ListRequest{}))
	require.Equal(t, []string{"open"}, f.list(txn.ListRequest{Unfinished: true}))
	require.Equal(t, []string{"idle"}, f.list(txn.ListRequest{Name: "idle"}))
	require.Empty(t, f.list(txn.ListRequest{Name: "unknown"}))
}

func TestTransactionsKeepNoStateForUnknownOrExpiredIDs(t *testing.T) {
	f := newFixture(t, "a")
	f.commit(1, "unknown")
	f.commit(2, "a")
	f.MarkersDelivered(f.now, "a", 1)
	f.sleep(2 * txn.NameExpiry)
	require.Empty(t, f.list(txn.ListRequest{}))
	require.Zero(t, f.nextTick)
}

func TestResolveAffectsOnlyTheIDThatTheBatchHasNamed(t *testing.T) {
	f := newFixture(t, "a", "b")
	ask := txn.ResolveRequest{ProducerID: f.producers["a"].ID, MayBeUnjoined: true}
	for name, code := range map[string]partition.Code{"": partition.TransactionCompleting, "a": partition.TransactionCompleting, "b": partition.OK, "unknown": partition.OK} {
		ask.Name = name
		f.Resolve(f.now, 1, ask)
		require.Equal(t, txn.ResolveResponse{Code: code}, f.responses[1], name)
	}
}

func TestResolveAbortsTheUnjoinedTransactionOfAnExitedProcess(t *testing.T) {
	f := newFixture(t)
	f.send(1, "a", txn.InitRequest{Owner: partition.UUID{1}, Home: ownerHome, TimeoutMs: int32(testTimeout.Milliseconds())})
	f.BrokersChanged(f.now, []partition.Broker{{ID: 1, Directory: ownerHome.Directory, Incarnation: partition.UUID{}.WithStartCount(2)}})
	f.Resolve(f.now, 2, txn.ResolveRequest{ProducerID: f.responses[1].(txn.InitResponse).Producer.ID, MayBeUnjoined: true})
	require.Contains(t, f.events, "aborted a")
}

func TestLocalJoinSharesABatchWithItsParticipant(t *testing.T) {
	f := newFixture(t, "a")
	f.send(1, "a", txn.EndRequest{Producer: f.producers["a"], Commit: true, Bump: true})
	join := txn.JoinRequest{Name: "a", Producer: f.responses[1].(txn.EndResponse).Producer, Add: true, Participants: []txn.Participant{participant}}
	pending := log.Record{Key: []byte("pending")}
	joined := func(resp txn.JoinResponse) {
		f.sequencer.Append([]log.Record{pending})
		f.sequencer.Reply(2, resp)
	}
	f.events = nil
	require.True(t, f.JoinLocally(f.now, 2, join, joined))
	require.Empty(t, f.events, "it waits for the previous markers")

	f.MarkersDelivered(f.now, "a", 1)
	require.Equal(t, []string{"append 2", "reply 2 after 2"}, f.events)
	require.Equal(t, txn.JoinResponse{Serial: 2}, f.responses[2])
	require.Len(t, f.batches[1], 3, "the participant, the state and the pending offsets")
	require.Empty(t, f.localJoins)

	join.Name = "elsewhere"
	require.False(t, f.JoinLocally(f.now, 3, join, joined))
}

func TestLocalGroupGetsItsMarkerInTheBatchOfTheVerdict(t *testing.T) {
	for _, local := range []bool{true, false} {
		f := newFixture(t)
		f.cfg.MarkLocally = func(group string, m log.Marker) bool {
			if local {
				f.sequencer.Append([]log.Record{{Key: []byte(group)}})
			}
			return local
		}
		f.send(1, "a", txn.InitRequest{Owner: partition.UUID{1}, TimeoutMs: 1000})
		remote := txn.Participant{Partition: partition.ID{Partition: 1}}
		f.send(2, "a", txn.EndRequest{Producer: f.responses[1].(txn.InitResponse).Producer, Commit: true, Bump: true, Unjoined: []txn.Participant{participant, remote}})
		require.Len(t, f.batches, 2)
		require.Equal(t, local, slices.ContainsFunc(f.batches[1], func(r log.Record) bool { return string(r.Key) == participant.Group }))
		require.Equal(t, !local, slices.Contains(f.markers.Participants, participant))
		require.Contains(t, f.markers.Participants, remote)
	}
}
