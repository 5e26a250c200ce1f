package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cluster"
)

const (
	// After a start, a broker knows only the ages that it has saved, which include the time for which
	// it was down. So no backup is stale until a broker has run for the backup's MaxAge, within these
	// bounds. The upper one lets a cluster that is deployed often still notice a missing backup.
	minBackupGrace = 5 * time.Minute
	maxBackupGrace = time.Hour

	// A continuous backup counts as replaced once another one has outlasted it by this much.
	backupReplacedAfter = 7 * 24 * time.Hour
)

// A backupView combines the statuses that the brokers have of one archive.
type backupView struct {
	samsa.BackupStatus
	uptime time.Duration // the longest of those brokers
}

func (s *snapshot) evaluateBackups() {
	views := s.mergeBackups()
	for _, name := range slices.Sorted(maps.Keys(views)) {
		v := views[name]
		if v.isReplaced(views) {
			continue
		}
		stale := v.MaxAge == cluster.StoppedBackupMaxAge ||
			v.MaxAge > 0 && v.Age > v.MaxAge && v.uptime >= min(max(v.MaxAge, minBackupGrace), maxBackupGrace)
		s.Backups = append(s.Backups, Backup{BackupStatus: v.BackupStatus, Stale: stale})
		if stale {
			s.add(staleBackupProblem(v.BackupStatus))
		}
	}
}

// mergeBackups returns a view of each archive that has been reported since it was last forgotten.
func (s *snapshot) mergeBackups() map[string]backupView {
	var all []backupView
	sinceForgotten := make(map[string]time.Duration)
	for _, b := range s.Brokers {
		if b.Status == nil {
			continue
		}
		for _, status := range b.Status.Backups {
			if !status.Forgotten {
				all = append(all, backupView{status, b.Status.Uptime})
			} else if since, ok := sinceForgotten[status.Archive]; !ok || status.SinceReport < since {
				sinceForgotten[status.Archive] = status.SinceReport
			}
		}
	}
	views := make(map[string]backupView)
	for _, v := range all {
		if since, ok := sinceForgotten[v.Archive]; ok && since < v.SinceReport {
			continue
		}
		if other, ok := views[v.Archive]; ok {
			v = v.merge(other)
		}
		views[v.Archive] = v
	}
	return views
}

// merge combines two views of an archive. Either broker may have missed reports.
func (v backupView) merge(other backupView) backupView {
	if other.SinceReport < v.SinceReport {
		v, other = other, v // v has the latest error and limit
	}
	newerPoint := other.Complete && (!v.Complete || other.Age < v.Age)
	longerWithoutPoint := !other.Complete && !v.Complete && other.Age > v.Age
	if newerPoint || longerWithoutPoint {
		v.Age, v.Complete, v.Point = other.Age, other.Complete, other.Point
	}
	if v.MaxAge == 0 {
		v.MaxAge = other.MaxAge
	}
	v.uptime = max(v.uptime, other.uptime)
	return v
}

func (v backupView) isReplaced(all map[string]backupView) bool {
	for _, other := range all {
		if v.MaxAge > 0 && other.MaxAge > 0 && other.Complete && v.SinceReport-other.Age >= backupReplacedAfter {
			return true
		}
	}
	return false
}

func staleBackupProblem(b samsa.BackupStatus) Problem {
	name, word := formatArchive(b.Archive)
	p := Problem{Kind: StaleBackup, Archive: b.Archive, Message: fmt.Sprintf("The last backup to %s is %s old", name, formatDuration(b.Age))}
	if !b.Complete {
		p.Message = fmt.Sprintf("No backup to %s has completed in %s", name, formatDuration(b.Age))
	}
	switch {
	case b.MaxAge == cluster.StoppedBackupMaxAge:
		p.Message = fmt.Sprintf("The backup to %s has stopped", name)
		p.Remedy = fmt.Sprintf("Fix the cause of the error, and restart the program that makes the backup. If the archive is no longer used, run `samsa backup forget %s`.", word)
	case b.SinceReport > b.MaxAge/2:
		p.Message += ", and no writer has reported for " + formatDuration(b.SinceReport)
		p.Remedy = fmt.Sprintf("Start the program that makes the backup. If the archive is no longer used, run `samsa backup forget %s`.", word)
	case b.Error != "":
		p.Remedy = "Fix the cause of the error. The backup then continues by itself."
	case b.Complete:
		p.Remedy = "Fix any partitions that are offline. Otherwise check the writer's log, and that the store is fast enough."
	default:
		p.Remedy = "Wait for the first copy to finish. If it makes no progress, check the writer's log, and that no partition is offline."
	}
	p.Message += formatCause(strings.TrimSuffix(formatLine(b.Error), ".")) + "."
	return p
}

// evaluateRestores reports the topics of restores that are running or were interrupted. The cluster
// cannot tell those apart, because a restore is a client.
func (s *snapshot) evaluateRestores() {
	p := Problem{
		Kind: UnfinishedRestore,
		Remedy: "Wait if the restore is running. If it was interrupted, repeat `samsa backup restore`, or start the program that calls backup.Recover. " +
			"To abandon it, run `samsa topic delete` for each topic.",
	}
	restoring := slices.DeleteFunc(slices.Clone(s.Topics), func(t Topic) bool { return !t.Restoring })
	for _, t := range restoring {
		for _, part := range t.Partitions {
			p.Partitions = append(p.Partitions, samsa.TopicPartition{Topic: t.Config.Name, Partition: part.ID})
		}
	}
	if n := len(restoring); n > 0 {
		p.Message = fmt.Sprintf("A restore has not finished, so clients cannot read or write %s: %s.",
			textfmt.Plural(n, "topic"), formatList(restoring, func(t Topic) string { return t.Config.Name }))
		s.add(p)
	}
}
