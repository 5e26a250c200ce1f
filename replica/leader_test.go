package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var testPartitionID = partition.ID{Topic: partition.UUID{1}, Partition: 3}

var testStartTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

type brokerIDs = []partition.BrokerID

// leaderState returns the state that most cases start from, in which broker 1 leads in epoch 5.
func leaderState(pe partition.PartitionEpoch, isr, elr brokerIDs) partition.State {
	return partition.State{Replicas: brokerIDs{1, 2, 3}, ISR: isr, ELR: elr, Leader: 1, Epoch: 5, PartitionEpoch: pe}
}

func testPeers() []Peer {
	return []Peer{{ID: 2, Epoch: 7, Active: true}, {ID: 3, Epoch: 7, Active: true}}
}

// followerFetch returns a fetch in epoch 5 from a follower whose log matches the leader's up to
// end.
func followerFetch(from partition.BrokerID, seq int64, end, ack log.Offset) Fetched {
	return Fetched{
		From: from, BrokerEpoch: 7, Sequence: seq, Known: true, LogEpoch: 5, LogEnd: 1 << 40,
		Partition: FetchPartition{ID: testPartitionID, Epoch: 5, Fetch: end, LastEpoch: 5, Ack: ack, Start: 2, MaxBytes: 1, HighWatermark: 1 << 40},
	}
}

func fetchAckedUpTo(from partition.BrokerID, seq int64, ack log.Offset) Fetched {
	return followerFetch(from, seq, ack, ack)
}

func modifiedCopy[T any](v T, change func(*T)) T { change(&v); return v }

func withBrokerEpoch(f Fetched, be partition.BrokerEpoch) Fetched { f.BrokerEpoch = be; return f }

func withLeaderEpoch(f Fetched, e log.Epoch) Fetched { f.Partition.Epoch = e; return f }

// appendAndFlush returns the inputs for an append that is flushed immediately.
func appendAndFlush(end log.Offset) []Input { return []Input{Appended{end}, Flushed{end}} }

func metadataChange(s partition.State, peers ...Peer) MetadataChanged {
	if peers == nil {
		peers = testPeers()
	}
	return MetadataChanged{State: s, MinISR: 2, Peers: peers}
}

func newTestLeader(change func(*LeaderConfig)) *Leader {
	c := LeaderConfig{
		ID: testPartitionID, Self: 1, SelfEpoch: 9, MinISR: 2, Synced: true, Lag: 10 * time.Second,
		State: leaderState(12, brokerIDs{1, 2, 3}, nil), Peers: testPeers(),
	}
	if change != nil {
		change(&c)
	}
	return NewLeader(testStartTime, c)
}

// runLeader steps a leader through the inputs and returns the last output. A time.Duration advances the
// clock, and a slice of inputs is stepped in order. The invariants are checked after every step.
func runLeader(t *testing.T, l *Leader, in ...any) Output {
	t.Helper()
	now := testStartTime
	var out Output
	step := func(in Input) {
		high := l.HighWatermark()
		out = l.Step(now, in)
		require.NoError(t, l.Check(), "after %+v", in)
		require.GreaterOrEqual(t, l.HighWatermark(), high, "R2 after %+v", in)
		require.Equal(t, l.HighWatermark() > high, out.Moved)
	}
	for _, in := range in {
		switch in := in.(type) {
		case time.Duration:
			now = now.Add(in)
		case []Input:
			for _, in := range in {
				step(in)
			}
		case Input:
			step(in)
		}
	}
	return out
}

