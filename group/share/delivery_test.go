package share

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

func TestAcquireKeepsToItsQuota(t *testing.T) {
	for name, c := range map[string]struct {
		quota Quota
		want  string
	}{
		"everything":         {plenty, "0-5#1 8-9#1"},
		"rounded to a batch": {Quota{Records: 4, Bytes: 1000}, "0-5#1"},
		"exactly a batch":    {Quota{Records: 3, Bytes: 1000}, "0-2#1"},
		"strict":             {Quota{Records: 4, Bytes: 1000, Strict: true, RangeSize: 1}, "0-3#1"},
		"first batch fits":   {Quota{Records: 100, Bytes: 1}, "0-2#1"},
		"one byte short":     {Quota{Records: 100, Bytes: 199}, "0-2#1"},
		"two batches":        {Quota{Records: 100, Bytes: 200}, "0-5#1"},
		"range size":         {Quota{Records: 100, Bytes: 1000, RangeSize: 3}, "0-2#1 3-5#1 8-9#1"},
		"no records":         {Quota{Bytes: 1000}, ""},
	} {
		require.Equal(t, c.want, newFixture(t).fetch("a", c.quota, 0, 3, 3, 6, 8, 10), name)
	}
}

func TestAcknowledgementsTakeEffectTogetherOrNotAtAll(t *testing.T) {
	const unchanged = "1;a2.a4"
	for name, c := range map[string]struct {
		acks   []Ack
		code   partition.Code
		stored string
	}{
		"accept":             {[]Ack{ack(1, 2, Accept)}, partition.OK, "4;a4"},
		"each type":          {[]Ack{ack(1, 2, Release, Reject), ack(4, 5, Gap, Renew)}, partition.OK, "1;bA.2a3"},
		"below the start":    {[]Ack{ack(0, 1, Reject, Accept)}, partition.OK, "2;a.a4"},
		"only below":         {[]Ack{ack(0, 0, Release)}, partition.OK, unchanged},
		"finished":           {[]Ack{ack(2, 4, Accept)}, NotAcquired, unchanged},
		"of another member":  {[]Ack{ack(1, 1, Accept), ack(5, 6, Accept)}, NotAcquired, unchanged},
		"twice":              {[]Ack{ack(1, 1, Accept), ack(1, 2, Release)}, NotAcquired, unchanged},
		"beyond the end":     {[]Ack{ack(8, 8, Accept)}, partition.Malformed, unchanged},
		"descending":         {[]Ack{ack(2, 2, Accept), ack(1, 1, Accept)}, partition.Malformed, unchanged},
		"reversed":           {[]Ack{ack(2, 1, Accept)}, partition.Malformed, unchanged},
		"negative":           {[]Ack{ack(-1, 1, Accept)}, partition.Malformed, unchanged},
		"without a type":     {[]Ack{ack(1, 1)}, partition.Malformed, unchanged},
		"with too many":      {[]Ack{ack(1, 1, Accept, Accept)}, partition.Malformed, unchanged},
		"of an unknown type": {[]Ack{ack(1, 1, Renew+1)}, partition.Malformed, unchanged},
	} {
		f := newFixture(t)
		f.fetch("a", plenty, 0, 6)
		f.fetch("b", plenty, 6, 8)
		require.Zero(t, f.acknowledge("a", ack(0, 0, Accept), ack(3, 3, Accept)))
		require.Equal(t, c.code, f.acknowledge("a", c.acks...), name)
		require.Equal(t, "samsa.share.1;;"+c.stored, f.stored, name)
	}
}

