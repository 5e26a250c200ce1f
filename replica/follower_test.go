package replica

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// encodeBatch returns the bytes of one batch of n records.
func encodeBatch(first log.Offset, epoch log.Epoch, n int, value string) []byte {
	var b log.Builder
	for range n {
		b.Append(1, nil, []byte(value), nil)
	}
	batch := b.Build()
	batch.Place(first, epoch)
	return batch
}

func newTestFollower(change func(*FollowerConfig)) *Follower {
	c := FollowerConfig{
		ID: testPartitionID, Self: 2, LastEpoch: 4, Start: 2, End: 10, Flushed: 9, HighWatermark: 6,
		State: partition.State{Replicas: brokerIDs{1, 2, 3}, ISR: brokerIDs{1, 3}, Leader: 1, Epoch: 5, PartitionEpoch: 12},
	}
	if change != nil {
		change(&c)
	}
	return NewFollower(c)
}

// fetchResponse returns a response to newTestFollower's request, from a leader whose log is [2,
// 20).
func fetchResponse(change func(*Answered)) Answered {
	in := Answered{
		Request: FetchPartition{ID: testPartitionID, Epoch: 5, Fetch: 10, LastEpoch: 4},
		Answer:  FetchAnswer{ID: testPartitionID, HighWatermark: 8, Start: 2, End: 20},
	}
	if change != nil {
		change(&in)
	}
	return in
}

func divergingResponse(epoch log.Epoch, end log.Offset, ownEpoch log.Epoch, ownEnd log.Offset, known bool) Answered {
	return fetchResponse(func(in *Answered) {
		in.Answer.Diverging, in.Answer.DivergingEpoch, in.Answer.DivergingEnd = true, epoch, end
		in.OwnEpoch, in.OwnEnd, in.OwnKnown = ownEpoch, ownEnd, known
		in.Answer.HighWatermark = 20               // KAFKA-14704: the follower must ignore the high watermark
		in.Data = encodeBatch(10, 5, 1, "ignored") // and the records
	})
}

func withLeaderLogStart(start log.Offset) func(*Answered) {
	return func(in *Answered) { in.Answer.Start = start }
}

func errorResponse(code partition.Code, start, end log.Offset) Answered {
	return fetchResponse(func(in *Answered) { in.Answer.Code, in.Answer.Start, in.Answer.End = code, start, end })
}

// batchWithoutRecords returns a batch without records that spans three offsets.
func batchWithoutRecords(first log.Offset, epoch log.Epoch) log.Batch {
	const golden = "0000000000000007" + "00000031" + "00000003" + "02" + "7bbd84bc" + "0000" + "00000002" + "ffffffffffffffff" + "ffffffffffffffff" +
		"ffffffffffffffff" + "ffff" + "ffffffff" + "00000000"
	b, err := hex.DecodeString(golden)
	if err != nil {
		panic(err)
	}
	log.Batch(b).Place(first, epoch)
	return b
}

func batchSuffix(b log.Batch, from log.Offset) log.Batch {
	b, _ = b.Rest(from)
	return b
}

