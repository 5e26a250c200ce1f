package page

import "github.com/samsalog/samsa/service/health"

// A backupRow is a row of the overview's table of backups.
type backupRow struct{ health.Backup }

// Badge returns the backup's state in a few words.
func (b backupRow) Badge() badge {
	switch {
	case b.Stale:
		return badge{"stale", toneWarn}
	case b.Error != "":
		return badge{"last attempt failed", toneWarn}
	case !b.Complete:
		return badge{Text: "incomplete"}
	case b.MaxAge == 0:
		return badge{Text: "single"}
	case b.Age > b.MaxAge: // the brokers have only just started
		return badge{Text: "waiting for its writer"}
	}
	return badge{"up to date", toneGood}
}
