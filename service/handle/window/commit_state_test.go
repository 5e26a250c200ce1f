package window

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

var now = time.UnixMilli(1_700_000_000_000)

func TestCommitStateRoundTrip(t *testing.T) {
	tests := map[string]struct {
		from samsa.Offset
		commitState
		text string
	}{
		"one record has failed twice":       {700, commitState{701, now, 1, []openEntry{{700, 2, now.Add(3 * time.Second)}}}, "h1AYDQlf+8MQEBAgM"},
		"handled records between open ones": {700, commitState{900, now, 0, []openEntry{{700, 0, time.Time{}}, {750, 1, time.Time{}}, {899, 0, now.Add(time.Second)}}}, "h1yAGA0JX/vDEAAGUBAKsCAAE"},
		"no open records":                   {5, commitState{next: 5, time: now, owners: 4}, "h1AIDQlf+8MQQ"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.text, tt.encode(tt.from))
			got, ok := decodeState(tt.text, tt.from)
			require.True(t, ok)
			require.Equal(t, tt.commitState, got)
		})
	}
	require.Empty(t, commitState{next: 5, time: now}.encode(5), "the offset alone describes the state")
}

func TestLargestCommitStateFitsInMetadata(t *testing.T) {
	s := commitState{next: Limit << 27, time: now, owners: math.MaxInt32}
	for i := range samsa.Offset(Limit) {
		s.open = append(s.open, openEntry{i<<27 - 1&i, math.MaxInt, now.Add(1000 * time.Hour)})
	}
	text := s.encode(0)
	require.Greater(t, len(text), 3500)
	require.Less(t, len(text), 3900)

	for i := range s.open { // gaps larger than any real partition has
		s.open[i].offset = samsa.Offset(i) << 50
	}
	s.next = Limit << 50
	require.Empty(t, s.encode(0), "an oversized state is omitted")
}

func TestUnrecognizedMetadataIsIgnored(t *testing.T) {
	good := commitState{next: 900, time: now, open: []openEntry{{offset: 700}, {offset: 750}}}.encode(700)
	for _, text := range []string{"", "h", "h1", "note", "h2" + good[2:], "h1!!", good[:len(good)-2], good + "AA", strings.Replace(good, "h1y", "h1_", 1)} {
		_, ok := decodeState(text, 700)
		require.False(t, ok, text)
		w := New(samsa.Position{Offset: 700, Metadata: text}, 10)
		w.Take(now, 700, 0, &Item{})
		require.NotNil(t, w.Start(now), "the record is repeated, and not lost")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("h1AYDQlf+8MQEBAgM", int64(700))
	f.Add("h1yAGA0JX/vDEAAGUBAKsCAAE", int64(700))
	f.Fuzz(func(t *testing.T, text string, from int64) {
		s, ok := decodeState(text, samsa.Offset(max(from, 0)))
		if !ok || len(text) > maxMetadataBytes {
			return
		}
		before := samsa.Offset(max(from, 0))
		for _, e := range s.open {
			require.GreaterOrEqual(t, e.offset, before)
			require.Less(t, e.offset, s.next)
			before = e.offset + 1
		}
		again, _ := decodeState(s.encode(samsa.Offset(max(from, 0))), samsa.Offset(max(from, 0)))
		if len(s.open) > 0 {
			require.Equal(t, s, again)
		}
	})
}
