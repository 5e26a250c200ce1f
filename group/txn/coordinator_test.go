package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var (
	alice, bob = partition.UUID{1}, partition.UUID{2}
	left       = Participant{Partition: partition.ID{Topic: partition.UUID{9}}}
	right      = Participant{Group: "g"}
)

const testTimeout = 10 * time.Second

// A driver steps one coordinator. Producer IDs are 100, 200 and so on, and the last epoch is 3.
type driver struct {
	*Coordinator
	t         *testing.T
	name      string
	now       time.Time
	lastID    int64
	lastToken uint64
	stored    []log.Record
	responses map[uint64]any
	out       Output   // of the latest step
	markers   *Markers // the latest ones
}

func newDriver(t *testing.T, name string) *driver {
	d := &driver{t: t, name: name, now: time.Unix(1_700_000_000, 0), responses: make(map[uint64]any)}
	d.reload()
	return d
}

// reload replaces the coordinator with one that has only the stored records.
func (d *driver) reload() {
	d.Coordinator = NewCoordinator(d.name, Config{
		LastEpoch: 3, NewProducerID: func() int64 { d.lastID += 100; return d.lastID },
	})
	for _, rec := range d.stored {
		name, ok := NameOfRecord(rec.Key)
		require.True(d.t, ok)
		require.Equal(d.t, d.name, name)
		require.NoError(d.t, d.Load(rec))
	}
	d.step(Loaded{})
}

func (d *driver) step(in Input) {
	d.out = d.Step(d.now, in)
	d.stored = append(d.stored, d.out.Records...)
	if d.out.Markers != nil {
		d.markers = d.out.Markers
	}
	for _, r := range d.out.Replies {
		require.NotContains(d.t, d.responses, r.Token)
		d.responses[r.Token] = r.Response
	}
}

// send returns the response, or nil if the request waits.
func (d *driver) send(message any) any {
	d.lastToken++
	d.step(Request{Token: d.lastToken, Message: message})
	return d.responses[d.lastToken]
}

// mark completes the markers, and returns the response to the latest request.
func (d *driver) mark() any {
	d.step(Marked{Serial: d.markers.Marker.Serial})
	return d.responses[d.lastToken]
}

// sleep advances the clock, with a Tick whenever the coordinator has asked for one.
func (d *driver) sleep(duration time.Duration) {
	end := d.now.Add(duration)
	for wake := d.out.Wake; !wake.IsZero() && !wake.After(end); wake = d.out.Wake {
		d.now = wake
		d.step(Tick{})
	}
	d.now = end
}

func (d *driver) init(owner partition.UUID, previous Identity) any {
	return d.send(InitRequest{Owner: owner, Previous: previous, TimeoutMs: int32(testTimeout.Milliseconds())})
}

func (d *driver) add(id Identity, all ...Participant) any {
	return d.send(JoinRequest{Producer: id, Add: true, Participants: all})
}

// owes asks as a group does.
func (d *driver) owes(producerID int64, p Participant) bool {
	return d.send(ResolveRequest{ProducerID: producerID, Participant: p}).(ResolveResponse).Owed
}

func epoch(n int16) Identity { return Identity{ID: 100, Epoch: n} }

// opened returns a driver in which alice has opened transaction 1 with epoch 0.
func opened(t *testing.T) *driver {
	d := newDriver(t, "t")
	require.Equal(t, InitResponse{Producer: epoch(0), MayDefer: true}, d.init(alice, Identity{}))
	require.Equal(t, JoinResponse{Serial: 1}, d.add(epoch(0), left))
	return d
}

func TestInitValidatesItsRequest(t *testing.T) {
	d := newDriver(t, "t")
	for _, ms := range []int32{-1, 0} {
		require.Equal(t, InitResponse{Code: partition.InvalidTransactionTimeout}, d.send(InitRequest{Owner: alice, TimeoutMs: ms}))
	}
	require.Equal(t, InitResponse{Code: partition.Malformed}, d.init(partition.UUID{}, Identity{}))
	require.True(t, d.Gone())
}

