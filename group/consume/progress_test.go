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