// Each case starts with an empty leader in epoch 5 with MinISR 2, followers 2 and 3 in the ISR, and
// an allowed lag of 10 s.
func TestHighWatermarkAdvancesToLowestAckInISR(t *testing.T) {
	alone := leaderState(13, brokerIDs{1}, brokerIDs{2, 3})
	tests := []struct {
		name   string
		change func(*LeaderConfig)
		in     []any
		want   log.Offset
	}{{
		name: "leader's own replica alone does not commit",
		in:   []any{appendAndFlush(10)},
	}, {
		name: "commits what the slowest member of the ISR has flushed",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), followerFetch(3, 1, 10, 4)},
		want: 4,
	}, {
		name: "leader's own disk may be the slowest",
		in:   []any{Appended{10}, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10), Flushed{7}},
		want: 7,
	}, {
		name:   "what is written counts if the topic is not Synced",
		change: func(c *LeaderConfig) { c.Synced = false },
		in:     []any{Appended{10}, followerFetch(2, 1, 10, 0), followerFetch(3, 1, 9, 0)},
		want:   9,
	}, {
		name: "out-of-order flushes do not lower the flushed offset",
		in:   []any{appendAndFlush(10), Flushed{6}, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10)},
		want: 10,
	}, {
		name: "flush beyond the log end does not cover later appends",
		in:   []any{Appended{6}, Flushed{10}, Appended{10}, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10)},
		want: 6,
	}, {
		name:   "initial flushed offset beyond the log end does not cover later appends",
		change: func(c *LeaderConfig) { c.End, c.Flushed = 6, 10 },
		in:     []any{Appended{10}, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10)},
		want:   6,
	}, {
		name: "out-of-order appends do not lower the log end",
		in:   []any{appendAndFlush(10), Appended{6}, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10)},
		want: 10,
	}, {
		name: "repeated fetch is ignored",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 2, 6), fetchAckedUpTo(3, 2, 8)},
		want: 6,
	}, {
		name: "older fetch of one incarnation is ignored",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(3, 2, 6), fetchAckedUpTo(3, 1, 8), fetchAckedUpTo(2, 1, 10)},
		want: 6,
	}, {
		name: "stale ack of a dead incarnation is ignored (KIP-903)",
		in:   []any{appendAndFlush(10), withBrokerEpoch(fetchAckedUpTo(3, 1, 6), 8), withBrokerEpoch(fetchAckedUpTo(3, 9, 8), 7), fetchAckedUpTo(2, 1, 10)},
		want: 6,
	}, {
		name: "fetch of an incarnation older than the metadata's is ignored",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), withBrokerEpoch(fetchAckedUpTo(3, 1, 10), 6)},
	}, {
		name: "new incarnation begins its sequence again",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 9, 6), withBrokerEpoch(fetchAckedUpTo(3, 1, 8), 8)},
		want: 8,
	}, {
		name: "ack is discarded when the metadata shows a new incarnation",
		in: []any{appendAndFlush(10), fetchAckedUpTo(3, 9, 10),
			metadataChange(leaderState(12, brokerIDs{1, 2, 3}, nil), Peer{2, 7, true}, Peer{3, 8, true}), fetchAckedUpTo(2, 1, 10)},
	}, {
		name: "fetch in an earlier epoch is ignored (KIP-320)",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), withLeaderEpoch(fetchAckedUpTo(3, 1, 10), 4)},
	}, {
		name: "fetch from a non-replica is ignored",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(9, 1, 10)},
	}, {
		name: "diverging fetch moves nothing and takes the ack away (KAFKA-13141)",
		in: []any{appendAndFlush(10), fetchAckedUpTo(3, 1, 10),
			modifiedCopy(fetchAckedUpTo(3, 2, 10), func(f *Fetched) { f.LogEpoch = 4 }), fetchAckedUpTo(2, 1, 10)},
	}, {
		name: "fetch out of range moves nothing",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), modifiedCopy(fetchAckedUpTo(3, 1, 10), func(f *Fetched) { f.Known = false })},
	}, {
		name: "ack is capped at the fetch offset",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), followerFetch(3, 1, 4, 9)},
		want: 4,
	}, {
		name: "proposed shrink still counts until it is accepted (KIP-497)",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 4), 11 * time.Second, fetchAckedUpTo(2, 2, 10), Tick{}},
		want: 4,
	}, {
		name: "accepted shrink commits at once",
		in: []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 4), 11 * time.Second, fetchAckedUpTo(2, 2, 10), Tick{},
			ProposalResult{12, partition.OK, leaderState(13, brokerIDs{1, 2}, nil)}},
		want: 10,
	}, {
		name: "smaller ISR of the metadata commits at once",
		in:   []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 9), metadataChange(leaderState(13, brokerIDs{1, 2}, nil))},
		want: 9,
	}, {
		name: "ISR below MinISR commits nothing",
		in:   []any{appendAndFlush(10), metadataChange(alone), fetchAckedUpTo(2, 1, 10)},
	}, {
		name: "proposed expansion does not make the ISR large enough",
		in:   []any{metadataChange(alone), fetchAckedUpTo(2, 1, 0), appendAndFlush(10), fetchAckedUpTo(2, 2, 10)},
	}, {
		name:   "proposed expansion does not satisfy a raised MinISR",
		change: func(c *LeaderConfig) { c.State.ISR, c.MinISR = brokerIDs{1, 2}, 3 },
		in:     []any{fetchAckedUpTo(2, 1, 0), fetchAckedUpTo(3, 1, 0), appendAndFlush(10), fetchAckedUpTo(2, 2, 10), fetchAckedUpTo(3, 2, 10)},
	}, {
		name: "an ELR freezes it even if MinISR is thought to be smaller (KAFKA-16540)",
		in:   []any{appendAndFlush(10), MetadataChanged{State: alone, MinISR: 1, Peers: testPeers()}},
	}, {
		name:   "MinISR above the replicas means all of them",
		change: func(c *LeaderConfig) { c.State.Replicas, c.State.ISR = brokerIDs{1}, brokerIDs{1} },
		in:     []any{appendAndFlush(10)},
		want:   10,
	}, {
		name:   "follower that is about to join holds it back",
		change: func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2} },
		in:     []any{fetchAckedUpTo(3, 1, 0), appendAndFlush(10), fetchAckedUpTo(2, 1, 10)},
	}, {
		name:   "follower that never caught up does not hold it back",
		change: func(c *LeaderConfig) { c.State.ISR, c.End = brokerIDs{1, 2}, 5 },
		in:     []any{fetchAckedUpTo(3, 1, 3), appendAndFlush(10), fetchAckedUpTo(2, 1, 10)},
		want:   10,
	}, {
		name:   "follower holds it back even after its proposal is rejected",
		change: func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2} },
		in: []any{fetchAckedUpTo(2, 1, 0), fetchAckedUpTo(3, 1, 0), ProposalResult{12, partition.IneligibleReplica, partition.State{}}, appendAndFlush(10),
			fetchAckedUpTo(2, 2, 10)},
	}, {
		name:   "follower whose earlier incarnation caught up does not hold it back",
		change: func(c *LeaderConfig) { c.State.ISR, c.End = brokerIDs{1, 2}, 5; c.Peers[1].Active = false },
		in: []any{fetchAckedUpTo(3, 1, 5), withBrokerEpoch(fetchAckedUpTo(3, 1, 3), 8),
			metadataChange(leaderState(12, brokerIDs{1, 2}, nil), Peer{2, 7, true}, Peer{3, 8, true}), appendAndFlush(10), fetchAckedUpTo(2, 1, 10)},
		want: 10,
	}, {
		name:   "follower that caught up too long ago does not hold it back",
		change: func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2} },
		in: []any{fetchAckedUpTo(2, 1, 0), fetchAckedUpTo(3, 1, 0), ProposalResult{12, partition.IneligibleReplica, partition.State{}}, appendAndFlush(10),
			fetchAckedUpTo(2, 2, 10), 11 * time.Second, Tick{}},
		want: 10,
	}, {
		name:   "fenced follower does not hold it back",
		change: func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2}; c.Peers[1].Active = false },
		in:     []any{fetchAckedUpTo(3, 1, 0), appendAndFlush(10), fetchAckedUpTo(2, 1, 10)},
		want:   10,
	}, {
		name:   "incarnation missing from the metadata does not hold it back",
		change: func(c *LeaderConfig) { c.State.ISR = brokerIDs{1, 2} },
		in:     []any{withBrokerEpoch(fetchAckedUpTo(3, 1, 0), 8), appendAndFlush(10), fetchAckedUpTo(2, 1, 10)},
		want:   10,
	}, {
		name: "metadata of another epoch changes nothing",
		in: []any{appendAndFlush(10), fetchAckedUpTo(2, 1, 10),
			metadataChange(modifiedCopy(leaderState(13, brokerIDs{1, 2}, nil), func(s *partition.State) { s.Epoch = 6 }))},
	}, {
		name: "older metadata never overwrites",
		in: []any{appendAndFlush(10), metadataChange(leaderState(14, brokerIDs{1, 2, 3}, nil)),
			metadataChange(leaderState(13, brokerIDs{1, 2}, nil)), fetchAckedUpTo(2, 1, 10)},
	}, {
		name:   "a new leader keeps the high watermark that it knew",
		change: func(c *LeaderConfig) { c.End, c.Flushed, c.HighWatermark = 10, 10, 8 },
		in:     []any{fetchAckedUpTo(2, 1, 5), fetchAckedUpTo(3, 1, 5)},
		want:   8,
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(tt.change)
			runLeader(t, l, tt.in...)
			require.Equal(t, tt.want, l.HighWatermark())
		})
	}
}

