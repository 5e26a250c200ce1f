package handlercommit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

func TestWaitStartsYieldToRecordsInFullMetadata(t *testing.T) {
	sample.Heavy(t)
	s := State{WaitStarts: WaitStarts{Outage: 1 << 31, Mismatch: 1 << 31}}
	for len(s.Encode(0)) < MaxBytes-4 || s.Encode(0)[2] <= '\r' {
		s.Unfinished = append(s.Unfinished, Record{Offset: s.NextOffset})
		s.NextOffset++
		require.NotEmpty(t, s.Encode(0))
	}
	got, ok := Parse(s.Encode(0), 0)
	require.True(t, ok)
	require.Equal(t, s.Unfinished, got.Unfinished)
	require.Zero(t, got.WaitStarts)
}

func TestWaitStartsMatchStoredSample(t *testing.T) {
	metadata := readSample(t, "wait-starts-1.txt")
	want := State{WaitStarts: WaitStarts{Outage: 1_800_000_000, Mismatch: 1_800_000_060}, NextOffset: 1, Unfinished: []Record{{Offset: 0}}}
	require.Equal(t, metadata, want.Encode(0))
	got, ok := Parse(metadata, 0)
	require.True(t, ok)
	require.Equal(t, want.WaitStarts, got.WaitStarts)
}
func parseLeadingFields(next log.Offset, data []byte) State {
	s := State{NextOffset: next}
	s.parseLeadingFields(data)
	return s
}

func TestRouteOutagesFollowTheFieldsOfEarlierReleases(t *testing.T) {
	s := State{WaitStarts: WaitStarts{Outage: 5, Mismatch: 6, Routes: []RouteOutage{{7, 8}, {9, 10}}}}
	stored := []byte{5, 6, 2, 7, 8, 9, 10}
	require.Equal(t, stored, s.encodeLeadingFields())
	require.Equal(t, s, parseLeadingFields(0, append(stored, 11)))
}

func TestWaitStartsStoreOnlyTheLatestRoutes(t *testing.T) {
	var s State
	for route := range uint32(maxStoredRoutes + 1) {
		s.WaitStarts.Routes = append(s.WaitStarts.Routes, RouteOutage{route + 1, 1})
	}
	require.Equal(t, s.WaitStarts.Routes[1:], parseLeadingFields(0, s.encodeLeadingFields()).WaitStarts.Routes)
}

func TestLetterIntentsFollowTheFieldsOfEarlierReleases(t *testing.T) {
	s := State{NextOffset: 10, LetterIntents: []deadletter.Intent{{Offset: 7, KeyHash: 8, From: 9, Retried: true}}}
	stored := []byte{0, 0, 0, 1, 3, 8, 9, 1}
	require.Equal(t, stored, s.encodeLeadingFields())
	require.Equal(t, s, parseLeadingFields(10, append(stored, 11)))
	require.Empty(t, parseLeadingFields(10, stored[:7]).LetterIntents)
	require.Empty(t, parseLeadingFields(10, []byte{5, 6}).LetterIntents)
}
