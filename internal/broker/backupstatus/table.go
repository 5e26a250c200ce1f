// Package backupstatus keeps what the writers of backups have reported to one broker.
//
// A writer is a client, and may stop without notice. So each broker remembers when each archive was
// last up to date, also across restarts, and service/health combines the statuses of all brokers.
// The statuses are hints: nothing but health checks depends on them.
package backupstatus

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
)

// maxEntriesPerClass bounds a table. Each class has its own bound, so that many single backups
// cannot evict a continuous one.
const maxEntriesPerClass = 16

type class int

const (
	continuous class = iota
	single
	tombstone
	classes // the number of classes
)

// An entry summarizes the reports about one archive, in the broker's clock.
type entry struct {
	archive    string
	reportedAt time.Time
	// forgotten marks a tombstone, which has no other fields than the above. It lets a health check
	// ignore the entry of a broker that was down when the archive was forgotten.
	forgotten bool

	complete  bool
	currentAt time.Time // when the archive last held everything; unless complete, when its first writer started
	maxAge    time.Duration
	point     uint64
	failure   string // the last error since currentAt
	failedAt  time.Time
}

func (e *entry) class() class {
	switch {
	case e.forgotten:
		return tombstone
	case e.maxAge == 0:
		return single
	}
	return continuous
}

// merge adds a report to e. Writers report concurrently, and one that has just started or cannot
// reach the store knows nothing of earlier points. So only a complete point can reduce the age.
func (e *entry) merge(now time.Time, r protocol.BackupReport) {
	at := now.Add(-max(r.Age, 0))
	switch {
	case r.Complete && (!e.complete || at.After(e.currentAt)):
		e.complete, e.currentAt, e.point = true, at, r.Point
	case !e.complete && (e.currentAt.IsZero() || at.Before(e.currentAt)):
		e.currentAt = at
	}
	if r.MaxAge > 0 { // a single backup must not hide that the continuous one has stopped
		e.maxAge = r.MaxAge
	}
	if r.Error != "" {
		e.failure, e.failedAt = r.Error, now
	} else if r.Complete && !at.Before(e.failedAt) {
		e.failure = ""
	}
	e.reportedAt = now
}

// A table holds entries, ordered from the least to the most recently reported.
type table []entry

// apply adds a report. It returns whether the report changed which archives are known, or whether
// one of them is continuous or complete.
func (t *table) apply(now time.Time, r protocol.BackupReport) (changed bool) {
	e, found := t.take(r.Archive, false)
	before := e
	if r.Forget {
		t.take(r.Archive, true)
		e = entry{archive: r.Archive, reportedAt: now, forgotten: true}
	} else {
		e.merge(now, r)
	}
	*t = append(*t, e)
	t.evict(e.class())
	return !found || e.class() != before.class() || e.complete != before.complete
}

// take removes and returns an archive's entry or its tombstone. If there is none, it returns a new entry.
func (t *table) take(archive string, forgotten bool) (e entry, found bool) {
	i := slices.IndexFunc(*t, func(e entry) bool { return e.archive == archive && e.forgotten == forgotten })
	if i < 0 {
		return entry{archive: archive}, false
	}
	e = (*t)[i]
	*t = slices.Delete(*t, i, i+1)
	return e, true
}

// evict removes the least recently reported entry of a class that exceeds its bound.
func (t *table) evict(c class) {
	count := 0
	for i, e := range slices.Backward(*t) {
		if e.class() != c {
			continue
		}
		if count++; count > maxEntriesPerClass {
			*t = slices.Delete(*t, i, i+1)
			return
		}
	}
}

// statuses returns the entries as of now, sorted by archive.
func (t *table) statuses(now time.Time) []protocol.BackupStatus {
	var all []protocol.BackupStatus
	for _, e := range *t {
		s := protocol.BackupStatus{Archive: e.archive, Forget: e.forgotten, SinceReport: max(now.Sub(e.reportedAt), 0)}
		if !e.forgotten {
			s.Age, s.Complete, s.MaxAge, s.Point, s.Error = max(now.Sub(e.currentAt), 0), e.complete, e.maxAge, e.point, e.failure
		}
		all = append(all, s)
	}
	slices.SortStableFunc(all, func(a, b protocol.BackupStatus) int { return cmp.Compare(a.Archive, b.Archive) })
	return all
}
