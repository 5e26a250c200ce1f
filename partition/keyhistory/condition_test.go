package keyhistory

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func batchOf(producer int64, epoch int16, sequence int32) log.Batch {
	var b log.Builder
	b.Reset(nil)
	b.Identify(producer, epoch, sequence)
	b.Append(0, []byte("key"), nil, nil)
	return b.Build()
}

func TestDecideAppendsOnlyBehindTheLastRecord(t *testing.T) {
	const start = 10
	own := batchOf(1, 0, 5)
	for _, c := range []struct {
		name      string
		last      log.Offset
		state     State
		want      partition.AppendOutcome
		mayAppend bool
	}{
		{name: "unchanged", last: 12, state: State{Last: Committed}, mayAppend: true},
		{name: "new key", last: -1, mayAppend: true},
		{name: "deleted last record", last: start - 1, mayAppend: true},
		{name: "no record at the start", last: start, want: partition.AppendAhead},
		{name: "no record, but a later one", last: 12, state: State{Next: Committed, NextHeader: batchOf(2, 0, 5)}, want: partition.AppendAhead},
		{name: "undecided last record", last: 12, state: State{Last: Undecided}, want: partition.AppendUndecided},
		{name: "undecided later record", last: -1, state: State{Next: Undecided}, want: partition.AppendUndecided},
		{name: "own write", last: 12, state: State{Last: Committed, Next: Committed, NextHeader: own}},
		{name: "other producer", last: -1, state: State{Next: Committed, NextHeader: batchOf(2, 0, 5)}, want: partition.AppendLost},
		{name: "other epoch", last: -1, state: State{Next: Committed, NextHeader: batchOf(1, 1, 5)}, want: partition.AppendLost},
		{name: "other call", last: -1, state: State{Next: Committed, NextHeader: batchOf(1, 0, 6)}, want: partition.AppendLost},
	} {
		c.state.Start = start
		outcome, mayAppend := c.state.Decide(c.last, own)
		require.Equal(t, c.want, outcome, c.name)
		require.Equal(t, c.mayAppend, mayAppend, c.name)
	}
}