func TestLeaseEnds(t *testing.T) {
	request := func(r FetchRequest) func(*fixture) { return func(f *fixture) { f.Acknowledge(f.now, &r) } }
	added := []PartitionRequest{{ID: jobs, Added: true}}
	for name, c := range map[string]struct {
		event func(*fixture)
		next  string
	}{
		"at its deadline":         {func(f *fixture) { f.heartbeat("a", Leave, 1); f.elapse(time.Minute) }, "0-0#2"},
		"not when a member left":  {func(f *fixture) { f.heartbeat("a", Leave, 1); f.elapse(time.Minute - 1) }, ""},
		"when its member expires": {func(f *fixture) { f.elapse(45 * time.Second) }, "0-1#2"},
		"with an eviction":        {func(f *fixture) { f.Evict("a") }, "0-1#2"},
		"with its session":        {request(FetchRequest{Member: "a", Close: true}), "0-1#2"},
		"not with another":        {request(FetchRequest{Member: "a", Session: 1, Close: true}), ""},
		"when it has moved":       {request(FetchRequest{Member: "a", Session: 1, Partitions: added}), "0-1#2"},
		"not in the same session": {request(FetchRequest{Member: "a", Partitions: added}), ""},
		"not for another member":  {request(FetchRequest{Member: "b", Session: 1, Partitions: added}), ""},
		"undelivered":             {request(FetchRequest{Member: "a", Serial: 3, Undelivered: 1}), "0-1#1"},
		"the last undelivered":    {request(FetchRequest{Member: "a", Serial: 1, Undelivered: 1}), "0-1#1"},
		"not if it was delivered": {request(FetchRequest{Member: "a", Serial: 3, Undelivered: 2}), ""},
		"with a failover":         {func(f *fixture) { f.failOver(len(f.written)) }, "0-1#1"},
	} {
		f := newFixture(t, "record.lock.duration.ms=60000")
		f.heartbeat("a", Join, 1, "jobs")
		f.fetch("a", plenty, 0, 2)
		c.event(f)
		require.Equal(t, c.next != "", f.TakeEvents().Available, name)
		require.Equal(t, c.next, f.fetch("b", plenty, 0, 2), name)
	}
}

func TestOnlyTheFirstPartitionOfAResponseUsesUpItsTurn(t *testing.T) {
	f, other := newFixture(t), partition.ID{Topic: jobs.Topic, Partition: 1}
	require.Zero(t, f.Reset(&Request{Op: SetOffsets, Offsets: []PartitionOffset{{ID: other}}}).Code)
	offer := Offer{To: 9, More: true, Batches: []Batch{{Next: 9, Bytes: 100}}}
	quota := Quota{Records: 10, Bytes: 1000, Strict: true}
	require.Empty(t, f.Acquire(f.now, f.holder("a"), other, Offer{}, &quota))
	require.Zero(t, f.Turn(other), "it had no records")
	require.NotEmpty(t, f.Acquire(f.now, f.holder("a"), jobs, offer, &quota))
	require.NotEmpty(t, f.Acquire(f.now, f.holder("a"), other, offer, &quota))
	require.Less(t, f.Turn(other), f.Turn(jobs), "it only got the rest of the quota")
	quota = plenty
	require.NotEmpty(t, f.Acquire(f.now, f.holder("b"), other, offer, &quota))
	require.Greater(t, f.Turn(other), f.Turn(jobs))
}

func TestRenewalCanBeDisabled(t *testing.T) {
	f := newFixture(t, "renew.acknowledge.enable=FALSE")
	f.fetch("a", plenty, 0, 1)
	require.Equal(t, NotAcquired, f.acknowledge("a", ack(0, 0, Renew)))
	require.Zero(t, f.acknowledge("a", ack(0, 0, Accept)))
}

func TestFailingRecordsAreDeliveredInSmallerSets(t *testing.T) {
	f := newFixture(t)
	got := []string{f.fetch("a", plenty, 0, 8)}
	for i := range 5 {
		f.Acknowledge(f.now, &FetchRequest{Member: "a", Close: true})
		got = append(got, f.fetch("a", plenty, 0, 8+log.Offset(i/2)))
	}
	require.Equal(t, "0-7#1 0-7#2 0-7#3 0-3#4 0-0#5 1-1#5", strings.Join(got, " "))
	require.Equal(t, []DeadLetter{{Offset: 0, Deliveries: 5, Failure: OutOfDeliveries}}, f.DeadLetters(jobs))
}

func TestRecordsThatTimeOutAreReportedAndDeliveredInSmallerSets(t *testing.T) {
	f := newFixture(t)
	var got []string
	var reported []int
	for range 3 {
		got = append(got, f.fetch("a", plenty, 0, 100))
		f.elapse(30 * time.Second)
		reported = append(reported, f.TakeEvents().ExpiredLocks)
	}
	require.Equal(t, "0-99#1 0-24#2 0-5#3", strings.Join(got, " "))
	require.Equal(t, []int{100, 0, 31}, reported)
}

func TestFullPartitionWaitsForAnyRecord(t *testing.T) {
	f := newFixture(t, "partition.max.record.locks=100")
	require.Equal(t, "0-99#1", f.fetch("a", plenty, 0, 100, 100, 110))
	require.Equal(t, Cursor{State: Blocked, End: 100}, f.Cursor(jobs))
	require.Zero(t, f.acknowledge("a", ack(50, 50, Accept)))
	require.True(t, f.TakeEvents().Available)
	require.Equal(t, Cursor{State: Readable, From: 100, End: 100}, f.Cursor(jobs))
}

