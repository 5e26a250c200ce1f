package handlercommit

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

var now = time.UnixMilli(1_700_000_000_000)

func TestStateRoundTrip(t *testing.T) {
	tests := map[string]struct {
		from log.Offset
		State
		text string
	}{
		"one record has failed twice":       {700, State{NextOffset: 701, CommittedAt: now, UncleanTakeovers: 1, Unfinished: []Record{{700, 2, now.Add(3 * time.Second)}}}, "h1AYDQlf+8MQEBAgM"},
		"handled records between open ones": {700, State{NextOffset: 900, CommittedAt: now, UncleanTakeovers: 0, Unfinished: []Record{{700, 0, time.Time{}}, {750, 1, time.Time{}}, {899, 0, now.Add(time.Second)}}}, "h1yAGA0JX/vDEAAGUBAKsCAAE"},
		"no open records":                   {5, State{NextOffset: 5, CommittedAt: now, UncleanTakeovers: 4}, "h1AIDQlf+8MQQ"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.text, tt.Encode(tt.from))
			got, ok := Parse(tt.text, tt.from)
			require.True(t, ok)
			require.Equal(t, tt.State, got)
		})
	}
	require.Empty(t, State{NextOffset: 5, CommittedAt: now}.Encode(5), "the offset alone describes the state")
}

func TestStateMayFillMetadataExactly(t *testing.T) {
	s := State{NextOffset: 4000}
	for offset := range log.Offset(3066) {
		s.Unfinished = append(s.Unfinished, Record{Offset: offset})
	}
	require.Len(t, s.Encode(0), MaxBytes)
	s.Unfinished = append(s.Unfinished, Record{Offset: 3066})
	require.Empty(t, s.Encode(0))
}

func TestStateThatListsUnreadRecordIsRejected(t *testing.T) {
	s := State{NextOffset: 9, Unfinished: []Record{{Offset: 9}}}
	_, ok := Parse(s.Encode(5), 5)
	require.False(t, ok)
}

// fullState has every field of the format, for a commit at offset 700.
var fullState = State{
	NextOffset: 900, CommittedAt: now, UncleanTakeovers: 2,
	Unfinished:    []Record{{750, 3, now.Add(time.Minute)}, {Offset: 899}},
	WaitStarts:    WaitStarts{Outage: 1_600_000_000, Mismatch: 1_600_000_060, Routes: []RouteOutage{{77, 1_600_000_120}}},
	LetterIntents: []deadletter.Intent{{Offset: 750, KeyHash: 8, From: 9, Retried: true}},
	Checkpoint:    &Checkpoint{1, 2, 3, 740, 5, Summary{11, 6, 7, 8, 9, 10}},
	OmitsJobs:     true,
}

// readSample returns the metadata in a file of testdata, where it is quoted.
func readSample(t *testing.T, name string) string {
	stored, err := os.ReadFile("testdata/" + name)
	require.NoError(t, err)
	metadata, err := strconv.Unquote(strings.TrimSpace(string(stored)))
	require.NoError(t, err)
	return metadata
}

func TestStateMatchesSampleOfEarlierRelease(t *testing.T) {
	metadata := readSample(t, "all-fields-1.txt") // from the encoder of release 0.8.0
	require.Equal(t, metadata, fullState.Encode(700))
	got, ok := Parse(metadata, 700)
	require.True(t, ok)
	require.Equal(t, fullState, got)
}

func TestReplaceCheckpointKeepsTheOtherSections(t *testing.T) {
	want := fullState
	want.Checkpoint = &Checkpoint{Log: 7}
	require.Equal(t, want.Encode(700), ReplaceCheckpoint(fullState.Encode(700), want.Checkpoint))
}

// Any client can commit any metadata.
func FuzzParse(f *testing.F) {
	f.Add("progress of another program", int64(700))
	f.Add("h1AYDQlf+8MQEBAgM", int64(700))
	f.Add("h1yAGA0JX/vDEAAGUBAKsCAAE", int64(700))
	f.Add(fullState.Encode(700), int64(700))
	f.Fuzz(func(t *testing.T, text string, offset int64) {
		from := log.Offset(max(offset, 0))
		count, countable := CountUnfinished(text, from)
		s, ok := Parse(text, from)
		if !ok {
			require.Zero(t, count)
			require.Equal(t, handlerStart.MatchString(text), !countable)
			return
		}
		require.True(t, HasPrefix(text))
		before := from
		for _, e := range s.Unfinished {
			require.GreaterOrEqual(t, e.Offset, before)
			require.Less(t, e.Offset, s.NextOffset)
			before = e.Offset + 1
		}
		// The parser fills truncated lists with zeros, so a longer text may encode to more than MaxBytes.
		if !s.needsNoMetadata() && len(text) <= MaxBytes/2 {
			again, _ := Parse(s.Encode(from), from)
			require.Equal(t, s, again)
		}
	})
}