// Each case starts with a follower of broker 1 in epoch 5. Its log is [2, 10), is flushed up to 9
// and ends in epoch 4. Its high watermark is 6, and it is in neither the ISR nor the ELR.
func TestFollowerHandlesFetchResponses(t *testing.T) {
	good := encodeBatch(10, 5, 3, "value")
	flipped := bytes.Clone(good)
	flipped[len(flipped)-1] ^= 1
	data := func(b ...[]byte) Answered { return fetchResponse(func(in *Answered) { in.Data = bytes.Join(b, nil) }) }
	inISR := func(c *FollowerConfig) { c.State.ISR = brokerIDs{1, 2} }
	inELR := func(c *FollowerConfig) { c.State.ELR = brokerIDs{2} }
	tests := []struct {
		name   string
		change func(*FollowerConfig)
		in     Answered
		want   Output // Fault and Fail are only checked for being non-nil
		fault  bool
		fail   bool
	}{
		{name: "response without updates changes nothing", in: fetchResponse(func(in *Answered) { in.Answer.HighWatermark = 6 })},
		{name: "the high watermark follows the leader's", in: fetchResponse(nil), want: Output{HighWatermark: 8, Moved: true}},
		{name: "high watermark is capped at the log end", in: fetchResponse(func(in *Answered) { in.Answer.HighWatermark = 15 }), want: Output{HighWatermark: 10, Moved: true}},
		{name: "high watermark may decrease", in: fetchResponse(func(in *Answered) { in.Answer.HighWatermark = 4 }), want: Output{HighWatermark: 4, Moved: true}},
		{name: "high watermark stays at or above the log start", in: fetchResponse(func(in *Answered) { in.Answer.HighWatermark = 0 }), want: Output{HighWatermark: 2, Moved: true}},
		{name: "batches are appended as they are", in: data(good), want: Output{Append: good, HighWatermark: 8, Moved: true}},
		{name: "high watermark may cover the appended records",
			in: modifiedCopy(data(good), func(in *Answered) { in.Answer.HighWatermark = 12 }), want: Output{Append: good, HighWatermark: 12, Moved: true}},
		{name: "log start follows up to the high watermark", in: fetchResponse(func(in *Answered) { in.Answer.Start = 8 }),
			want: Output{Start: new(log.Offset(8)), HighWatermark: 8, Moved: true}},
		{name: "log start stays if it would pass the high watermark", in: fetchResponse(func(in *Answered) { in.Answer.Start = 9 }),
			want: Output{HighWatermark: 8, Moved: true}},

		{name: "rejects a batch with a flipped bit", in: data(flipped), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects a partial batch", in: data(good[:70]), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects a valid batch followed by a partial one", in: data(good, encodeBatch(13, 5, 1, "x")[:50]), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects a batch that leaves a gap", in: data(encodeBatch(11, 5, 1, "x")), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects an overlapping batch", in: data(encodeBatch(9, 5, 2, "x")), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "appends the rest of an overlapping filler", in: data(batchWithoutRecords(8, 4), encodeBatch(11, 5, 1, "x")),
			want: Output{Append: bytes.Join([][]byte{batchSuffix(batchWithoutRecords(8, 4), 10), encodeBatch(11, 5, 1, "x")}, nil), HighWatermark: 8, Moved: true}},
		{name: "rejects a filler that ends at the log end", in: data(batchWithoutRecords(7, 4)), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects decreasing epochs", in: data(good, encodeBatch(13, 4, 1, "x")), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects an epoch below the log's", in: data(encodeBatch(10, 3, 1, "x")), fault: true, want: Output{Delay: minFollowerBackoff}},
		{name: "rejects an epoch above the leader's", in: data(encodeBatch(10, 6, 1, "x")), fault: true, want: Output{Delay: minFollowerBackoff}},

		{name: "ignores a response from an earlier epoch", in: modifiedCopy(data(good), func(in *Answered) { in.Request.Epoch = 4 })},
		{name: "ignores a response for another offset", in: modifiedCopy(data(good), func(in *Answered) { in.Request.Fetch = 9 })},
		{name: "ignores a response for another last epoch", in: modifiedCopy(data(good), func(in *Answered) { in.Request.LastEpoch = 3 })},
		{name: "ignores a divergence from before a truncation", in: modifiedCopy(divergingResponse(3, 4, 3, 5, true), func(in *Answered) { in.Request.Fetch = 12 })},

		{name: "truncates where the leader's epoch ends (KIP-101)", in: divergingResponse(4, 7, 4, 10, true), want: Output{Truncate: new(log.Offset(7))}},
		{name: "truncates where the local epoch ends", in: divergingResponse(3, 9, 3, 8, true), want: Output{Truncate: new(log.Offset(8))}},
		{name: "truncates at the end of the previous epoch if it lacks the leader's (KIP-279)", in: divergingResponse(3, 9, 2, 7, true), want: Output{Truncate: new(log.Offset(7))}},
		{name: "ignores the end offset of an epoch that it lacks", in: divergingResponse(3, 6, 2, 7, true), want: Output{Truncate: new(log.Offset(7))}},
		{name: "truncates at the leader's offset if it has no matching epoch", in: divergingResponse(3, 7, log.NoEpoch, 0, false), want: Output{Truncate: new(log.Offset(7))}},
		{name: "truncates even if no record is removed (KAFKA-10706)", in: divergingResponse(3, 12, 3, 10, true), want: Output{Truncate: new(log.Offset(10))}},
		{name: "truncation below the high watermark lowers it and is lossy", in: divergingResponse(4, 5, 4, 10, true),
			want: Output{Truncate: new(log.Offset(5)), Lossy: true, HighWatermark: 5, Moved: true}},
		{name: "truncation below the log start resets the log", in: divergingResponse(4, 1, 4, 10, true), want: Output{Reset: new(log.Offset(2)), HighWatermark: 2, Moved: true}},
		{name: "ISR member stops instead of resetting after a divergence", change: inISR, in: divergingResponse(4, 1, 4, 10, true), fail: true},
		{name: "resets the log if only records that the leader deleted would remain", in: modifiedCopy(divergingResponse(4, 7, 4, 10, true), withLeaderLogStart(7)),
			want: Output{Reset: new(log.Offset(7)), HighWatermark: 7, Moved: true}},
		{name: "ISR member keeps committed records that the leader deleted", change: inISR, in: modifiedCopy(divergingResponse(4, 7, 4, 10, true), withLeaderLogStart(7)),
			want: Output{Truncate: new(log.Offset(7))}},
		{name: "rejects a negative truncation offset", in: divergingResponse(4, -1, 4, 10, true), fault: true, want: Output{Delay: minFollowerBackoff}},

		{name: "log beyond the leader's end is truncated to it", in: errorResponse(partition.OutOfRange, 2, 7), want: Output{Truncate: new(log.Offset(7))}},
		{name: "log below the leader's start is reset to it (KAFKA-9491)", in: errorResponse(partition.OutOfRange, 15, 20),
			want: Output{Reset: new(log.Offset(15)), HighWatermark: 15, Moved: true}},
		{name: "ISR member stops instead of resetting when out of range", change: inISR, in: errorResponse(partition.OutOfRange, 15, 20), fail: true},
		{name: "ELR member stops instead of resetting when out of range", change: inELR, in: errorResponse(partition.OutOfRange, 15, 20), fail: true},
		{name: "retries a spurious out of range error", in: errorResponse(partition.OutOfRange, 2, 20), want: Output{Delay: minFollowerBackoff}},
		{name: "a newer epoch at the leader ends the fetching", in: errorResponse(partition.FencedEpoch, 0, 0), want: Output{Suspend: true}},
		{name: "a leader that is behind is tried again", in: errorResponse(partition.UnknownEpoch, 0, 0), want: Output{Delay: minFollowerBackoff}},
		{name: "a broker that does not lead is tried again", in: errorResponse(partition.NotLeader, 0, 0), want: Output{Delay: minFollowerBackoff}},
		{name: "a broker without the partition is tried again", in: errorResponse(partition.UnknownPartition, 0, 0), want: Output{Delay: minFollowerBackoff}},
		{name: "a leader whose disk fails is tried again", in: errorResponse(partition.StorageFailed, 0, 0), want: Output{Delay: minFollowerBackoff}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newTestFollower(tt.change)
			got := f.Step(testStartTime, tt.in)
			require.NoError(t, f.Check())
			require.Equal(t, tt.fault, got.Fault != nil, "%v", got.Fault)
			require.Equal(t, tt.fail, got.Fail != nil)
			got.Fault, got.Fail = nil, nil
			require.Equal(t, tt.want, got)
		})
	}
}

