package servicelife

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/backup"
)

var errCrashed = errors.New("the process has crashed")

// A processStore is one process's access to the archive. After a crash, its goroutines still run, but
// must neither make a point nor release the archive.
type processStore struct {
	backup.Store
	crashed *atomic.Bool
}

func (s processStore) Create(ctx context.Context, name string, data []byte) error {
	time.Sleep(20 * time.Millisecond)
	if s.crashed.Load() {
		return errCrashed
	}
	return s.Store.Create(ctx, name, data)
}

func (s processStore) Delete(ctx context.Context, name string) error {
	if s.crashed.Load() {
		return errCrashed
	}
	return s.Store.Delete(ctx, name)
}

// A watchableStore lets the backup sleep while nothing changes. Polling for a year would take an hour.
type watchableStore struct {
	backup.Store
	idle.Watchable
}

// startBackup runs the documented lines of a service's start.
func (sim *simulation) startBackup() {
	client := sim.client
	report, err := backup.Recover(sim.ctx, client, sim.archive)
	sim.require(err == nil, "backup", "%v", err)
	sim.require((report.Point.Number != 0) == sim.disksErased, "backup", "Recover has restored point %d; disks erased: %t", report.Point.Number, sim.disksErased)
	if sim.disksErased {
		sim.logEvent("  restored point %v, partial: %t", report.Point, report.Point.Partial)
		sim.disksErased = false
	} else if sim.backup != nil && sim.backup.crashed.Load() {
		sim.leaseWaitEnd = time.Now().Add(progressLimit)
	}
	ctx, w := sim.newWorkers()
	sim.backup = w
	var store backup.Store = processStore{sim.archive, &w.crashed}
	if sim.unattended {
		store = watchableStore{store, sim.archive.(idle.Watchable)}
	}
	w.start(ctx, func() error { return backup.Run(ctx, client, store, backup.Config{Interval: sim.backupInterval}) })
}

// awaitLease waits until the backup must be able to make points.
func (sim *simulation) awaitLease() { sim.sleep(max(0, time.Until(sim.leaseWaitEnd))) }

func (sim *simulation) stopBackup() {
	if sim.backup != nil {
		sim.backup.stopAndWait()
	}
}

// archiveSize returns the memory that the archived records and points take.
func (sim *simulation) archiveSize() (size int) {
	for _, dir := range []string{"data", "points"} {
		for object, err := range sim.archive.List(sim.ctx, dir, "") {
			sim.must(err)
			size += int(object.Size)
		}
	}
	return size
}

// startStaging starts an empty instance that has the service's backup settings by mistake. It must not
// get the archive.
func (sim *simulation) startStaging() {
	sim.sleep(time.Second) // a backup that has just started writes its lease
	sim.logEvent("start a staging instance with the same archive")
	broker, err := samsa.Open(sim.ctx, samsa.Config{InMemory: true})
	sim.must(err)
	defer broker.Close()
	report, err := backup.Recover(sim.ctx, broker.Client(), sim.archive)
	sim.require(errors.Is(err, backup.ErrForeign), "ownership", "a second instance has restored point %d of the live archive: %v", report.Point.Number, err)
}

// moveToEmptyDisks restores the cluster after a clean stop, which must lose nothing.
func (sim *simulation) moveToEmptyDisks() {
	sim.sendTraffic()
	sim.sendPayments()
	sim.shutDown()
	sim.restoreCluster(time.Now())
}

// loseCluster restores the cluster after a crash under load, which may lose one interval and one upload.
// Earlier operations get that time to reach the archive, because the model can take back only sends and
// the progress of workers.
func (sim *simulation) loseCluster() {
	maxLoss := sim.backupInterval + 2*time.Second
	sim.startWorkers()
	sim.awaitLease()
	sim.sendTasks()
	for end := time.Now().Add(maxLoss + sim.randomDuration(maxLoss)); time.Now().Before(end); {
		sim.sendTraffic()
		sim.sendPayments()
		sim.sleep(maxLoss / 4)
	}
	sim.sendPayments()
	sim.crash()
	sim.restoreCluster(sim.crashedAt.Add(-maxLoss))
}

// restoreCluster starts the stopped service on empty disks, and rolls the model back to the restored
// records. These must include all that were acknowledged by archivedUntil.
func (sim *simulation) restoreCluster(archivedUntil time.Time) {
	for _, id := range sim.cluster.Brokers() {
		sim.eraseDisk(id)
	}
	sim.disksErased, sim.crashedAt = true, time.Time{}
	sim.sleep(sim.randomDuration(pick(sim, time.Second, time.Minute, time.Minute, 2*day)))
	began := time.Now()
	sim.startService()
	sim.startBrokers() // waits for the restored replicas
	sim.recordHoles(began)
	sim.rollBackLedger(archivedUntil)
	s := sim.takeSnapshot()
	sim.withLock(func() { sim.applyRestore(s, archivedUntil) })
	sim.checkInvariants()
	sim.startWorkers()
}

// eraseDir durably removes the contents of a directory.
func eraseDir(disk log.FS, dir string) error {
	names, err := disk.ReadDir(dir)
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, notDir := disk.ReadDir(path); notDir == nil {
			err = errors.Join(err, eraseDir(disk, path))
		}
		err = errors.Join(err, disk.Remove(path))
	}
	return errors.Join(err, disk.SyncDir(dir))
}

// applyRestore updates the model for the first snapshot of a restored cluster.
func (m *model) applyRestore(s *clusterSnapshot, archivedUntil time.Time) {
	m.restores++
	for _, r := range m.records {
		if r.outcome == sendAccepted && !s.readable[r] && r.arrivalMax.After(archivedUntil) {
			m.logEventLocked("  %v is lost", r)
			r.outcome = sendUnknown // partitions are not cut at one instant, so a copy or a dead letter may exist
			r.topic.records = slices.DeleteFunc(r.topic.records, func(other *record) bool { return other == r })
		}
	}
	for _, r := range m.records {
		for r.nextWithSameKey != nil && r.nextWithSameKey.outcome == sendUnknown {
			r.nextWithSameKey = r.nextWithSameKey.nextWithSameKey
		}
		if r.outcome == sendAccepted && !s.readable[r] && !r.mayBeDeleted(s.endedAt) {
			m.recordViolation("backup", "%v of %s is not restored", r, m.formatTime(r.arrivalMin))
		}
		if r.waitingSince.After(archivedUntil) {
			r.waitingSince = time.Time{}
		}
	}
	m.restartAges(s.endedAt) // also because the archive may have records that compaction had removed
}

// restartAges lets all deadlines for deletions count from now.
func (m *model) restartAges(now time.Time) {
	for _, r := range m.recordsAndHoles() {
		r.arrivalMax, r.compactionDeadline, r.releasedAt = now, time.Time{}, time.Time{}
		if !r.deadLetterRemovedAt.IsZero() {
			r.deadLetterRemovedAt = now
		}
	}
}
