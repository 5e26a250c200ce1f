package cron

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	crontab "github.com/robfig/cron/v3"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

func mustParse(t *testing.T, text string) *Schedule {
	t.Helper()
	s, err := Parse(text)
	require.NoError(t, err)
	return s
}

func TestScheduleSlots(t *testing.T) {
	const berlin, layout = "CRON_TZ=Europe/Berlin ", "2006-01-02T15:04Z07:00"
	for name, c := range map[string]struct{ schedule, startAndSlots string }{
		"UTC by default":   {"0 6 * * *", "2026-01-01T06:30+01:00 2026-01-01T06:00Z 2026-01-02T06:00Z"},
		"skipped time":     {berlin + "30 2 * * *", "2026-03-28T02:30+01:00 2026-03-29T03:00+02:00 2026-03-30T02:30+02:00"},
		"skipped onto one": {berlin + "0 2,3 * * *", "2026-03-29T00:00+01:00 2026-03-29T03:00+02:00 2026-03-30T02:00+02:00"},
		"repeated time":    {berlin + "30 2 * * *", "2026-10-24T02:30+02:00 2026-10-25T02:30+02:00 2026-10-26T02:30+01:00"},
		"within a repeat":  {berlin + "30 2 * * *", "2026-10-25T02:10+01:00 2026-10-26T02:30+01:00"},
		"after a repeat":   {berlin + "0 3 * * *", "2026-10-25T00:00+02:00 2026-10-25T03:00+01:00"},
		"pace in spring":   {berlin + "*/15 * * * *", "2026-03-29T01:45+01:00 2026-03-29T03:00+02:00 2026-03-29T03:15+02:00"},
		"pace in autumn":   {berlin + "*/15 0-5 * * *", "2026-10-25T02:45+02:00 2026-10-25T02:00+01:00 2026-10-25T02:15+01:00"},
		"hourly in spring": {berlin + "30 * * * *", "2026-03-29T01:30+01:00 2026-03-29T03:30+02:00"},
		"hourly in autumn": {berlin + "30 * * * *", "2026-10-25T02:30+02:00 2026-10-25T02:30+01:00"},
		"no midnight":      {"TZ=America/Sao_Paulo @daily", "2018-11-03T00:00-03:00 2018-11-04T01:00-02:00 2018-11-05T00:00-02:00"},
		"skipped day":      {"TZ=Pacific/Apia 0 6 * * *", "2011-12-29T06:00-10:00 2011-12-31T00:00+14:00 2011-12-31T06:00+14:00"},
		"leap day":         {berlin + "0 0 29 2 *", "2096-03-01T00:00Z 2104-02-29T00:00+01:00"},
		"Sunday as 7":      {"0 6 * * 7", "2026-01-01T00:00Z 2026-01-04T06:00Z 2026-01-11T06:00Z"},
		"range to 7":       {"0 6 * * fri-7", "2026-01-01T00:00Z 2026-01-02T06:00Z 2026-01-03T06:00Z 2026-01-04T06:00Z 2026-01-09T06:00Z"},
		"step past 7":      {"0 6 * * 2-7/3", "2026-01-01T00:00Z 2026-01-02T06:00Z 2026-01-06T06:00Z 2026-01-09T06:00Z"},
		"open range":       {"0 6 * * 1/2", "2026-01-01T00:00Z 2026-01-02T06:00Z 2026-01-05T06:00Z"},
		"last day":         {berlin + "0 0 L * *", "2028-01-01T00:00Z 2028-01-31T00:00+01:00 2028-02-29T00:00+01:00 2028-03-31T00:00+02:00"},
		"last in a list":   {"0 6 15,l * ?", "2026-02-01T00:00Z 2026-02-15T06:00Z 2026-02-28T06:00Z"},
		"range to SUN":     {"0 6 * * SAT-SUN", "2026-01-01T00:00Z 2026-01-03T06:00Z 2026-01-04T06:00Z 2026-01-10T06:00Z"},
		"first Sunday":     {"0 6 * * SUN#1", "2026-05-04T00:00Z 2026-06-07T06:00Z 2026-07-05T06:00Z"},
		"fifth Sunday":     {"0 6 * 2 7#5", "2088-03-01T00:00Z 2128-02-29T06:00Z"},
		"last Friday":      {"0 6 * * 5L", "2026-07-01T00:00Z 2026-07-31T06:00Z 2026-08-28T06:00Z 2026-09-25T06:00Z"},
		"either day":       {"0 6 L * mon#2,3", "2026-01-29T00:00Z 2026-01-31T06:00Z 2026-02-04T06:00Z 2026-02-09T06:00Z"},
		"either with star": {"0 6 */2 * MON", "2026-01-10T00:00Z 2026-01-11T06:00Z 2026-01-12T06:00Z 2026-01-13T06:00Z"},
		"interval":         {"@every 90m", "2026-01-01T00:10Z 2026-01-01T01:30Z 2026-01-01T03:00Z"},
	} {
		s, times := mustParse(t, c.schedule), strings.Fields(c.startAndSlots)
		at, err := time.Parse(layout, times[0])
		require.NoError(t, err)
		for _, want := range times[1:] {
			at = s.Next(at)
			require.Equal(t, want, at.Format(layout), name)
		}
	}
}

