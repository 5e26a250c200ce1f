package archive

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestChooseKeep(t *testing.T) {
	const (
		day    = 24 * time.Hour
		decade = 3650 * day
		self   = 7

		expiry = 7*day + 2*time.Hour // the age at which a writer with the default has deleted a point
		delay  = day + 2*time.Hour   // the longest time for which it may postpone that
	)
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	at := func(times ...time.Duration) (fulls []Header) {
		for i, d := range times {
			n := uint64(10 * (i + 1))
			fulls = append(fulls, Header{Number: n, Base: n, LastComplete: n, Writer: 1, Time: start.Add(d)})
		}
		return fulls
	}
	// longer is the least evidence of a longer Keep, after a change to one of its points.
	longer := func(i int, change func(*Header)) []Header {
		fulls := at(-day, 0, day, expiry, expiry+delay)
		change(&fulls[i])
		return fulls
	}
	evidence := longer(0, func(*Header) {})
	byDefault := KeepChoice{7 * day, KeepByDefault}
	unknown := KeepChoice{Forever, KeepUnknown}
	for name, test := range map[string]struct {
		stored StoredKeep
		fulls  []Header
		want   KeepChoice
	}{
		"empty archive":         {want: byDefault},
		"stored is longer":      {stored: StoredKeep{1, 7*day + 1}, want: KeepChoice{7*day + 1, KeepStored}},
		"stored is shorter":     {stored: StoredKeep{2, 7*day - 1}, want: KeepChoice{7 * day, KeepStored}},
		"stored is forever":     {stored: StoredKeep{1, Forever}, want: KeepChoice{Forever, KeepStored}},
		"stored beats evidence": {stored: StoredKeep{1, 8 * day}, fulls: evidence, want: KeepChoice{8 * day, KeepStored}},

		"least evidence":         {fulls: evidence, want: unknown},
		"expired too recently":   {fulls: at(-day, 1, day, expiry, expiry+delay), want: byDefault},
		"stopped too soon":       {fulls: at(-day, 0, day, expiry, expiry+delay-1), want: byDefault},
		"only the oldest is old": {fulls: at(-decade, day, expiry, expiry+delay), want: byDefault},
		"nothing is old":         {fulls: at(0, day, 2*day, 4*day), want: byDefault},

		"a short pause":              {fulls: at(0, day, 7*day, 12*day), want: byDefault},
		"the day after a long pause": {fulls: at(0, day, 7*day, 60*day, 60*day+time.Hour, 61*day), want: byDefault},
		"distrusted for a day":       {fulls: at(0, day, 7*day, 60*day, 61*day+delay-1), want: byDefault},
		"trusted after that day":     {fulls: at(0, day, 7*day, 60*day, 61*day+delay), want: unknown},
		"rare points of the default": {fulls: at(0, 30*day, 60*day), want: byDefault},
		"rare points kept longer":    {fulls: at(0, 30*day, 60*day, 90*day), want: unknown},
		"a pause after the evidence": {fulls: at(0, day, 20*day, 22*day, 60*day), want: unknown},

		"the last point is its own":     {fulls: longer(4, func(h *Header) { h.Writer = self }), want: byDefault},
		"an earlier point is its own":   {fulls: longer(3, func(h *Header) { h.Writer = self }), want: unknown},
		"the last point is an adoption": {fulls: longer(4, func(h *Header) { h.Adoption = true }), want: byDefault},
		"an earlier one is an adoption": {fulls: longer(3, func(h *Header) { h.Adoption = true }), want: unknown},
		"the old point is still needed": {fulls: longer(1, func(h *Header) { h.LastComplete = 10 }), want: byDefault},

		"the last clock is behind":   {fulls: at(-day, 0, day, expiry, expiry+delay, -decade), want: unknown},
		"the last clock is ahead":    {fulls: at(0, day, 7*day, decade, decade+time.Hour), want: byDefault},
		"an earlier clock was ahead": {fulls: at(-day, 0, decade, day, expiry, expiry+delay), want: unknown},
		"a later clock was behind":   {fulls: at(0, 30*day, day, 32*day), want: byDefault},
	} {
		require.Equal(t, test.want, ChooseKeep(test.stored, test.fulls, self), name)
	}
}

func TestKeepNamesSortByNumberAndThenByKeep(t *testing.T) {
	var names []string
	for _, s := range []StoredKeep{{1, Forever}, {2, 9 * time.Second}, {2, time.Hour}, {10, time.Second}} {
		parsed, ok := ParseKeepName(s.Name())
		require.True(t, ok)
		require.Equal(t, s, parsed)
		names = append(names, s.Name())
	}
	require.IsIncreasing(t, names)
	require.Equal(t, "keep/00000000000000000001-9223372036854775807", names[0])
	require.Equal(t, "keep/00000000000000000010-0000000001000000000", names[3])
	for _, name := range []string{"keep/notes", "keep/00000000000000000001-5", StoredKeep{0, time.Hour}.Name(), StoredKeep{1, -1}.Name()} {
		_, ok := ParseKeepName(name)
		require.False(t, ok, name)
	}
}
