package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// commitPending commits offset 100*producer+serial in a transaction, for the sender in r.
func (s *coordinatorDriver) commitPending(producer, serial int64, r txn.CommitRequest, list string) string {
	r.Producer.ID = producer
	for _, id := range parsePartitionIDs(list) {
		r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: log.Offset(100*producer + serial)})
	}
	s.lastToken++
	s.step(transactionalCommit{s.lastToken, serial, r})
	return s.response(s.lastToken)
}

func (s *coordinatorDriver) mark(producer, serial int64, commit bool) {
	s.lastToken++
	s.step(transactionMarker{s.lastToken, log.Marker{ProducerID: producer, Serial: serial, Commit: commit}})
	require.Equal(s.t, "ok", s.response(s.lastToken))
}

func (s *coordinatorDriver) committedOffsets() (all []log.Offset) {
	for _, p := range s.coordinator.Info().Commits {
		all = append(all, p.Commit.Offset)
	}
	return all
}

var (
	fromX         = txn.CommitRequest{Member: "x", MemberEpoch: 1}
	fromNonMember = txn.CommitRequest{MemberEpoch: offsets.NoMember}
)

func TestPendingCommitsTakeEffectWithTheMarker(t *testing.T) {
	for commit, want := range map[bool][]log.Offset{true: {101, 101}, false: {7}} {
		s := newCoordinatorDriver(t)
		s.join("x", "a")
		s.commit("x", 1, "a0")
		require.Equal(t, "ok", s.commitPending(1, 1, fromX, "a0"))
		require.Equal(t, "ok", s.commitPending(1, 1, fromX, "a1"))
		s.reloadCoordinator()
		require.Equal(t, []log.Offset{7}, s.committedOffsets())

		fetch := offsets.FetchRequest{Member: "x", MemberEpoch: 1, Partitions: parsePartitionIDs("a1 a2")}
		require.Equal(t, partition.CoordinatorLoading, s.coordinator.Fetch(fetch).Code)
		require.Equal(t, partition.OK, s.coordinator.Fetch(offsets.FetchRequest{Member: "x", MemberEpoch: 1, Partitions: parsePartitionIDs("a2")}).Code)
		require.Equal(t, parsePartitionIDs("a0 a1"), s.coordinator.Fetch(offsets.FetchRequest{MemberEpoch: offsets.NoMember}).Pending)

		s.mark(1, 1, commit)
		s.reloadCoordinator()
		require.Equal(t, want, s.committedOffsets())
		require.Equal(t, partition.OK, s.coordinator.Fetch(fetch).Code)
	}
}

func TestLateCommitsAndMarkersChangeNothing(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.mark(1, 1, false)
	s.reloadCoordinator()
	require.True(t, s.coordinator.Gone(), "a serial is no reason to list the group")
	require.Equal(t, formatCode(partition.TransactionCompleting), s.commitPending(1, 1, fromNonMember, "a0"))

	require.Equal(t, "ok", s.commitPending(1, 2, fromNonMember, "a0"))
	require.False(t, s.coordinator.Gone())
	s.mark(1, 1, true)
	require.Empty(t, s.committedOffsets())
	s.mark(1, 2, true)
	s.commit("", offsets.NoMember, "a0")
	s.mark(1, 2, true)
	require.Equal(t, []log.Offset{7}, s.committedOffsets())

	s.advanceClock(txn.MarkerMemory)
	s.reloadCoordinator()
	require.Empty(t, s.coordinator.transactions)
}

func TestLateOrdinaryCommitCannotUndoATransaction(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	ordinary := func(sequence int64) string {
		s.lastToken++
		s.step(Commit{Token: s.lastToken, Request: offsets.CommitRequest{
			Member: "x", MemberEpoch: 1, Sequence: sequence, Partitions: []offsets.PartitionCommit{{ID: parsePartitionIDs("a0")[0]}},
		}})
		return s.response(s.lastToken)
	}
	s.commitPending(1, 1, txn.CommitRequest{Member: "x", MemberEpoch: 1, Sequence: 2}, "a0")
	require.Equal(t, formatCode(partition.TimedOut), ordinary(1))
	s.mark(1, 1, true)
	s.reloadCoordinator()
	require.Equal(t, formatCode(partition.TimedOut), ordinary(1))
	require.Equal(t, []log.Offset{101}, s.committedOffsets())
	require.Equal(t, "ok", ordinary(3))
}