func TestFollowerBuildsFetchRequest(t *testing.T) {
	f := newTestFollower(nil)
	got, ok := f.Request(testStartTime, 0, 100)
	require.True(t, ok)
	require.Equal(t, FetchPartition{ID: testPartitionID, Epoch: 5, Fetch: 10, LastEpoch: 4, Ack: 9, Start: 2, MaxBytes: 100, HighWatermark: 6}, got)

	for name, change := range map[string]func(*FollowerConfig){
		"no leader":     func(c *FollowerConfig) { c.State.Leader = partition.NoBroker },
		"itself leader": func(c *FollowerConfig) { c.State.Leader = 2 },
	} {
		_, ok = newTestFollower(change).Request(testStartTime, 0, 100)
		require.False(t, ok, name)
	}
	f.Step(testStartTime, errorResponse(partition.FencedEpoch, 0, 0))
	f.Step(testStartTime, MetadataChanged{State: f.state})
	_, ok = f.Request(testStartTime.Add(time.Hour), 0, 100)
	require.False(t, ok, "a fenced epoch never resumes")
}

// Each case starts with the log [2, 10), which is flushed up to 9, and a high watermark of 6.
func TestFollowerReportsOffsetsWithinItsLog(t *testing.T) {
	type offsets struct{ start, high, ack, removed log.Offset }
	for _, tt := range []struct {
		name   string
		change func(*FollowerConfig)
		in     []Input
		want   offsets
	}{
		{"initial flushed offset above the end", func(c *FollowerConfig) { c.Flushed = 11 }, nil, offsets{2, 6, 10, 0}},
		{"initial high watermark above the end", func(c *FollowerConfig) { c.HighWatermark = 11 }, nil, offsets{2, 10, 9, 0}},
		{"initial high watermark below the start", func(c *FollowerConfig) { c.HighWatermark = 1 }, nil, offsets{2, 2, 9, 0}},
		{"partial flush", func(c *FollowerConfig) { c.Flushed = 7 }, []Input{Flushed{8}}, offsets{2, 6, 8, 0}},
		{"out-of-order flush", nil, []Input{Flushed{8}}, offsets{2, 6, 9, 0}},
		{"trim below the high watermark", nil, []Input{LogTrimmed{Start: 4}}, offsets{4, 6, 9, 0}},
		{"trim above the high watermark", nil, []Input{LogTrimmed{Start: 8}}, offsets{8, 8, 9, 0}},
		{"trim above the end", nil, []Input{LogTrimmed{Start: 11}}, offsets{10, 10, 9, 0}},
		{"out-of-order trim", nil, []Input{LogTrimmed{Start: 1}}, offsets{2, 6, 9, 0}},
		{"compaction after a deletion", nil, []Input{LogTrimmed{Below: 3}, LogTrimmed{Removed: 5}}, offsets{3, 6, 9, 5}},
		{"out-of-order compaction", nil, []Input{LogTrimmed{Removed: 5}, LogTrimmed{Removed: 4}}, offsets{2, 6, 9, 5}},
		{"write with a flushed offset above the end", nil, []Input{LogWritten{Start: 2, End: 7, Flushed: 9}}, offsets{2, 6, 7, 0}},
		{"write with a start above the high watermark", nil, []Input{LogWritten{Start: 8, End: 12, Flushed: 9}}, offsets{8, 8, 9, 0}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newTestFollower(tt.change)
			for _, in := range tt.in {
				f.Step(testStartTime, in)
			}
			require.NoError(t, f.Check())
			p, ok := f.Request(testStartTime, 0, 1)
			require.True(t, ok)
			require.Equal(t, tt.want, offsets{p.Start, p.HighWatermark, p.Ack, p.Removed})
		})
	}
}