func TestInitAbortsAndRaisesTheEpochOnce(t *testing.T) {
	d := opened(t)
	require.Equal(t, InitResponse{Producer: epoch(0), MayDefer: true}, d.init(alice, Identity{}), "a late duplicate")
	require.Nil(t, d.markers)

	require.Nil(t, d.init(bob, Identity{}))
	require.Equal(t, &Markers{Marker: log.Marker{ProducerID: 100, Serial: 1}, Participants: []Participant{left}, EndsEpoch: true}, d.markers)
	require.Equal(t, InitResponse{Producer: epoch(1), MayDefer: true}, d.mark())
	d.reload()
	d.mark()
	require.Equal(t, InitResponse{Producer: epoch(1), MayDefer: true}, d.init(bob, Identity{}))

	require.Equal(t, JoinResponse{Code: partition.FencedProducer}, d.add(epoch(0), left))
	require.Equal(t, InitResponse{Code: partition.FencedProducer}, d.init(alice, epoch(0)))
	require.Equal(t, EndResponse{Code: partition.FencedProducer, Verdict: Aborted}, d.send(EndRequest{Producer: epoch(0), Commit: true}))
}

func TestOwnerRecoversWithInit(t *testing.T) {
	d := opened(t)
	require.Nil(t, d.init(alice, epoch(0)))
	require.Equal(t, InitResponse{Producer: epoch(1), MayDefer: true}, d.mark())
	require.Equal(t, InitResponse{Producer: epoch(1), MayDefer: true}, d.init(partition.UUID{3}, epoch(0)), "a Kafka client's retry has another token")
}

func TestFencedOwnerLearnsOfItsCommit(t *testing.T) {
	d := opened(t)
	commit := EndRequest{Producer: epoch(0), Commit: true, Bump: true}
	d.send(commit)
	require.Nil(t, d.init(bob, Identity{}), "the commit is finished first")
	require.True(t, d.markers.Marker.Commit)
	require.Equal(t, InitResponse{Producer: epoch(2), MayDefer: true}, d.mark())
	require.Equal(t, EndResponse{Code: partition.FencedProducer, Verdict: Committed}, d.send(commit))

	d.add(epoch(2), left)
	require.Equal(t, EndResponse{Code: partition.FencedProducer}, d.send(commit), "the verdict is forgotten, but never wrong")
}

func TestRepeatedEndGetsTheStoredVerdict(t *testing.T) {
	for _, bump := range []bool{false, true} {
		for _, commit := range []bool{false, true} {
			d, next := opened(t), epoch(0)
			if bump {
				next = epoch(1)
			}
			end, want := EndRequest{Producer: epoch(0), Commit: commit, Bump: bump}, EndResponse{Producer: next, Verdict: VerdictOf(commit)}
			require.Equal(t, want, d.send(end))
			require.Equal(t, log.Marker{ProducerID: 100, Serial: 1, Commit: commit}, d.markers.Marker)
			d.reload()
			require.Equal(t, want, d.send(end))
			require.True(t, d.out.Barrier)

			end.Commit = !commit
			opposite := d.send(end).(EndResponse)
			require.NotEqual(t, partition.OK, opposite.Code)
			require.Equal(t, VerdictOf(commit), opposite.Verdict)
		}
	}
}

func TestLateEndDoesNotReachTheNextTransaction(t *testing.T) {
	d := opened(t)
	end := EndRequest{Producer: epoch(0), Commit: true, Bump: true}
	d.send(end)
	d.mark()
	d.add(epoch(1), left)
	require.Equal(t, EndResponse{Producer: epoch(1), Verdict: Committed, MayDefer: true}, d.send(end))
	require.Equal(t, Open, d.Info(d.now).Phase)

	d.step(Marked{Serial: 1})
	d.send(EndRequest{Producer: epoch(1), Bump: true})
	d.step(Marked{Serial: 1})
	require.Equal(t, Decided, d.Info(d.now).Phase, "an old completion does not cancel new markers")
}

func TestEndWithoutOpenTransaction(t *testing.T) {
	d := newDriver(t, "t")
	require.Equal(t, EndResponse{Code: partition.UnknownTransaction}, d.send(EndRequest{Producer: epoch(0)}))
	d.init(alice, Identity{})
	for _, end := range []EndRequest{{}, {Commit: true}, {Commit: true, Bump: true}} {
		end.Producer = epoch(0)
		require.Equal(t, EndResponse{Code: partition.InvalidTransactionState}, d.send(end))
	}
	require.Equal(t, EndResponse{Producer: epoch(1), Verdict: Aborted, MayDefer: true}, d.send(EndRequest{Producer: epoch(0), Bump: true}))
	require.Equal(t, JoinResponse{Code: partition.TransactionAborted}, d.add(epoch(0), left), "a Join that the abort has overtaken")
}

