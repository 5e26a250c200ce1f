package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// validatedFollowerFetch returns a validated fetch of up to 1000 bytes at offset from, by a
// follower whose removed offset is 3. The leader's log is [0, 20) and its high watermark is 10.
func validatedFollowerFetch(from log.Offset) Served {
	s := ServeFetch(&FetchPartition{ID: partitionID(1), Fetch: from, MaxBytes: 1000, Removed: 3}, partition.UnknownPartition)
	s.SetValidationResult(&FetchVerdict{Read: true, HighWatermark: 10, End: 20})
	return s
}

func TestSuccessfulFetchValidationClearsInitialErrorCode(t *testing.T) {
	s := ServeFetch(&FetchPartition{ID: partitionID(1), Fetch: 5, MaxBytes: 7, Removed: 3}, partition.UnknownPartition)
	require.True(t, s.MustRespondNow())
	require.Equal(t, FetchAnswer{ID: partitionID(1), Code: partition.UnknownPartition}, s.Answer)
	s.SetValidationResult(&FetchVerdict{Read: true, News: true, End: 9})
	require.False(t, s.MustRespondNow())
	require.Equal(t, Served{Answer: FetchAnswer{ID: partitionID(1), End: 9}, From: 5, Max: 7, Removed: 3, Read: true, News: true}, s)
	s = ServeFetch(&FetchPartition{}, partition.OK)
	s.SetValidationResult(&FetchVerdict{Read: true})
	require.False(t, s.Read, "MaxBytes is 0")
}

func TestFollowersReadToLogEndAndConsumersToHighWatermark(t *testing.T) {
	const follower, reader = partition.BrokerID(2), partition.NoBroker
	for _, tt := range []struct {
		name        string
		requester   partition.BrokerID
		from        log.Offset
		alreadyRead int // bytes already read from other partitions
		edit        func(*Served)
		upTo        log.Offset
		limit       int
		hasUpdate   bool
	}{
		{"follower reads to the log end", follower, 5, 0, nil, 20, 1000, false},
		{"consumer reads to the high watermark", reader, 5, 0, nil, 10, 1000, false},
		{"follower at the log end", follower, 20, 0, nil, 0, 0, false},
		{"consumer at the high watermark", reader, 10, 0, nil, 0, 0, false},
		{"limited by the remaining budget", follower, 5, 1900, nil, 20, 100, false},
		{"budget exhausted", follower, 5, 2000, nil, 0, 0, false},
		{"no records requested", follower, 5, 0, func(s *Served) { s.Read = false }, 0, 0, false},
		{"an error", follower, 5, 0, func(s *Served) { s.Answer.Code = partition.NotLeader }, 0, 0, true},
		{"a divergence", follower, 5, 0, func(s *Served) { s.Answer.Diverging = true }, 0, 0, true},
		{"a late fetch", follower, 5, 0, func(s *Served) { s.Stale = true }, 0, 0, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			q := Serving{Follower: tt.requester, Budget: 2000, Least: 5000}
			s, other := validatedFollowerFetch(tt.from), validatedFollowerFetch(0)
			if tt.edit != nil {
				tt.edit(&s)
			}
			q.Begin()
			require.True(t, q.Take(&other, tt.alreadyRead, true, 0))
			upTo, limit, ok := q.Next(&s)
			require.Equal(t, tt.limit > 0, ok)
			require.Equal(t, tt.upTo, upTo)
			require.Equal(t, tt.limit, limit)
			require.Equal(t, tt.hasUpdate || tt.alreadyRead >= 2000, q.Enough())
		})
	}
	q, s := Serving{Follower: follower}, validatedFollowerFetch(5)
	q.Begin()
	_, limit, ok := q.Next(&s)
	require.True(t, ok, "without a budget one batch is read")
	require.Equal(t, 1, limit)
}

func TestDelayedFetchPicksUpOffsetAndLeadershipChanges(t *testing.T) {
	const follower, reader = partition.BrokerID(2), partition.NoBroker
	for _, tt := range []struct {
		name      string
		requester partition.BrokerID
		now       View
		code      partition.Code
		hasUpdate bool
	}{
		{"nothing is new", follower, View{Leads: true, High: 10, End: 20}, partition.OK, false},
		{"more records alone", follower, View{Leads: true, High: 10, End: 30}, partition.OK, false},
		{"more is committed", follower, View{Leads: true, High: 11, End: 20}, partition.OK, true},
		{"log start above the high watermark", follower, View{Leads: true, Start: 15, High: 10, End: 20}, partition.OK, true},
		{"records were removed", follower, View{Leads: true, Start: 1, High: 10, End: 20}, partition.OK, true},
		{"a reader waits for records", reader, View{Leads: true, Start: 1, High: 11, End: 20}, partition.OK, false},
		{"role ended for a follower", follower, View{Start: 1, High: 11, End: 30}, partition.NotLeader, true},
		{"role ended for a consumer", reader, View{Start: 1, High: 11, End: 30}, partition.NotLeader, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			q, s := Serving{Follower: tt.requester}, validatedFollowerFetch(20)
			q.Begin()
			q.Refresh(&s, tt.now)
			q.Next(&s)
			require.Equal(t, tt.code, s.Answer.Code)
			require.Equal(t, tt.hasUpdate, q.Enough())
			if tt.now.Leads {
				tt.now.Start = min(tt.now.Start, tt.now.High)
				require.Equal(t, tt.now, View{true, s.Answer.Start, s.Answer.HighWatermark, s.Answer.End, 0})
			}
		})
	}
	q, s := Serving{Follower: follower}, validatedFollowerFetch(20)
	s.Stale = true
	before := s
	q.Refresh(&s, View{Leads: true, High: 15, End: 30})
	require.Equal(t, before, s, "a final result is not refreshed")
}