// Each case starts with the leader of TestHighWatermarkAdvancesToLowestAckInISR, with the log [2,
// 10) and the high watermark at 10.
func TestLeaderValidatesEpochsAndOffsetsOfFollowerFetch(t *testing.T) {
	ok := FetchVerdict{Read: true, HighWatermark: 10, Start: 2, End: 10}
	tests := []struct {
		name string
		in   Fetched
		want FetchVerdict
	}{
		{"a follower at the end is served, perhaps later", fetchAckedUpTo(2, 5, 10), ok},
		{"a follower behind the end is served", fetchAckedUpTo(2, 5, 7), ok},
		{"a follower with a lower high watermark has an update",
			modifiedCopy(fetchAckedUpTo(2, 5, 10), func(f *Fetched) { f.Partition.HighWatermark = 9 }), modifiedCopy(ok, func(v *FetchVerdict) { v.News = true })},
		{"an ack alone is not served", modifiedCopy(fetchAckedUpTo(2, 5, 10), func(f *Fetched) { f.Partition.MaxBytes = 0 }),
			modifiedCopy(ok, func(v *FetchVerdict) { v.Read = false })},
		{"an earlier epoch is fenced", withLeaderEpoch(fetchAckedUpTo(2, 5, 10), 4),
			FetchVerdict{Code: partition.FencedEpoch, HighWatermark: 10, Start: 2, End: 10}},
		{"a later epoch is not known yet", withLeaderEpoch(fetchAckedUpTo(2, 5, 10), 6),
			FetchVerdict{Code: partition.UnknownEpoch, HighWatermark: 10, Start: 2, End: 10}},
		{"a replica that the metadata does not show is not known yet", fetchAckedUpTo(9, 5, 10),
			FetchVerdict{Code: partition.UnknownEpoch, HighWatermark: 10, Start: 2, End: 10}},
		{"a dead incarnation is turned away", withBrokerEpoch(fetchAckedUpTo(2, 5, 10), 6),
			FetchVerdict{Code: partition.StaleBroker, HighWatermark: 10, Start: 2, End: 10}},
		{"a repeated fetch gets an empty response with its own high watermark",
			modifiedCopy(fetchAckedUpTo(2, 1, 10), func(f *Fetched) { f.Partition.HighWatermark, f.Partition.Start = 3, 1 }),
			FetchVerdict{Stale: true, HighWatermark: 3, Start: 1, End: 10}},
		{"a log that ends beyond the common epoch's end diverges (KIP-101)", modifiedCopy(fetchAckedUpTo(2, 5, 9), func(f *Fetched) { f.LogEpoch, f.LogEnd = 5, 8 }),
			FetchVerdict{Diverging: true, DivergingEpoch: 5, DivergingEnd: 8, HighWatermark: 10, Start: 2, End: 10}},
		{"a log with an epoch that the leader never had diverges (KIP-279)", modifiedCopy(fetchAckedUpTo(2, 5, 9), func(f *Fetched) { f.LogEpoch, f.LogEnd = 3, 12 }),
			FetchVerdict{Diverging: true, DivergingEpoch: 3, DivergingEnd: 12, HighWatermark: 10, Start: 2, End: 10}},
		{"an epoch beyond all known ones is out of range", modifiedCopy(fetchAckedUpTo(2, 5, 9), func(f *Fetched) { f.Known = false }),
			FetchVerdict{Code: partition.OutOfRange, HighWatermark: 10, Start: 2, End: 10}},
		{"below the log start is out of range before it diverges", modifiedCopy(fetchAckedUpTo(2, 5, 1), func(f *Fetched) { f.LogEpoch = 3 }),
			FetchVerdict{Code: partition.OutOfRange, HighWatermark: 10, Start: 2, End: 10}},
		{"an empty log within the leader's is served", modifiedCopy(fetchAckedUpTo(2, 5, 2), func(f *Fetched) { f.Known, f.Partition.LastEpoch = false, log.NoEpoch }), ok},
		{"an empty log beyond the leader's end is out of range",
			modifiedCopy(fetchAckedUpTo(2, 5, 11), func(f *Fetched) { f.Partition.LastEpoch, f.LogEpoch, f.LogEnd = log.NoEpoch, log.NoEpoch, 0 }),
			FetchVerdict{Code: partition.OutOfRange, HighWatermark: 10, Start: 2, End: 10}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l := newTestLeader(nil)
			runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10), LogTrimmed{Start: 2})
			require.Equal(t, &tt.want, runLeader(t, l, tt.in).Fetch)
		})
	}
}

