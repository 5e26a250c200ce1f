package consume

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestCommittableOffsetFollowsProcessedRecords(t *testing.T) {
	deliver := func(off log.Offset) func(*offsetProgress) { return func(p *offsetProgress) { p.markDelivered(off, 1) } }
	finishDelivered := (*offsetProgress).markDeliveredAsProcessed
	rewind := func(p *offsetProgress) { p.rewindUnprocessed() }
	finish := func(at log.Offset) func(*offsetProgress) {
		return func(p *offsetProgress) { p.markProcessedUpTo(offsetEpoch{at, 1}) }
	}
	skipTo := func(at log.Offset) func(*offsetProgress) {
		return func(p *offsetProgress) { p.skipTo(offsetEpoch{at, 1}) }
	}
	reset := func(at log.Offset) func(*offsetProgress) {
		return func(p *offsetProgress) { p.reset(offsetEpoch{at, 1}) }
	}
	tests := []struct {
		name     string
		steps    []func(*offsetProgress)
		toCommit log.Offset // offset to commit, or -1
		next     log.Offset // next offset to deliver if the application leaves the loop now
	}{
		{"committed position needs no commit", nil, -1, 10},
		{"delivered record is not finished", []func(*offsetProgress){deliver(10)}, -1, 10},
		{"requesting more finishes the delivered record", []func(*offsetProgress){deliver(10), finishDelivered}, 11, 11},
		{"only the last record is unfinished", []func(*offsetProgress){deliver(10), finishDelivered, deliver(11)}, 11, 11},
		{"whole batch is unfinished", []func(*offsetProgress){deliver(10), deliver(11), deliver(12)}, -1, 10},
		{"leaving the loop does not finish the record", []func(*offsetProgress){deliver(10), rewind, finishDelivered}, -1, 10},
		{"explicit commit finishes a delivered record", []func(*offsetProgress){deliver(10), deliver(11), finish(11), rewind}, 11, 11},
		{"explicit commit never moves back", []func(*offsetProgress){deliver(10), finishDelivered, deliver(11), finishDelivered, finish(11)}, 12, 12},
		{"reset drops unfinished records", []func(*offsetProgress){deliver(10), reset(5), finishDelivered}, 5, 5},
		{"skipped offsets are finished immediately", []func(*offsetProgress){skipTo(15)}, 15, 15},
		{"skipped offsets wait for unfinished records", []func(*offsetProgress){deliver(10), skipTo(15)}, -1, 10},
		{"skipped offsets are finished with the delivered records", []func(*offsetProgress){deliver(10), skipTo(15), finishDelivered}, 15, 15},
		{"rewind also undoes skipped offsets", []func(*offsetProgress){deliver(10), skipTo(15), rewind, finishDelivered}, -1, 10},
		{"skipping to the delivered position changes nothing", []func(*offsetProgress){deliver(10), skipTo(11)}, -1, 10},
		{"explicit commit beyond skipped offsets is kept", []func(*offsetProgress){deliver(10), deliver(11), rewind, finish(12), skipTo(11)}, 12, 11},
		{"gap in the offsets is skipped", []func(*offsetProgress){deliver(10), finishDelivered, deliver(20), finishDelivered}, 21, 21},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var p offsetProgress
			p.reset(offsetEpoch{10, 0})
			p.committed = offsetEpoch{10, 0}
			for _, step := range tt.steps {
				step(&p)
			}
			toCommit := log.Offset(-1)
			if m, ok := p.uncommittedPosition(); ok {
				toCommit = m.offset
			}
			require.Equal(t, tt.toCommit, toCommit)
			next, _ := p.rewindUnprocessed()
			require.Equal(t, tt.next, next)
		})
	}
}

// deliveredRange returns a progress that has delivered the offsets in [from, to), in epoch 1.
func deliveredRange(from, to log.Offset) *offsetProgress {
	p := &offsetProgress{committed: unknownOffset}
	p.reset(offsetEpoch{from, 1})
	for offset := from; offset < to; offset++ {
		p.markDelivered(offset, 1)
	}
	return p
}

func TestOffsetZeroNeedsACommit(t *testing.T) {
	_, needed := deliveredRange(0, 0).uncommittedPosition()
	require.True(t, needed)
}

func TestCommitAdvancesTheRewindTargetOnlyOverDeliveredRecords(t *testing.T) {
	for committed, want := range map[log.Offset]offsetEpoch{9: {10, 1}, 10: {10, 1}, 11: {11, 2}, 12: {12, 2}, 13: {10, 1}} {
		p := deliveredRange(10, 12)
		p.markCommitted(offsetEpoch{committed, 2})
		require.Equal(t, want, p.rewindTarget, "commit at %d", committed)
	}
}

func TestOnlyDeliveredRecordsCountAsUncommitted(t *testing.T) {
	p := deliveredRange(10, 11)
	require.True(t, p.hasUncommittedRecords())
	p.rewindUnprocessed()
	require.False(t, p.hasUncommittedRecords(), "the delivery is undone")
	_, moved := p.rewindUnprocessed()
	require.False(t, moved, "nothing is left to undo")

	p = deliveredRange(10, 10)
	p.skipTo(offsetEpoch{15, 1})
	require.False(t, p.hasUncommittedRecords(), "skipped offsets have no records")
}

func TestProgressKnowsWhichRecordsWereDelivered(t *testing.T) {
	p := deliveredRange(10, 13)
	delivered := func() (all []log.Offset) {
		for offset := range log.Offset(20) {
			if p.wasDelivered(offsetEpoch{offset + 1, 1}) {
				all = append(all, offset)
			}
		}
		return all
	}
	p.rewindUnprocessed()
	p.markDelivered(10, 1)
	require.Equal(t, []log.Offset{10, 11, 12}, delivered(), "the application may still hold the records of an earlier loop")
	p.skipTo(offsetEpoch{15, 1})
	p.rewindTo(offsetEpoch{15, 1})
	require.Equal(t, []log.Offset{10, 11, 12}, delivered(), "a rewind adds none")
	p.rewindTo(offsetEpoch{11, 1})
	require.Equal(t, []log.Offset{10}, delivered())
	p.rewindTo(offsetEpoch{5, 1})
	p.markDelivered(5, 1)
	require.Equal(t, []log.Offset{5}, delivered(), "a rewind may go below the last reset")
}

func TestProgressChangesAnEpochOnlyTogetherWithItsOffset(t *testing.T) {
	original, sameOffset := offsetEpoch{12, 1}, offsetEpoch{12, 2}
	p := deliveredRange(10, 12)
	p.skipTo(sameOffset)
	require.Equal(t, original, p.delivered)

	p.rewindUnprocessed()
	p.markProcessedUpTo(original)
	p.markProcessedUpTo(sameOffset)
	p.skipTo(sameOffset)
	p.markDeliveredAsProcessed()
	require.Equal(t, original, p.explicitlyProcessed)
	require.Equal(t, original, p.processed)
}
