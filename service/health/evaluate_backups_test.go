package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestEvaluateBackups(t *testing.T) {
	const m, day = time.Minute, 24 * time.Hour
	type statuses = []samsa.BackupStatus
	backup := func(archive string, age, sinceReport, maxAge time.Duration, failure string) samsa.BackupStatus {
		return samsa.BackupStatus{Archive: archive, Complete: true, Age: age, SinceReport: sinceReport, MaxAge: maxAge, Error: failure}
	}
	fresh, stopped := backup("/a", m, 0, 5*m, ""), backup("/a", 3*day, 3*day, 5*m, "")
	forgotten := func(since time.Duration) samsa.BackupStatus {
		return samsa.BackupStatus{Archive: "/a", Forgotten: true, SinceReport: since}
	}
	for _, tc := range []struct {
		name          string
		first, second statuses // of brokers 1 and 2
		uptime        time.Duration
		listed        int
		problem       string // part of the only problem; empty if there is none
	}{
		{name: "no backup", uptime: day},
		{name: "up to date", first: statuses{fresh}, uptime: day, listed: 1},
		{name: "a broker has missed reports", first: statuses{stopped}, second: statuses{fresh}, uptime: day, listed: 1},
		{
			name: "a broker has heard only a failing writer", first: statuses{{Archive: "/a", Age: day, MaxAge: 5 * m}},
			second: statuses{backup("/a", m, m, 5*m, "")}, uptime: day, listed: 1,
		},
		{
			name: "stopped", first: statuses{stopped}, uptime: 5 * m, listed: 1,
			problem: "The last backup to /a is 3 days old, and no writer has reported for 3 days. " +
				"Start the program that makes the backup. If the archive is no longer used, run `samsa backup forget /a`.",
		},
		{name: "just restarted", first: statuses{stopped}, uptime: 4 * m, listed: 1},
		{name: "a long interval has a longer grace period", first: statuses{backup("/a", 3*day, 3*day, day, "")}, uptime: 59 * m, listed: 1},
		{name: "but at most an hour", first: statuses{backup("/a", 3*day, 3*day, day, "")}, uptime: 60 * m, listed: 1, problem: "3 days old"},
		{
			name: "failing", first: statuses{backup("/a", 6*m, 0, 5*m, "access\n\x1bdenied")}, uptime: day, listed: 1,
			problem: "6 minutes old: access denied. Fix the cause",
		},
		{
			name: "never complete", first: statuses{{Archive: "/a", Age: m, MaxAge: 5 * m}}, second: statuses{{Archive: "/a", Age: 9 * m, MaxAge: 5 * m}},
			uptime: day, listed: 1, problem: "No backup to /a has completed in 9 minutes. Wait",
		},
		{name: "single", first: statuses{backup("/a", 90*day, 90*day, 0, "")}, uptime: day, listed: 1},
		{
			name: "a single backup does not hide the stopped one", first: statuses{backup("/a", day, day, 0, "")}, second: statuses{stopped},
			uptime: day, listed: 1, problem: "24 hours old",
		},
		{name: "forgotten while a broker was down", first: statuses{stopped}, second: statuses{forgotten(day)}, uptime: day},
		{name: "used again", first: statuses{stopped}, second: statuses{forgotten(4 * day)}, uptime: day, listed: 1, problem: "3 days old"},
		{name: "one of two has stopped", first: statuses{stopped, backup("/b", m, 0, 5*m, "")}, uptime: day, listed: 2, problem: "backup to /a"},
		{name: "replaced", first: statuses{backup("/a", 8*day, 8*day, 5*m, ""), backup("/b", m, 0, 5*m, "")}, uptime: day, listed: 1},
		{
			name: "a failing writer is never replaced", first: statuses{backup("/a", 8*day, 0, 5*m, "denied"), backup("/b", m, 0, 5*m, "")},
			uptime: day, listed: 2, problem: "denied",
		},
		{name: "unusual name", first: statuses{backup("a; b", day, day, m, "")}, uptime: day, listed: 1, problem: "forget ARCHIVE`"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, order := range [][]statuses{{tc.first, tc.second}, {tc.second, tc.first}} {
				s := healthySnapshot(3)
				for i, backups := range order {
					s.Brokers[i].Status.Backups, s.Brokers[i].Status.Uptime = backups, tc.uptime
				}
				r := evaluate(*s)
				require.Len(t, r.Backups, tc.listed)
				if tc.problem == "" {
					require.Empty(t, r.Problems)
					continue
				}
				require.Equal(t, []Kind{StaleBackup}, kindsOf(r))
				require.Contains(t, r.Problems[0].String(), tc.problem)
				require.Equal(t, r.Backups[0].Archive, r.Problems[0].Archive)
				require.True(t, r.Backups[0].Stale)
			}
		})
	}
}