func TestJoinWithoutAddOnlyChecks(t *testing.T) {
	d := opened(t)
	check := func(p Participant) any {
		return d.send(JoinRequest{Producer: epoch(0), Participants: []Participant{p}})
	}
	require.Equal(t, JoinResponse{Serial: 1}, check(left))
	require.Equal(t, Output{Replies: d.out.Replies, Wake: d.out.Wake}, d.out, "it costs no write")
	d.add(epoch(0), left)
	require.True(t, d.out.Barrier, "a deposed coordinator may still have an earlier transaction open")
	require.Equal(t, JoinResponse{Code: partition.InvalidTransactionState}, check(right))
	require.True(t, d.out.Barrier)
	d.send(EndRequest{Producer: epoch(0)})
	require.Equal(t, JoinResponse{Code: partition.InvalidTransactionState}, check(left))
}

func TestRequestsWaitForMarkersOnlyBriefly(t *testing.T) {
	d := opened(t)
	require.Nil(t, d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: true, AwaitMarkers: true}))
	require.Nil(t, d.add(epoch(1), right))
	d.sleep(MaxWait)
	require.Equal(t, EndResponse{Producer: epoch(1), Verdict: Committed}, d.responses[d.lastToken-1])
	require.Equal(t, JoinResponse{Code: partition.TransactionCompleting}, d.responses[d.lastToken])

	require.Nil(t, d.add(epoch(1), right))
	require.Equal(t, JoinResponse{Serial: 2}, d.mark())
}

func TestSuccessorKnowsExactlyTheLatestParticipants(t *testing.T) {
	d := opened(t)
	d.add(epoch(0), left, right)
	require.Len(t, d.out.Records, 1, "only the new participant is written")
	d.send(EndRequest{Producer: epoch(0), Commit: true})
	d.markers = nil
	d.reload()
	require.Equal(t, &Markers{Marker: log.Marker{ProducerID: 100, Serial: 1, Commit: true}, Participants: []Participant{left, right}}, d.markers)
	d.mark()
	require.Empty(t, d.out.Records)

	d.add(epoch(0), left)
	d.reload()
	require.Equal(t, []Participant{left}, d.Info(d.now).Participants)
	require.True(t, d.owes(100, left))
	require.False(t, d.owes(100, right))
	require.False(t, d.owes(200, left))

	d.send(EndRequest{Producer: epoch(0)})
	require.True(t, d.owes(100, left))
	d.mark()
	require.False(t, d.owes(100, left))
	d.sleep(idleRecordDelay)
	d.reload()
	require.Nil(t, d.out.Markers)
}

func TestCoordinatorAbortsAndTheOwnerContinues(t *testing.T) {
	home := Home{Broker: 1, Directory: partition.UUID{5}, Incarnation: partition.UUID{}.WithStartCount(1)}
	brokers := func(starts uint64) BrokersChanged {
		return BrokersChanged{[]partition.Broker{{ID: 1, Directory: home.Directory, Incarnation: partition.UUID{}.WithStartCount(starts)}}}
	}
	for name, abort := range map[string]func(*driver){
		"timeout":  func(d *driver) { d.sleep(time.Millisecond) },
		"restart":  func(d *driver) { d.step(brokers(2)) },
		"operator": func(d *driver) { d.send(AbortRequest{Serial: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, "t")
			d.send(InitRequest{Owner: alice, TimeoutMs: int32(testTimeout.Milliseconds()), Home: home})
			d.add(epoch(0), left)
			d.sleep(testTimeout / 2)
			d.reload()
			d.sleep(testTimeout/2 - time.Millisecond)
			d.step(brokers(1))
			require.Equal(t, Response{Code: partition.InvalidTransactionState}, d.send(AbortRequest{Serial: 2}))
			require.Nil(t, d.markers)

			abort(d)
			require.NotEmpty(t, d.out.AbortReason)
			require.False(t, d.markers.Marker.Commit)
			d.mark()
			require.Equal(t, Response{}, d.send(AbortRequest{Serial: 1}))
			require.Equal(t, EndResponse{Code: partition.TransactionAborted, Producer: epoch(1), Verdict: Aborted, MayDefer: true}, d.send(EndRequest{Producer: epoch(0), Commit: true}))
			require.Equal(t, InitResponse{Producer: epoch(1), MayDefer: true}, d.init(partition.UUID{3}, epoch(0)))
		})
	}
}