func TestLogStartNeverPassesHighWatermark(t *testing.T) {
	l := newTestLeader(nil)
	runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(2, 1, 4), fetchAckedUpTo(3, 1, 4), LogTrimmed{Start: 8})
	require.Equal(t, log.Offset(4), runLeader(t, l, fetchAckedUpTo(2, 2, 4)).Fetch.Start)
	begun := func(f *Fetched) { f.LogStart = 5 }
	require.Equal(t, log.Offset(4), runLeader(t, l, modifiedCopy(fetchAckedUpTo(2, 3, 6), begun)).Fetch.Start)
	out := runLeader(t, l, fetchAckedUpTo(3, 3, 6), modifiedCopy(fetchAckedUpTo(2, 4, 6), begun))
	require.Equal(t, log.Offset(5), out.Fetch.Start, "the log start advances before LogTrimmed is stepped")
}

func TestLeaderReportsDeletedRecordsAndRemovedTombstones(t *testing.T) {
	for _, tt := range []struct {
		name           string
		in             []Input
		start, removed log.Offset
	}{
		{"both offsets advance", []Input{LogTrimmed{Below: 3, Removed: 5}}, 3, 5},
		{"neither decreases", []Input{LogTrimmed{Below: 3, Removed: 5}, LogTrimmed{Below: 2, Removed: 4}}, 3, 5},
		{"followers delete only committed records", []Input{LogTrimmed{Below: 8}}, 6, 0},
	} {
		l := newTestLeader(nil)
		got := runLeader(t, l, appendAndFlush(10), fetchAckedUpTo(3, 1, 6), tt.in, fetchAckedUpTo(2, 1, 10)).Fetch
		require.Equal(t, tt.start, got.Start, tt.name)
		require.Equal(t, tt.removed, got.Removed, tt.name)
	}
}