func TestOnePendingCommitPerPartition(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.commitPending(1, 1, fromNonMember, "a0 a1")
	require.Equal(t, formatCode(partition.CoordinatorLoading), s.commitPending(2, 1, fromNonMember, "a1 a2"))
	require.Equal(t, "ok", s.commit("", offsets.NoMember, "a1"), "an ordinary commit replaces the pending one")
	s.reloadCoordinator()
	require.Equal(t, "ok", s.commitPending(2, 1, fromNonMember, "a1 a2"))
	s.mark(2, 1, false)
	s.mark(1, 1, true)
	require.Equal(t, []log.Offset{101, 7}, s.committedOffsets())
}

func TestTransactionalCommitValidatesTheMember(t *testing.T) {
	for name, c := range map[string]struct {
		sender txn.CommitRequest
		list   string
		want   partition.Code
	}{
		"owner":                       {fromX, "a0", partition.OK},
		"one partition is not held":   {fromX, "a0 b0", partition.StaleMember},
		"former member":               {txn.CommitRequest{Member: "y", MemberEpoch: 1}, "a0", partition.UnknownMember},
		"future epoch":                {txn.CommitRequest{Member: "x", MemberEpoch: 2}, "a0", partition.StaleMember},
		"non-member":                  {fromNonMember, "a0", partition.GroupNotEmpty},
		"Kafka client, any partition": {txn.CommitRequest{Member: "x", MemberEpoch: 1, Kafka: true}, "b0", partition.OK},
		"Kafka client without member": {txn.CommitRequest{MemberEpoch: offsets.NoMember, Kafka: true}, "a0", partition.OK},
	} {
		t.Run(name, func(t *testing.T) {
			s := newCoordinatorDriver(t)
			s.join("x", "a")
			require.Equal(t, formatCode(c.want), s.commitPending(1, 1, c.sender, c.list))
			s.mark(1, 1, true)
			require.Equal(t, c.want == partition.OK, len(s.committedOffsets()) > 0)
		})
	}
}

// Generations must not restart when a group moves, or a zombie could commit its old work.
func TestClassicZombieCannotCommitAfterTheGroupHasMoved(t *testing.T) {
	f := newClassicFixture(t, false)
	commit := func(member, instance string, generation MemberEpoch) partition.Code {
		r := txn.CommitRequest{Member: member, Instance: instance, MemberEpoch: generation, Kafka: true, Partitions: []offsets.PartitionCommit{{Offset: 1}}}
		return f.step(transactionalCommit{1, 1, r}).(txn.Response).Code
	}
	f.reload(false)
	require.Equal(t, partition.OK, commit("m", "i", 1))
	require.Equal(t, partition.FencedInstance, commit("zombie", "i", 1))

	rejoin := fromFixtureClient(classic.Join)
	rejoin.NewID, rejoin.ProtocolType, rejoin.Member = "unused", consumerProtocolType, *f.members["m"].classic
	require.EqualValues(t, 2, f.send(rejoin).Generation)
	f.reload(false)
	require.Equal(t, partition.StaleMember, commit("m", "", 1))
	require.Equal(t, partition.UnknownMember, commit("zombie", "", 2))
}

func TestLongPendingCommitIsReportedAndKeepsTheGroup(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: 1000})
	s.commitPending(1, 1, fromX, "a0")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	for range 2 {
		require.Equal(t, s.now.Add(txn.OrphanCheckInterval), s.nextTickAt)
		s.now = s.nextTickAt
		out := s.coordinator.Step(s.now, Tick{})
		require.Equal(t, []log.Marker{{ProducerID: 1, Serial: 1}}, out.Overdue)
		s.nextTickAt = out.Wake
	}
	s.mark(1, 1, false)
	s.advanceClock(time.Millisecond)
	require.True(t, s.coordinator.Gone())
}

func TestTransactionRecordMatchesGoldenBytes(t *testing.T) {
	const key = "000f 0001 67 0000000000000009"
	open := transactionRecord{producer: 9, serial: 2, open: true, commits: []offsets.PartitionCommit{{ID: partition.ID{Topic: partition.UUID{1}, Partition: 3}, Offset: 4, Epoch: 5, Metadata: "m"}}}
	gotKey, value := EncodeRecord("g", open)
	require.Equal(t, unhex(t, key), gotKey)
	require.Equal(t, unhex(t, "0001 0000000000000002 01 01 01000000000000000000000000000000 00000003 0000000000000004 00000005 01 6d"), value)
	for _, rec := range []transactionRecord{open, {producer: 9, serial: 2, member: "m", sequence: 3}, {producer: 9, gone: true}} {
		group, got, err := decodeRecord(EncodeRecord("g", rec))
		require.NoError(t, err)
		require.Equal(t, "g", group)
		require.Equal(t, rec, got)
	}
}