func TestDailyScheduleHasOneSlotOnEachDate(t *testing.T) {
	sample.Heavy(t)
	for _, zone := range []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "Africa/Casablanca"} {
		for _, fields := range []string{" 0 0 * * *", " 45 1 * * *", " 15 2 * * *"} {
			s := mustParse(t, "CRON_TZ="+zone+fields)
			at := time.Date(2036, 12, 31, 12, 0, 0, 0, s.zone) // the zones' tables end in 2037
			for date := time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC); date.Year() < 2042; date = date.AddDate(0, 0, 1) {
				at = s.Next(at)
				require.Equal(t, date.Format(time.DateOnly), at.Format(time.DateOnly), s)
			}
		}
	}
}

var badSchedules = map[string]string{
	"": "write minute", "CRON_TZ=UTC": "write minute", "TZ=UTC TZ=UTC": "write minute", "0 0 6 * * *": "5 fields", "61 * * * *": "above maximum",
	"0 0 30 2 *": "never fires", ", * * * *": "never fires", "@reboot": "unrecognized", "@every -1h": "positive", "@every 1500ms": "whole seconds",
	"CRON_TZ=Berlin @daily": "IANA name", "CRON_TZ=Local @daily": "instances agree", strings.Repeat("1,", 600): "the limit is 1024",
	"*-5 * * * *": `write "*/5"`, "0 1,*-5/2 * * *": "no start", "0 0 ?-5 * *": "no start", "0 0 * * *-FRI": "no start",
	"*/90 * * * *": "@every 90m", "0 1,0/36 * * *": "24 values", "0 0 */45 * *": "31 values", "0 0 1 */18 *": "12 values", "0 0 * * */14": "7 values",
	"0 0 * * 8": "weekday (0-7)", "0 0 * * L": "FRIL", "0 0 * * 1#6": "SUN#1", "0 0 * * 1#0": "SUN#1", "0 0 * * 8#1": "SUN#1", "0 0 * * 1-5L": "one weekday",
	"0 0 * * 1-7/0": "weekday (0-7)", "0 0 L-3 * *": "write minute", "0 L * * *": "write minute",
}

func TestParseExplainsErrors(t *testing.T) {
	for text, want := range badSchedules {
		_, err := Parse(text)
		require.ErrorContains(t, err, want, text)
	}
	mustParse(t, "*/60 */24 */31 */12 */7")
	_, err := loadZone("Asia/Tokyo", func(string) (*time.Location, error) { return nil, errors.New("unknown time zone") })
	require.ErrorContains(t, err, `import _ "time/tzdata"`)
}

func TestScheduleReportsDaysThatDifferFromLinux(t *testing.T) {
	for text, want := range map[string]bool{
		"0 9 */2 * MON": true, "0 9 1-7 * */7": true, "TZ=UTC 0 9 */2 * */2": true, "0 9 */2 * SUN#1": true,
		"0 9 1-31/2 * MON": false, "0 9 */2 * *": false, "0 9 * * */2": false, "0 9 */1 * MON": false, "0 9 */2 * ?": false, "@weekly": false,
	} {
		require.Equal(t, want, mustParse(t, text).DiffersFromLinux(), text)
	}
}

// requireLibraryAgrees checks that a schedule in the library's syntax has the library's meaning.
func requireLibraryAgrees(t *testing.T, s *Schedule, text string, from time.Time) {
	if s.fields == nil || strings.Contains(text, "=") {
		return
	}
	if standard, err := crontab.ParseStandard("CRON_TZ=UTC " + s.text); err == nil && !standard.Next(from).IsZero() {
		require.Equal(t, standard.Next(from), s.Next(from))
	}
}

func FuzzSchedule(f *testing.F) {
	for text := range badSchedules {
		f.Add(text, uint32(0))
	}
	for _, text := range []string{"CRON_TZ=Europe/Berlin 30 2 25-31 3,10 *", "*/7 1-3 ? JAN MON", "@every 1s", "@weekly", "0 0 1,L * 5-7/2", "0 0 * 2 SUN#5,6L"} {
		f.Add(text, uint32(1_800_000_000))
	}
	f.Fuzz(func(t *testing.T, text string, seconds uint32) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		from := time.Unix(int64(seconds), 0)
		slot := s.Next(from)
		require.True(t, slot.After(from))
		require.Equal(t, slot, s.Next(slot.Add(-1)))
		requireLibraryAgrees(t, s, text, from.UTC())
		require.LessOrEqual(t, s.Backoff(from, 9), slot.Sub(from))
		now := slot.AddDate(1, 0, 0)
		latest := s.latest(slot, now)
		require.True(t, !latest.After(now) && s.Next(latest).After(now))
	})
}
