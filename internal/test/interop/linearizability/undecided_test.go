package linearizability

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// The tests in this file check rule T19 of package txn, each with one interleaving.

// A stateFixture has a state in which Ann's value is 1. The controller coordinates all transactions, and
// another broker leads the state.
type stateFixture struct {
	*workload
	leader, coordinator samsa.BrokerID
	read                func(context.Context) (int, error) // Ann's latest value
}

func isState(topic string) bool { return topic == "totals" }

func total(key string, value int) samsa.Record {
	return samsa.Record{Topic: "totals", Key: []byte(key), Value: fmt.Append(nil, value)}
}

func newStateFixture(t *testing.T) *stateFixture {
	f := &stateFixture{workload: &workload{site: newSite(t, voters, true), ctx: t.Context()}}
	f.writer = f.dial(0)
	f.claimState(totals)
	f.coordinator = f.writer.Cluster().Controller
	f.leader = f.otherThan(f.coordinator)
	f.writer = f.client(f.coordinator)
	f.transferAll(f.coordinator, f.coordinator)
	f.transfer(f.coordinator, f.leader, isState)
	f.send(total("ann", 1))
	time.Sleep(2 * txn.MaxWait) // a new leader would wait for markers
	return f
}

// forEachRead runs a test for State.Get and for Table.Sync.
func forEachRead(t *testing.T, test func(*testing.T, *stateFixture)) {
	for _, name := range []string{registerGet, registerSync} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newStateFixture(t)
				f.read = f.readsOf(f.openApp(f.dial(f.coordinator)), totals)[name]
				f.requirePromptRead(1)
				test(t, f)
			})
		})
	}
}

func (f *stateFixture) send(rec samsa.Record) {
	producer, err := f.writer.NewProducer(samsa.ProducerConfig{})
	require.NoError(f.t, err)
	_, err = producer.Send(f.ctx, rec)
	require.NoError(f.t, err)
	require.NoError(f.t, producer.Close())
}

func (f *stateFixture) begin(recs ...samsa.Record) txtest.Transaction {
	return txtest.Begin(f.t, f.writer, samsa.TransactorConfig{}, recs...)
}

func (f *stateFixture) requirePromptRead(want int) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.ctx, 3*txn.VerdictCheckInterval)
	defer cancel()
	value, err := f.read(ctx)
	require.NoError(f.t, err)
	require.Equal(f.t, want, value)
}

// requireReadAfter requires that a read waits for unblock, and then returns want.
func (f *stateFixture) requireReadAfter(unblock func(), want int) {
	f.t.Helper()
	var unblocked atomic.Bool
	var unblocking sync.WaitGroup
	defer unblocking.Wait()
	unblocking.Go(func() {
		time.Sleep(time.Second)
		unblocked.Store(true)
		unblock()
	})
	ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
	defer cancel()
	value, err := f.read(ctx)
	require.NoError(f.t, err)
	require.Equal(f.t, want, value)
	require.True(f.t, unblocked.Load(), "the read has not waited")
}

// holdMarkers delays all markers for the state's present leader until release is called.
func (f *stateFixture) holdMarkers() (release func()) {
	held, release := context.WithCancel(f.ctx)
	f.intercept(protocol.MarkTransaction.Kind, func(ctx context.Context, to transport.Addr, _ transport.Frame) error {
		if to == addrOf(f.leader) {
			select {
			case <-held.Done():
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
	return release
}

func (f *stateFixture) countRequests(kind transport.Kind) *atomic.Int32 {
	count := new(atomic.Int32)
	f.intercept(kind, func(context.Context, transport.Addr, transport.Frame) error {
		count.Add(1)
		time.Sleep(time.Millisecond)
		return nil
	})
	return count
}

// withholdMetadata lets the state's leader be replaced, in any partition, without its knowledge.
func (f *stateFixture) withholdMetadata() {
	f.stuck.Store(int32(f.leader))
	f.network.Lose(f.isLost)
}

func (f *stateFixture) coordinatorRecords() (n samsa.Offset) {
	for _, p := range unexported.KnownPartitions(f.writer, "__consumer_offsets") {
		info, err := p.Info(f.ctx)
		require.NoError(f.t, err)
		n += info.End
	}
	return n
}

func TestReadSkipsTransactionsWithoutVerdict(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		first := f.begin(total("ann", 2))
		f.requirePromptRead(1) // it has not joined yet

		f.begin(total("ann", 3)).Abort()
		second := f.begin(total("ann", 4))
		time.Sleep(5 * time.Second)
		before := f.coordinatorRecords()
		f.requirePromptRead(1)
		require.Equal(t, before, f.coordinatorRecords())

		require.NoError(t, first.Commit())
		f.requirePromptRead(2)
		require.NoError(t, second.Commit())
		f.requirePromptRead(4)
	})
}

func TestFirstReadSkipsTheFirstTransactionOfAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStateFixture(t)
		mark := samsa.Record{Topic: topics.StateOwnerTopic("totals"), Value: []byte("{}")}
		f.begin(total("ann", 2), mark)
		began := time.Now()
		for _, f.read = range f.readsOf(f.openApp(f.dial(0)), totals) {
			f.requirePromptRead(1)
		}
		require.Less(t, time.Since(began), time.Second, "including the time to open the table")
	})
}