// Two fetches request the same records, and the response to the later one arrives first.
func TestFollowerAcceptsOnlyResponseToLatestRequest(t *testing.T) {
	f := newTestFollower(nil)
	of := func(sequence int64, high log.Offset) Answered {
		return fetchResponse(func(in *Answered) { in.Sequence, in.Answer.HighWatermark = sequence, high })
	}
	f.Request(testStartTime, 3, 100)
	f.Request(testStartTime, 5, 100)
	f.Request(testStartTime, 6, 0) // an ack-only request
	f.Step(testStartTime, of(5, 9))
	require.Equal(t, log.Offset(9), f.HighWatermark())
	for _, sequence := range []int64{0, 3, 4, 6} {
		require.Equal(t, Output{}, f.Step(testStartTime, of(sequence, 7)))
		require.Equal(t, log.Offset(9), f.HighWatermark())
	}
	f.Step(testStartTime, of(5, 7))
	require.Equal(t, log.Offset(7), f.HighWatermark(), "the same response is accepted with the latest sequence number")
}

func TestFollowerBackoffGrowsAndEndsOnMetadataChange(t *testing.T) {
	f := newTestFollower(nil)
	now := testStartTime
	var got []time.Duration
	for range 8 {
		out := f.Step(now, errorResponse(partition.NotLeader, 0, 0))
		got = append(got, out.Delay/time.Millisecond)
		_, ok := f.Request(now.Add(out.Delay-1), 0, 1)
		require.False(t, ok)
		now = now.Add(out.Delay)
		_, ok = f.Request(now, 0, 1)
		require.True(t, ok)
	}
	require.Equal(t, []time.Duration{5, 10, 20, 40, 80, 160, 250, 250}, got)
	f.Step(now, errorResponse(partition.NotLeader, 0, 0))
	f.Step(now, MetadataChanged{State: f.state})
	_, ok := f.Request(now, 0, 1)
	require.True(t, ok, "newer metadata ends a delay")
	f.Step(now, fetchResponse(nil))
	require.Equal(t, minFollowerBackoff, f.Step(now, errorResponse(partition.NotLeader, 0, 0)).Delay, "a usable response resets the backoff")
}

