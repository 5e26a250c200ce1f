package window

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

func TestLagExcludesHandledRecords(t *testing.T) {
	open := func(next samsa.Offset, offsets ...samsa.Offset) string {
		s := handlercommit.State{NextOffset: next, CommittedAt: now}
		for _, off := range offsets {
			s.Unfinished = append(s.Unfinished, handlercommit.Record{Offset: off})
		}
		return s.Encode(700)
	}
	tests := map[string]struct {
		metadata            string
		start, end          samsa.Offset
		wantFirst, wantLeft samsa.Offset
	}{
		"no metadata":                 {"", 0, 900, 700, 200},
		"metadata of another program": {"h1!!", 0, 900, 700, 200},
		"one open, the rest finished": {open(900, 700), 0, 900, 700, 1},
		"two open, some unread":       {open(850, 700, 750), 0, 900, 700, 52},
		"first open record expired":   {open(900, 700, 750), 720, 900, 750, 1},
		"all open records expired":    {open(800, 700, 750), 760, 900, 800, 100},
		"all read records expired":    {open(800, 700, 750), 850, 900, 850, 50},
		"partition is empty":          {open(900, 700), 900, 900, 900, 0},
		"log was truncated":           {open(900, 700, 850), 0, 800, 700, 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			p := samsa.GroupPartition{Committed: 700, End: tt.end, Lag: tt.end - max(tt.start, 700), Metadata: tt.metadata}
			first, left := Lag(p)
			require.Equal(t, tt.wantFirst, first)
			require.Equal(t, tt.wantLeft, left)
		})
	}
	_, left := Lag(samsa.GroupPartition{Committed: 700, End: -1, Metadata: open(900, 700)})
	require.Zero(t, left, "the end offset is unknown")
}
