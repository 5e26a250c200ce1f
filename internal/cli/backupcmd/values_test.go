package backupcmd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

func TestParsePastTimeReadsTimesAsPeopleTypeThem(t *testing.T) {
	local := func(day, hour, minute int) time.Time { return time.Date(2026, 1, day, hour, minute, 0, 0, time.Local) }
	const wholeSecond = time.Second - 1
	now := local(31, 9, 0)
	for text, want := range map[string]time.Time{
		"now":                       now,
		"2h":                        local(31, 7, 0),
		" 90 minutes ago":           local(31, 7, 30),
		"-1d":                       local(30, 9, 0),
		"8:15":                      local(31, 8, 15).Add(wholeSecond),
		"23:30":                     local(30, 23, 30).Add(wholeSecond),
		"Yesterday 08:15":           local(30, 8, 15).Add(wholeSecond),
		"2026-01-30 17:30":          local(30, 17, 30).Add(wholeSecond),
		"2026-01-30 17:30:00.25":    local(30, 17, 30).Add(250 * time.Millisecond),
		formatTime(local(29, 1, 2)): local(29, 1, 2).Add(wholeSecond),
	} {
		got, err := parsePastTime(text, now)
		require.NoError(t, err, text)
		require.True(t, want.Equal(got), "%q is %v, want %v", text, got, want)
	}
	got, err := parsePastTime("01:00 +0200", time.Date(2026, 1, 30, 23, 30, 0, 0, time.UTC))
	require.NoError(t, err)
	require.Equal(t, "2026-01-30T23:00:00Z", got.UTC().Format(time.RFC3339), "the zone has another date")

	for text, want := range map[string]string{
		"": "give how long ago", "+2h": "give how long ago", "25:00": "give how long ago", "01/02/2026": "give how long ago",
		"12": "-point", "today 10:00": "in the future", "2026-02-01": "in the future", "0001-01-01 00:00Z": "no archive",
	} {
		_, err := parsePastTime(text, now)
		require.ErrorContains(t, err, want, text)
	}
}

func TestParseGapNeverTurnsZeroIntoTheDefault(t *testing.T) {
	for text, want := range map[string]samsa.Offset{"None": backup.NoGap, "0": backup.NoGap, "-1": backup.NoGap, "010": 10, "1,000,000": 1e6, "1_000": 1000} {
		got, err := parseGap(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "-2", "1.000", "1,5", "1e9", "99999999999999999999"} {
		_, err := parseGap(text)
		require.Error(t, err, text)
	}
}

func TestAddRenamesRejectsAmbiguousLists(t *testing.T) {
	renames := make(map[string]string)
	require.NoError(t, addRenames(renames, "a=b, c = d"))
	require.Equal(t, map[string]string{"a": "b", "c": "d"}, renames)
	for _, text := range []string{"", "e", "e=", "=e", "e*=f", "e=f=g", "e=f'", "a=x"} {
		require.Error(t, addRenames(renames, text), text)
	}
}

func TestCheckSeparateFollowsLinksAndNeedsNoDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("data", 0o700))
	require.NoError(t, os.Symlink("data", "link"))
	absolute, err := filepath.Abs("data/backups")
	require.NoError(t, err)
	for _, archive := range []string{"data", "data/a/b", "other/../data/a", "link/backups", absolute} {
		require.ErrorContains(t, CheckSeparate(archive, "data/"), "inside the data directory", archive)
	}
	require.Error(t, CheckSeparate("new/backups", "new"))
	require.ErrorContains(t, CheckSeparate(".", "link"), "inside the archive")
	for _, archive := range []string{"data-backups", "data/../backups"} {
		require.NoError(t, CheckSeparate(archive, "data"), archive)
	}
}

func TestExplainNamesFlagsInsteadOfFields(t *testing.T) {
	cause := errors.New(`backup: topic "RestoreConfig.Gap" is taken; set RestoreConfig.NewIDs, or call backup.Skip; see TopicConfig.Retention`)
	require.EqualError(t, Explain(cause), `topic "RestoreConfig.Gap" is taken; give -new-ids, or run samsa skip; see TopicConfig.Retention`)
	require.ErrorIs(t, Explain(cause), cause)
	require.NoError(t, Explain(nil))
}