func TestOperatorCannotAbortACommit(t *testing.T) {
	d := opened(t)
	d.send(EndRequest{Producer: epoch(0), Commit: true})
	d.send(AbortRequest{Serial: 1})
	require.Equal(t, Response{Code: partition.InvalidTransactionState}, d.mark())
}

func TestDeadlineIgnoresAClockThatWasAhead(t *testing.T) {
	d := opened(t)
	d.now = d.now.Add(-time.Hour)
	d.reload()
	require.Equal(t, d.now.Add(testTimeout), d.out.Wake)
}

func TestLastEpochIsFollowedByANewProducerID(t *testing.T) {
	d, id := opened(t), epoch(0)
	for _, want := range []Identity{epoch(1), epoch(2), epoch(3), {ID: 200}, {ID: 200, Epoch: 1}} {
		end := EndRequest{Producer: id, Commit: true, Bump: true}
		require.Equal(t, want, d.send(end).(EndResponse).Producer)
		require.Equal(t, id, Identity{d.markers.Marker.ProducerID, d.markers.Marker.ProducerEpoch})
		d.mark()
		require.Equal(t, want, d.send(end).(EndResponse).Producer)
		id = want
		d.add(id, left)
	}
}

func TestIdleNameExpiresWithAllItsRecords(t *testing.T) {
	for name, expiry := range map[string]time.Duration{"t": NameExpiry, RandomNamePrefix + "t": RandomNameExpiry} {
		d := newDriver(t, name)
		d.init(alice, Identity{})
		d.add(epoch(0), left)
		d.add(epoch(0), right)
		d.send(EndRequest{Producer: epoch(0)})
		d.mark()
		d.sleep(expiry)
		d.reload()
		require.False(t, d.Gone())
		d.sleep(idleRecordDelay)
		require.True(t, d.Gone())
		latest := make(map[string][]byte)
		for _, rec := range d.stored {
			latest[string(rec.Key)] = rec.Value
		}
		require.Len(t, latest, 3)
		for _, value := range latest {
			require.Nil(t, value)
		}

		d.reload()
		require.Equal(t, InitResponse{Producer: Identity{ID: 200}, MayDefer: true}, d.init(alice, epoch(0)))
		require.Equal(t, InitResponse{Producer: Identity{ID: 200}, MayDefer: true}, d.init(partition.UUID{3}, epoch(0)))
		require.Equal(t, Unknown, d.send(EndRequest{Producer: epoch(0), Commit: true}).(EndResponse).Verdict)
	}
}

func TestCoordinatorThatHasLostRecordsIssuesANewProducerID(t *testing.T) {
	d := newDriver(t, RandomNamePrefix+"t")
	d.init(alice, Identity{})
	d.add(epoch(0), left)
	require.Equal(t, JoinResponse{Code: partition.UnknownTransaction}, d.add(epoch(2), left))
	require.Equal(t, InitResponse{Code: partition.FencedProducer}, d.init(bob, epoch(2)))
	require.Nil(t, d.init(alice, epoch(2)))
	require.Equal(t, InitResponse{Producer: Identity{ID: 200}, MayDefer: true}, d.mark())
	require.Equal(t, Unknown, d.send(EndRequest{Producer: epoch(2), Commit: true}).(EndResponse).Verdict)
}

func TestProducerIDLastsUntilKafkasLastEpochByDefault(t *testing.T) {
	require.EqualValues(t, 32_766, NewCoordinator("t", Config{}).cfg.LastEpoch)
}

func TestInitAcceptsTheLongestTimeout(t *testing.T) {
	require.Equal(t, InitResponse{Producer: epoch(0), MayDefer: true}, newDriver(t, "t").send(InitRequest{Owner: alice, TimeoutMs: int32(MaxTimeout.Milliseconds())}))
}