func TestLeaderTrustsHighWatermarkFromEpochStartAndEnforcesMinISR(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.End, c.Flushed, c.HighWatermark = 10, 10, 8 })
	require.Less(t, l.HighWatermark(), l.epochStartOffset, "the high watermark is below the start of the epoch")
	require.Equal(t, log.Epoch(5), l.Epoch())
	runLeader(t, l, fetchAckedUpTo(2, 1, 10), fetchAckedUpTo(3, 1, 10))
	require.Equal(t, l.epochStartOffset, l.HighWatermark())

	require.Equal(t, partition.OK, l.CanAppend(partition.AcksAll))
	runLeader(t, l, metadataChange(leaderState(13, brokerIDs{1}, brokerIDs{2, 3})))
	require.Equal(t, brokerIDs{1}, l.ISR())
	require.Equal(t, partition.NotEnoughReplicas, l.CanAppend(partition.AcksAll))
	require.Equal(t, partition.OK, l.CanAppend(partition.AcksLeader))
	require.Equal(t, partition.NotEnoughAfterAppend, l.CommitCode())
	out := runLeader(t, l, fetchAckedUpTo(2, 2, 10))
	require.NotNil(t, out.Propose)
	require.Equal(t, partition.OK, l.CommitCode(), "the maximal ISR is what counts after the write")
	require.Equal(t, brokerIDs{1, 2}, l.MaximalISR())
	require.Equal(t, FollowerInfo{ID: 3, Ack: 10}, l.Followers()[1])
}

// On a Synced topic, only a possibly incomplete replica can be elected with a high watermark above
// its flushed offset. It treats those records as committed only once it has flushed them.
func TestNewLeaderCapsHighWatermarkAtItsFlushedOffset(t *testing.T) {
	begin := func(synced bool) *Leader {
		return newTestLeader(func(c *LeaderConfig) {
			c.Synced, c.MinISR, c.State = synced, 1, leaderState(12, brokerIDs{1}, nil)
			c.Start, c.End, c.Flushed, c.HighWatermark = 2, 10, 4, 8
		})
	}
	require.EqualValues(t, 4, begin(true).HighWatermark())
	require.EqualValues(t, 8, begin(false).HighWatermark())
	l := begin(true)
	require.NoError(t, l.Check())
	require.EqualValues(t, 10, runLeader(t, l, Flushed{10}).HighWatermark)
}

// A broker that remains leader across an epoch that it never saw must not count acks for records
// that its followers truncated in that epoch. Every leader epoch therefore gets a new Leader
// without any acks.
func TestNewLeaderEpochDiscardsFollowerAcks(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) { c.State.ISR, c.End, c.Flushed, c.HighWatermark = brokerIDs{1, 3}, 12, 12, 10 })
	runLeader(t, l, Flushed{12})
	require.Equal(t, log.Offset(10), l.HighWatermark())
	require.Equal(t, unknownOffset, l.Followers()[1].Ack)
}
