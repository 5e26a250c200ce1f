package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

var other = Participant{Partition: partition.ID{Topic: partition.UUID{9}, Partition: 1}}

// deferring returns a driver in which alice has epoch 0, and may defer her Joins.
func deferring(t *testing.T) *driver {
	d := newDriver(t, "t")
	require.Equal(t, InitResponse{Producer: epoch(0), MayDefer: true}, d.init(alice, Identity{}))
	return d
}

func (d *driver) commitTo(id Identity, all ...Participant) any {
	return d.send(EndRequest{Producer: id, Commit: true, Bump: true, AwaitMarkers: true, UntilReadable: true, Unjoined: all})
}

// resolve asks as a partition does.
func (d *driver) resolve(id Identity, p Participant, age time.Duration) any {
	return d.send(ResolveRequest{ProducerID: id.ID, Participant: p, MayBeUnjoined: true, Epoch: id.Epoch, AgeMs: age.Milliseconds()})
}

func TestEndStoresItsParticipantsWithTheVerdict(t *testing.T) {
	for name, joined := range map[string][]Participant{"none has joined": nil, "one has joined": {left}, "all have joined": {left, other}} {
		t.Run(name, func(t *testing.T) {
			d := deferring(t)
			if joined != nil {
				d.add(epoch(0), joined...)
			}
			require.Nil(t, d.commitTo(epoch(0), left, other))
			want := &Markers{Marker: log.Marker{ProducerID: 100, Serial: 1, Commit: true}, Participants: []Participant{left, other}, EndsEpoch: true}
			require.Equal(t, want, d.out.Markers)
			d.reload()
			require.Equal(t, want, d.out.Markers)
		})
	}
}

func TestEndRefusesParticipants(t *testing.T) {
	d := deferring(t)
	require.Equal(t, EndResponse{Code: partition.Malformed}, d.send(EndRequest{Producer: epoch(0), Commit: true, Unjoined: []Participant{left}}), "without Bump")
	many := make([]Participant, maxParticipants+1)
	for i := range many {
		many[i].Partition.Partition = partition.PartitionID(i)
	}
	require.Equal(t, EndResponse{Code: partition.Malformed}, d.commitTo(epoch(0), many...))
	growth, _ := d.Growth(EndRequest{Producer: epoch(0), Unjoined: many})
	require.Positive(t, growth[limits.Transactions])

	d.init(bob, Identity{})
	require.Equal(t, EndResponse{Code: partition.FencedProducer}, d.commitTo(epoch(0), left))
	require.Nil(t, d.markers)
	require.Equal(t, JoinResponse{Serial: 1}, d.add(epoch(1), many[:maxParticipants]...))
	require.Nil(t, d.commitTo(epoch(1), many[:maxParticipants]...))
}

func TestCommitRespondsOnceReadableButStillOwesItsMarkers(t *testing.T) {
	d := deferring(t)
	d.commitTo(epoch(0), left)
	d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: true, AwaitMarkers: true})
	d.step(Readable{Serial: 0})
	require.Empty(t, d.out.Replies)

	d.step(Readable{Serial: 1})
	committed := EndResponse{Producer: epoch(1), Verdict: Committed, MayDefer: true}
	require.Equal(t, []Reply{{Token: d.lastToken - 1, Response: committed, AtOnce: true}}, d.out.Replies, "an earlier release's client waits for the commit")
	require.Equal(t, ResolveResponse{Owed: true}, d.resolve(epoch(0), left, 0))
	require.True(t, d.Completing(d.now))
	require.False(t, d.Completing(d.now.Add(MaxWait)))

	require.Nil(t, d.commitTo(epoch(1), other))
	require.Nil(t, d.out.Markers, "the next transaction waits")
	d.mark()
	require.Equal(t, &Markers{log.Marker{ProducerID: 100, ProducerEpoch: 1, Serial: 2, Commit: true}, []Participant{other}, true}, d.out.Markers)
	d.sleep(MaxWait)
	require.Equal(t, EndResponse{Producer: epoch(2), Verdict: Committed}, d.responses[d.lastToken], "no deferral while a participant is unavailable")
}

func TestCommitThatWaitsBehindAnAbortCountsAsCommitting(t *testing.T) {
	d := deferring(t)
	d.send(EndRequest{Producer: epoch(0), Bump: true, Unjoined: []Participant{left}})
	require.False(t, d.Committing())
	d.commitTo(epoch(1), left)
	require.True(t, d.Committing())
	d.sleep(MaxWait)
	require.Equal(t, EndResponse{Code: partition.TransactionCompleting}, d.responses[d.lastToken])
	require.False(t, d.Committing())
}

func TestMarkersEndTheEpochOnlyWithBump(t *testing.T) {
	for _, bump := range []bool{false, true} {
		d := opened(t)
		d.send(EndRequest{Producer: epoch(0), Commit: true, Bump: bump})
		require.Equal(t, bump, d.markers.EndsEpoch)
	}
}

func TestDeferredTransactionTimesOutFromItsFirstBatch(t *testing.T) {
	const age = 3 * time.Second
	for name, join := range map[string]func(*driver){
		"the owner joins": func(d *driver) {
			d.send(JoinRequest{Producer: epoch(0), Add: true, Participants: []Participant{left}, AgeMs: age.Milliseconds()})
		},
		"the partition asks": func(d *driver) { require.Equal(t, ResolveResponse{Owed: true}, d.resolve(epoch(0), left, age)) },
	} {
		for _, reload := range []bool{false, true} {
			d := deferring(t)
			if join(d); reload {
				d.reload()
			}
			d.sleep(testTimeout - age - time.Millisecond)
			require.Nil(t, d.markers, name)
			d.sleep(2 * time.Millisecond)
			require.Equal(t, &Markers{log.Marker{ProducerID: 100, Serial: 1}, []Participant{left}, true}, d.markers, name)
		}
	}
}

func TestResolveOwesAMarkerWhileAnEndMayNameThePartition(t *testing.T) {
	unjoined := ResolveResponse{Code: partition.TransactionCompleting}
	d := deferring(t)
	d.add(epoch(0), left)
	require.Equal(t, unjoined, d.resolve(epoch(0), other, time.Hour))
	require.Equal(t, ResolveResponse{Owed: true}, d.resolve(epoch(0), left, 0))
	require.False(t, d.out.Barrier)
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(1), left, 0), "that epoch was never issued")

	d.commitTo(epoch(0), left)
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(0), other, 0), "the End has not named it")
	require.True(t, d.out.Barrier)

	require.Equal(t, unjoined, d.resolve(epoch(1), left, testTimeout-time.Millisecond))
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(1), left, testTimeout), "it cannot wait for the previous markers any longer")
	require.NotEmpty(t, d.out.AbortReason)
	d.commitTo(epoch(1), left)
	require.Equal(t, EndResponse{Code: partition.TransactionAborted, Producer: epoch(2), Verdict: Aborted, MayDefer: true}, d.mark())
}

func TestResolveOpensNoTransactionForAReusedEpoch(t *testing.T) {
	d := deferring(t)
	d.add(epoch(0), left)
	d.send(EndRequest{Producer: epoch(0)})
	d.mark()
	require.Equal(t, ResolveResponse{}, d.resolve(epoch(0), left, 0))
	require.False(t, d.Unfinished())
}