func TestHolderOfScarceLocksWaitsOnlyAsLongAsItHasHadThem(t *testing.T) {
	f := newFixture(t, "partition.max.record.locks=100")
	wait := func(member string) int64 {
		return f.MaxWait(f.now, &FetchRequest{Member: member, MaxWaitMs: 500, Partitions: []PartitionRequest{{}, {ID: jobs}}}).Milliseconds()
	}
	f.fetch("a", plenty, 0, 49)
	require.EqualValues(t, 500, wait("a"))
	f.elapse(30 * time.Millisecond)
	f.fetch("b", plenty, 49, 50)
	require.Equal(t, []int64{30, 2, 500}, []int64{wait("a"), wait("b"), wait("c")})
}

func TestStrictFetchDoesNotWaitWhileAnotherPartitionHasRecords(t *testing.T) {
	f := newFixture(t)
	wait := func(member string, strict bool, id partition.ID) int64 {
		return f.MaxWait(f.now, &FetchRequest{Member: member, MaxWaitMs: 500, Strict: strict, Partitions: []PartitionRequest{{ID: id}}}).Milliseconds()
	}
	idle, one := partition.ID{Topic: jobs.Topic, Partition: 1}, Quota{Records: 1, Strict: true}
	f.heartbeat("a", Join, 2, "jobs")
	f.heartbeat("b", Join, 2, "jobs")
	f.heartbeat("c", Join, 2, "other")
	f.fetch("a", one, 0, 2)
	f.elapse(30 * time.Millisecond)
	require.Equal(t, []int64{30, 10}, []int64{wait("a", true, idle), wait("b", true, idle)})
	require.Equal(t, []int64{500, 500, 500}, []int64{wait("b", false, idle), wait("b", true, jobs), wait("c", true, idle)})
	f.fetch("a", one, 0, 2)
	require.EqualValues(t, 500, wait("b", true, idle))
	f.Acquire(f.now, Holder{}, jobs, Offer{From: 2, To: 3, More: true, Batches: []Batch{{First: 2, Next: 3}}}, &one)
	require.EqualValues(t, 10, wait("b", true, idle))
}

func TestPartitionContinuesAtTheLimitOnMemory(t *testing.T) {
	f := newFixture(t)
	_, before := f.Usage()
	f.refusal = partition.TooManyOffsets
	require.Equal(t, "0-15#1", f.fetch("a", plenty, 0, 100))
	require.Equal(t, Blocked, f.Cursor(jobs).State)
	_, during := f.Usage()
	require.Greater(t, during, before)
	require.Zero(t, f.acknowledge("a", ack(0, 15, Accept)))
	_, after := f.Usage()
	require.Equal(t, before, after)
	require.Equal(t, "16-31#1", f.fetch("a", plenty, 0, 100))
}

func TestStaleReadsAndTruncationsHaveNoEffect(t *testing.T) {
	f, q := newFixture(t), plenty
	require.Empty(t, f.Acquire(f.now, Holder{}, jobs, Offer{From: 1, To: 2, Batches: []Batch{{First: 1, Next: 2}}}, &q), "the group was reset")
	f.fetch("a", plenty, 0, 4)
	stale := f.Cursor(jobs)
	f.Truncate(jobs, stale, 2, 1)
	require.Equal(t, "samsa.share.1;;0;a2", f.stored)
	require.Empty(t, f.fetch("a", plenty, 2, 4), "read from the former leader")
	f.Truncate(jobs, stale, 0, 1)
	require.Equal(t, Cursor{State: Readable, From: 2, End: 2, Epoch: 1}, f.Cursor(jobs))
}