func TestFollowerDoesNotFetchWhileWriteIsPending(t *testing.T) {
	f := newTestFollower(nil)
	f.Request(testStartTime, 0, 1)
	first := fetchResponse(func(in *Answered) { in.Data, in.Answer.HighWatermark = encodeBatch(10, 5, 3, "a"), 12 })
	require.NotNil(t, f.Step(testStartTime, first).Append)
	_, ok := f.Request(testStartTime, 0, 1)
	require.False(t, ok)
	require.Equal(t, Output{}, f.Step(testStartTime, first), "the response to an overlapping fetch is ignored")

	out := f.Step(testStartTime, LogWritten{Start: 2, End: 13, Flushed: 9, LastEpoch: 5})
	require.Equal(t, Output{}, out)
	require.NoError(t, f.Check())
	require.Equal(t, log.Offset(12), f.HighWatermark())
	require.True(t, f.Step(testStartTime, Flushed{13}).Ack)
	p, ok := f.Request(testStartTime, 0, 0)
	require.True(t, ok)
	require.Equal(t, log.Offset(13), p.Ack)
	require.False(t, f.Step(testStartTime, Flushed{13}).Ack, "the offset was already acked")
	require.False(t, f.Step(testStartTime, Flushed{99}).Ack, "a flush never counts beyond the end")
}

func TestFollowerBacksOffAfterRejectedAppend(t *testing.T) {
	f := newTestFollower(nil)
	f.Step(testStartTime, fetchResponse(func(in *Answered) { in.Data, in.Answer.HighWatermark = encodeBatch(10, 5, 3, "a"), 12 }))
	out := f.Step(testStartTime, LogWritten{Start: 2, End: 10, Flushed: 9, LastEpoch: 4})
	require.Error(t, out.Fault)
	require.Equal(t, minFollowerBackoff, out.Delay)
	require.Equal(t, log.Offset(10), out.HighWatermark, "the high watermark must not cover unwritten records")
	require.NoError(t, f.Check())
}