func TestReadWaitsForARecordBehindAnOpenTransaction(t *testing.T) {
	forEachRead(t, func(_ *testing.T, f *stateFixture) {
		open := f.begin(total("bob", 1))
		f.requirePromptRead(1)
		f.send(total("ann", 2))
		f.requireReadAfter(open.Abort, 2)
	})
}

func TestReadWaitsForACommitBehindAnOpenTransaction(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		open := f.begin(total("bob", 1))
		behind := f.begin(total("ann", 2))
		f.requirePromptRead(1)
		require.NoError(t, behind.Commit())
		f.requireReadAfter(open.Abort, 2)
	})
}

func TestReadWaitsForTheMarkerOfACommit(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		release := f.holdMarkers()
		tx := f.begin(total("ann", 2))
		f.requirePromptRead(1)
		require.NoError(t, tx.Commit())
		f.requireReadAfter(release, 2)
	})
}

func TestReadNoticesAMarkerThatOvertakesItsRequest(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		open := f.begin(total("bob", 1))
		release := f.holdMarkers()
		require.NoError(t, f.begin(total("ann", 2)).Commit())
		f.intercept(protocol.CheckVerdict.Kind, func(context.Context, transport.Addr, transport.Frame) error {
			release()
			time.Sleep(100 * time.Millisecond)
			return nil
		})
		f.requireReadAfter(open.Abort, 2)
	})
}

func TestReadDistrustsAReplacedCoordinator(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		f.transfer(f.coordinator, f.leader, topics.IsInternal)
		tx := f.begin(total("ann", 2))
		time.Sleep(time.Second)
		release := f.holdMarkers()
		f.withholdMetadata()
		f.transfer(f.coordinator, f.coordinator, topics.IsInternal)
		require.NoError(t, tx.Commit())
		f.requireReadAfter(release, 2)
	})
}

func TestReadDistrustsALeaderThatIsReplacedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStateFixture(t)
		// The leader's own client keeps its request there, while the successor gets the marker.
		f.read = f.readsOf(f.openApp(f.client(f.leader)), totals)[registerGet]
		f.requirePromptRead(1)
		f.holdMarkers()
		require.NoError(t, f.begin(total("ann", 2)).Commit())
		f.withholdMetadata()
		f.requireReadAfter(func() {
			f.transfer(f.coordinator, f.coordinator, isState)
			time.Sleep(2 * time.Second)
			f.heal()
		}, 2)
	})
}

func TestReadWaitsIfTheCoordinatorRunsAnEarlierRelease(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		f.intercept(protocol.CheckVerdict.Kind, rejectAsUnknown)
		f.requireReadAfter(f.begin(total("ann", 2)).Abort, 1)
	})
}

func TestSyncWaitsIfTheLeaderRunsAnEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newStateFixture(t)
		f.read = f.readsOf(f.openApp(f.dial(0)), totals)[registerSync]
		f.intercept(protocol.FindCommittedEnd.Kind, rejectAsUnknown)
		f.requireReadAfter(f.begin(total("ann", 2)).Abort, 1)
	})
}

func rejectAsUnknown(context.Context, transport.Addr, transport.Frame) error {
	return transport.ErrUnknownKind
}

func TestConcurrentReadsShareTheRequestForAVerdict(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		f.begin(total("ann", 2))
		requests := f.countRequests(protocol.CheckVerdict.Kind)
		var reads sync.WaitGroup
		for range 50 {
			reads.Go(func() { f.requirePromptRead(1) })
		}
		reads.Wait()
		require.Contains(t, []int32{1, 2}, requests.Load())
	})
}

func TestReadNeedsNoVerdictOfAShortTransaction(t *testing.T) {
	forEachRead(t, func(t *testing.T, f *stateFixture) {
		const duration = 10 * time.Millisecond
		verdicts := f.countRequests(protocol.CheckVerdict.Kind)
		ends := f.countRequests(protocol.FindCommittedEnd.Kind)
		tx := f.begin(total("ann", 2))
		time.AfterFunc(duration, func() { _ = tx.Commit() })
		began := time.Now()
		f.requirePromptRead(2)
		require.Less(t, time.Since(began), 2*duration)
		time.Sleep(time.Second)
		require.Zero(t, verdicts.Load()+ends.Load())
	})
}