func TestFetchDiscardsRecordsReadDuringLeaderChangeOrCompaction(t *testing.T) {
	for _, tt := range []struct {
		name      string
		requester partition.BrokerID
		from      log.Offset
		leads     bool
		removed   log.Offset
		code      partition.Code
	}{
		{"no change", 2, 5, true, 3, partition.OK},
		{"role ended for a follower", 2, 5, false, 3, partition.NotLeader},
		{"role ended for a consumer", partition.NoBroker, 5, false, 3, partition.NotLeader},
		{"compaction beyond the fetch offset", 2, 5, true, 6, partition.SnapshotRequired},
		{"compaction up to the fetch offset", 2, 5, true, 5, partition.OK},
		{"a reader needs no tombstones", partition.NoBroker, 5, true, 6, partition.OK},
	} {
		t.Run(tt.name, func(t *testing.T) {
			q, s := Serving{Follower: tt.requester, Budget: 2000, Least: 100}, validatedFollowerFetch(tt.from)
			q.Begin()
			require.Equal(t, tt.code == partition.OK, q.Take(&s, 99, tt.leads, tt.removed))
			require.Equal(t, tt.code, s.Answer.Code)
			require.Equal(t, tt.code != partition.OK, q.Enough())
			if tt.code == partition.SnapshotRequired {
				require.Equal(t, tt.removed, s.Answer.Removed)
			}
		})
	}
}

func TestFetchCompletesAtMinBytesOrOnError(t *testing.T) {
	for _, tt := range []struct {
		minBytes, budget, bytes int
		want                    bool
	}{
		{100, 1000, 99, false},
		{100, 1000, 100, true},
		{0, 1000, 0, false},
		{0, 1000, 1, true},
		{1000, 100, 100, true}, // the response is at its size limit
		{1000, 0, 1, true},
		{1000, 0, 0, false},
	} {
		q, s := Serving{Follower: 2, Budget: tt.budget, Least: tt.minBytes}, validatedFollowerFetch(5)
		q.Begin()
		q.Take(&s, tt.bytes, true, 0)
		require.Equal(t, tt.want, q.Enough(), "%+v", tt)
		q.Begin()
		require.False(t, q.Enough(), "Begin resets the byte count")
		q.Fail(&s, partition.OutOfRange)
		require.True(t, q.Enough())
		q.Begin()
		require.False(t, q.Enough())
	}
}

func TestDelayedFetchRemembersOffsetsAlreadySeen(t *testing.T) {
	number := FetchNumber{4, 7}
	q, s := Serving{Follower: 2, Number: number}, validatedFollowerFetch(25)
	s.Answer.Start = 1
	p, ok := q.Delayed(&s)
	require.True(t, ok)
	require.Equal(t, Delayed{Follower: 2, Number: number, High: 10, End: 25, Start: 1}, p, "the fetch offset is beyond the log end")
	s.From = 5
	p, _ = q.Delayed(&s)
	require.Equal(t, log.Offset(20), p.End, "the request waits for records beyond the log end")
	reads := Serving{}
	s.From = 12
	p, ok = reads.Delayed(&s)
	require.True(t, ok)
	require.Equal(t, Delayed{High: 12, End: 20, Start: 1}, p)

	s.Stale = true
	_, ok = q.Delayed(&s)
	require.False(t, ok)
	s.Stale, s.Read = false, false
	_, ok = q.Delayed(&s)
	require.False(t, ok)
}

func TestIncrementalFetchResumesFromOffsetsAlreadySeen(t *testing.T) {
	req := &FetchPartition{ID: partitionID(1), Fetch: 20, MaxBytes: 1000, Removed: 3}
	s := ResumeIncrementalFetch(req, &Delayed{Follower: 2, High: 10, End: 20, Start: 1})
	want := validatedFollowerFetch(20)
	want.Answer.Start = 1
	require.Equal(t, want, s)
}

func TestConsumerFetchOffsetIsValidatedAgainstHighWatermark(t *testing.T) {
	req := &partition.ReadPartition{ID: partitionID(1), From: 11, MaxBytes: 1000}
	s := ServeRead(req, View{Leads: true, Start: 1, High: 10, End: 20}, 10)
	require.Equal(t, Served{From: 11, Max: 1000, Answer: FetchAnswer{
		ID: partitionID(1), Code: partition.OutOfRange, HighWatermark: 10, Start: 1, End: 20,
	}}, s)
	s = ServeRead(req, View{Leads: true, Start: 1, High: 10, End: 20}, 15)
	require.True(t, s.Read, "the read waits while the high watermark is not authoritative")
	s = RefuseRead(req, partition.NotLeader)
	require.True(t, s.MustRespondNow())
	require.Equal(t, partitionID(1), s.Answer.ID)
}