func TestFollowerBackoffGrowsWhileAppendsAreRejected(t *testing.T) {
	var (
		records  = fetchResponse(func(in *Answered) { in.Data = encodeBatch(10, 5, 3, "a") })
		rejected = []Input{records, LogWritten{Start: 2, End: 10, Flushed: 9, LastEpoch: 4}}
		appended = []Input{records, LogWritten{Start: 2, End: 13, Flushed: 9, LastEpoch: 5}}
		empty    = []Input{fetchResponse(nil)}
		failed   = []Input{errorResponse(partition.NotLeader, 0, 0)}

		laterRecords = fetchResponse(func(in *Answered) {
			in.Request.Fetch = 13
			in.Request.LastEpoch = 5
			in.Data = encodeBatch(13, 5, 1, "b")
		})
		laterRejected = []Input{laterRecords, LogWritten{Start: 2, End: 13, Flushed: 9, LastEpoch: 5}}
	)
	for _, test := range []struct {
		name    string
		fetches [][]Input
		want    []time.Duration // the delay after each fetch, in milliseconds
	}{
		{"doubles up to the limit", slices.Repeat([][]Input{rejected}, 8), []time.Duration{5, 10, 20, 40, 80, 160, 250, 250}},
		{"continues across error responses", [][]Input{failed, rejected, failed, rejected}, []time.Duration{5, 10, 20, 40}},
		{"resets after a successful append", [][]Input{rejected, rejected, appended, laterRejected}, []time.Duration{5, 10, 0, 5}},
		{"resets after a response without records", [][]Input{rejected, rejected, empty, rejected}, []time.Duration{5, 10, 0, 5}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newTestFollower(nil)
			now := testStartTime
			var got []time.Duration
			for _, inputs := range test.fetches {
				_, ok := f.Request(now, 0, 1)
				require.True(t, ok)
				var out Output
				for _, in := range inputs {
					out = f.Step(now, in)
				}
				got = append(got, out.Delay/time.Millisecond)
				now = now.Add(out.Delay)
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestTruncationLowersFlushedOffset(t *testing.T) {
	f := newTestFollower(nil)
	f.Request(testStartTime, 0, 1)
	f.Step(testStartTime, divergingResponse(4, 7, 4, 10, true))
	f.Step(testStartTime, LogWritten{Start: 2, End: 7, Flushed: 7, LastEpoch: 3})
	p, ok := f.Request(testStartTime, 0, 1)
	require.True(t, ok)
	require.Equal(t, FetchPartition{ID: testPartitionID, Epoch: 5, Fetch: 7, LastEpoch: 3, Ack: 7, Start: 2, MaxBytes: 1, HighWatermark: 6}, p)
}

func TestFollowerAcksRecordsThatAWriteHasFlushed(t *testing.T) {
	f := newTestFollower(nil)
	f.Request(testStartTime, 0, 1) // acks 9
	require.True(t, f.Step(testStartTime, LogWritten{Start: 2, End: 13, Flushed: 10, LastEpoch: 5}).Ack)
}

func TestFollowerAcksOffsetsAgainAfterTruncation(t *testing.T) {
	f := newTestFollower(nil)
	f.Request(testStartTime, 0, 1) // acks 9
	f.Step(testStartTime, LogWritten{Start: 2, End: 7, Flushed: 7, LastEpoch: 4})
	f.Step(testStartTime, LogWritten{Start: 2, End: 8, Flushed: 7, LastEpoch: 5})
	require.True(t, f.Step(testStartTime, Flushed{8}).Ack)
}

func TestFollowerResetsLogOnlyAfterLeavingISR(t *testing.T) {
	f := newTestFollower(func(c *FollowerConfig) { c.State.ISR = brokerIDs{1, 2} })
	out := f.Step(testStartTime, errorResponse(partition.OutOfRange, 15, 20))
	require.ErrorContains(t, out.Fail, "ends at 10 and is to start again at 15")
	require.Equal(t, out.Fail, f.Failed())
	_, ok := f.Request(testStartTime.Add(time.Hour), 0, 1)
	require.False(t, ok)

	older := f.state
	older.PartitionEpoch, older.ISR = 11, brokerIDs{1}
	f.Step(testStartTime, MetadataChanged{State: older})
	require.Error(t, f.Failed(), "older metadata never overwrites")

	newer := f.state
	newer.PartitionEpoch, newer.ISR = 13, brokerIDs{1, 2, 3}
	require.False(t, f.Step(testStartTime, MetadataChanged{State: newer}).Left)
	newer.PartitionEpoch, newer.ISR = 14, brokerIDs{1}
	require.True(t, f.Step(testStartTime, MetadataChanged{State: newer}).Left)
	require.NoError(t, f.Failed())
	require.Equal(t, new(log.Offset(15)), f.Step(testStartTime, errorResponse(partition.OutOfRange, 15, 20)).Reset)
	f.Step(testStartTime, LogWritten{Start: 15, End: 15, Flushed: 15, LastEpoch: log.NoEpoch})
	require.NoError(t, f.Check())
}

func FuzzAnswered(f *testing.F) {
	f.Add([]byte(encodeBatch(10, 5, 3, "value")), int64(8), int64(2), int64(20), int64(7), int32(4), int64(7), false, int16(0))
	f.Add([]byte{}, int64(8), int64(15), int64(5), int64(0), int32(3), int64(5), true, int16(24))
	f.Fuzz(func(t *testing.T, data []byte, hw, start, end, divEnd int64, ownEpoch int32, ownEnd int64, div bool, code int16) {
		m := newTestFollower(nil)
		m.Step(testStartTime, fetchResponse(func(in *Answered) {
			in.Data = data
			in.Answer = FetchAnswer{Code: partition.Code(code), Diverging: div, DivergingEpoch: 4, DivergingEnd: log.Offset(divEnd),
				HighWatermark: log.Offset(hw), Start: log.Offset(start), End: log.Offset(end)}
			in.OwnEpoch, in.OwnEnd, in.OwnKnown = log.Epoch(ownEpoch), log.Offset(min(max(ownEnd, 2), 10)), ownEpoch > 0
		}))
		require.NoError(t, m.Check())
	})
}

// A rebuilt replica inherits the removed offset of one leader's log, and then follows another
// leader that has removed fewer tombstones.
func TestFollowerLowersTombstoneRemovalOffsetForLessCompactedLeader(t *testing.T) {
	for _, tt := range []struct {
		name          string
		seen, removed log.Offset // removed offsets of the follower, whose log ends at 10, and of its leader
		data          []byte
		want          *log.Offset
	}{
		{"leader has the same removed offset", 15, 15, encodeBatch(10, 5, 1, "a"), nil},
		{"leader has removed more", 15, 18, encodeBatch(10, 5, 1, "a"), nil},
		{"leader has removed less", 15, 12, encodeBatch(10, 5, 1, "a"), new(log.Offset(12))},
		{"leader's removed offset is below the follower's log end", 15, 3, encodeBatch(10, 5, 1, "a"), new(log.Offset(10))},
		{"follower's log has reached its removed offset", 10, 3, encodeBatch(10, 5, 1, "a"), nil},
		{"no records", 15, 12, nil, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newTestFollower(func(c *FollowerConfig) { c.Removed = tt.seen })
			out := f.Step(testStartTime, fetchResponse(func(in *Answered) { in.Answer.Removed, in.Data = tt.removed, tt.data }))
			require.Equal(t, tt.want, out.Lower)
			require.Equal(t, tt.data, out.Append)
		})
	}
}