func TestInitIssuesANewProducerIDOnRequest(t *testing.T) {
	d := newDriver(t, "t")
	d.init(alice, Identity{})
	require.Equal(t, InitResponse{Producer: Identity{ID: 200}, MayDefer: true}, d.send(InitRequest{Owner: alice, Previous: epoch(0), NewID: true, TimeoutMs: 1}))
}

func TestRecoveryKeepsTheVerdictOfThePreviousEpoch(t *testing.T) {
	for _, commit := range []bool{false, true} {
		d := opened(t)
		end := EndRequest{Producer: epoch(0), Commit: commit}
		d.send(end)
		d.mark()
		d.init(alice, epoch(0))
		require.Equal(t, EndResponse{Producer: epoch(1), Verdict: VerdictOf(commit), MayDefer: true}, d.send(end))

		d.init(alice, epoch(1))
		require.Equal(t, Aborted, d.send(EndRequest{Producer: epoch(1), Commit: true}).(EndResponse).Verdict, "that epoch had no transaction")
	}
}

func TestJoinExplainsAWrongIdentity(t *testing.T) {
	for name, future := range map[string]partition.Code{"t": partition.FencedProducer, RandomNamePrefix + "t": partition.UnknownTransaction} {
		d := newDriver(t, name)
		d.init(alice, Identity{})
		require.Equal(t, JoinResponse{Code: partition.UnknownTransaction}, d.add(Identity{}, left))
		d.init(alice, epoch(0))
		d.add(epoch(1), left)
		d.send(EndRequest{Producer: epoch(1), Commit: true, Bump: true})
		for id, want := range map[Identity]partition.Code{
			epoch(0): partition.FencedProducer, epoch(1): partition.InvalidTransactionState, epoch(3): future, {ID: 200}: partition.UnknownTransaction,
		} {
			require.Equal(t, JoinResponse{Code: want}, d.add(id, left), "%s %v", name, id)
		}
	}
}

func TestJoinLimitsTheParticipants(t *testing.T) {
	d := opened(t)
	require.Equal(t, JoinResponse{Code: partition.Malformed}, d.add(epoch(0), make([]Participant, maxParticipants)...))
	require.Equal(t, JoinResponse{Serial: 1}, d.add(epoch(0), make([]Participant, maxParticipants-1)...))
}

func TestSuccessorAddsToTheLoadedParticipants(t *testing.T) {
	d := opened(t)
	d.reload()
	d.add(epoch(0), right)
	d.reload()
	require.Equal(t, []Participant{left, right}, d.Info(d.now).Participants)
}

func TestOperatorAbortNeedsATransactionAndAwaitsItsMarkers(t *testing.T) {
	d := newDriver(t, "t")
	require.Equal(t, Response{Code: partition.UnknownTransaction}, d.send(AbortRequest{}))
	d.init(alice, Identity{})
	require.Equal(t, Response{Code: partition.InvalidTransactionState}, d.send(AbortRequest{}))
	d.add(epoch(0), left)
	require.Nil(t, d.send(AbortRequest{Serial: 1}))
	require.Equal(t, Response{}, d.mark())
}

func TestInfoReportsTheAgeOfTheLatestTransaction(t *testing.T) {
	d := newDriver(t, "t")
	require.Zero(t, d.Info(d.now).AgeMs)
	d = opened(t)
	require.EqualValues(t, 1000, d.Info(d.now.Add(time.Second)).AgeMs)
	require.Zero(t, d.Info(d.now.Add(-time.Second)).AgeMs, "the clock has gone back")
}

func TestExpiryDeletesSlotsOfEarlierTransactions(t *testing.T) {
	d := opened(t)
	d.add(epoch(0), right)
	d.send(EndRequest{Producer: epoch(0)})
	d.mark()
	d.add(epoch(0), left)
	d.send(EndRequest{Producer: epoch(0)})
	d.mark()
	d.sleep(2 * NameExpiry)
	require.Len(t, d.out.Records, 3, "two slots and the state")
}

func TestProducerIDNamesItsPartition(t *testing.T) {
	for _, partitions := range []int{1, 8, 50} {
		for _, random := range []uint64{0, 1, 1<<63 - 1, 1<<63 - 2, 1<<64 - 1} {
			p := partition.PartitionID(partitions - 1)
			id := ProducerID(random, p, partitions)
			require.Positive(t, id)
			require.Equal(t, p, PartitionOfProducer(id, partitions))
		}
	}
}