func TestMembersSurviveFailoverAndFollowTheirTopics(t *testing.T) {
	f := newFixture(t)
	joined := f.heartbeat("a", Join, 1, "missing", "jobs", "jobs")
	require.Equal(t, []Topic{{jobs.Topic, 1}}, joined.Assignment)
	f.elapse(40 * time.Second)
	f.failOver(len(f.written))
	f.elapse(44 * time.Second)
	require.Equal(t, Response{Epoch: joined.Epoch}, f.heartbeat("a", joined.Epoch, 1))
	require.Equal(t, partition.FencedMember, f.heartbeat("a", joined.Epoch+1, 1).Code)
	require.Equal(t, partition.GroupNotEmpty, f.Reset(&Request{Op: SetOffsets}).Code)

	f.refusal = partition.TooManyMembers
	require.Equal(t, f.refusal, f.heartbeat("b", Join, 1, "jobs").Code)
	require.Equal(t, Response{Epoch: joined.Epoch}, f.heartbeat("a", joined.Epoch, 2))
	f.refusal = partition.OK
	for range 2 { // the first response is lost
		require.Equal(t, Response{Epoch: joined.Epoch + 1, Assignment: []Topic{{jobs.Topic, 2}}}, f.heartbeat("a", joined.Epoch, 2))
	}
	f.elapse(45 * time.Second)
	require.Equal(t, partition.UnknownMember, f.heartbeat("a", joined.Epoch, 2).Code)
	members, _ := f.Usage()
	require.Zero(t, members)
	require.Zero(t, f.Wake(), "an idle group needs no timer")
}

func TestInitializeSetsOnlyTheFirstPositionOfAnAssignedPartition(t *testing.T) {
	f := newFixture(t)
	added := partition.ID{Topic: jobs.Topic, Partition: 1}
	require.Zero(t, f.Initialize(added, Start{Configured: 3}))
	require.Equal(t, Unassigned, f.Cursor(added).State)

	f.heartbeat("a", Join, 2, "jobs")
	f.refusal = partition.TooManyOffsets
	require.Equal(t, f.refusal, f.Initialize(added, Start{Configured: 4}))
	require.Equal(t, Uninitialized, f.Cursor(added).State)

	f.refusal = partition.OK
	require.Zero(t, f.Initialize(added, Start{Configured: 5}))
	require.Zero(t, f.Initialize(added, Start{Configured: 6}))
	require.Equal(t, Cursor{State: Readable, From: 5, End: 5}, f.Cursor(added))
}

// A reservationCounter sums the weights that a group requests.
type reservationCounter struct {
	Host
	weight int64
}

func (c *reservationCounter) Reserve(kind limits.Kind, weight int64) partition.Code {
	c.weight += weight
	return c.Host.Reserve(kind, weight)
}

func TestAcquireReservesMemoryOnlyForRecordsThatItCanAdd(t *testing.T) {
	weightOf := func(records int) int64 { return 1 + limits.Offsets.Weight(records*unfinishedRecordBytes) }
	for offered, want := range map[log.Offset]int64{guaranteedRecords: 0, 100: weightOf(100), 100_000: weightOf(maxStateBytes)} {
		f := newFixture(t)
		reserved := &reservationCounter{Host: f}
		f.host = reserved
		f.fetch("a", plenty, 0, offered)
		require.Equal(t, want, reserved.weight, "%d records", offered)
		f.Acquire(f.now, f.holder("a"), jobs, Offer{}, new(plenty))
		require.Equal(t, want, reserved.weight, "an empty offer needs no memory")
	}
}

func TestFinishDeadLettersFinishesOnlyStoredFailures(t *testing.T) {
	f := newFixture(t)
	f.fetch("a", plenty, 0, 5)
	require.Empty(t, f.DeadLetterPartitions())
	require.Zero(t, f.acknowledge("a", ack(0, 4, Reject, Reject, Renew, Reject, Reject)))
	require.Equal(t, []partition.ID{jobs}, f.DeadLetterPartitions())
	f.FinishDeadLetters(jobs, []DeadLetter{{Offset: 0}, {Offset: 2}, {Offset: 3}})
	require.Equal(t, "samsa.share.1;;1;Aa.A", f.stored)
}

func TestSkipDeletedWritesOnlyIfItSkipsARecord(t *testing.T) {
	f := newFixture(t)
	f.fetch("a", plenty, 0, 2)
	writes := f.Writes()
	require.Zero(t, f.SkipDeleted(jobs, 2), "both records are leased")
	require.Equal(t, writes, f.Writes())
	require.EqualValues(t, 1, f.SkipDeleted(jobs, 3))
	require.Equal(t, "samsa.share.1;;0;a2.", f.stored)
}

func TestTruncationNeverAdvancesThePosition(t *testing.T) {
	f := newFixture(t)
	f.fetch("a", plenty, 0, 4)
	f.Truncate(jobs, f.Cursor(jobs), 9, 1)
	require.Equal(t, Cursor{State: Readable, From: 4, End: 4, Epoch: 1}, f.Cursor(jobs))
}
