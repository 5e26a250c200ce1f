package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
)

// StoppedBackupMaxAge is the MaxAge in the last report of a writer that cannot continue. Brokers of every
// release pass it on, and the report of a working writer replaces it.
const StoppedBackupMaxAge = time.Nanosecond

// A BackupRun is a call of backup.Run.
type BackupRun interface {
	Archive() string
	// Ended reports whether the call has returned, and whether a shutdown no longer owes it a point.
	Ended() (ended, expired bool)
	// Finish ends the call, and brings the archive up to date. It is called at most once.
	Finish(context.Context) error
	// Wait waits for a bounded time if the call is ending, because its context has ended or the router is closed.
	Wait()
}

// Backups is the state that the backups of one client share with it and with each other. The zero value
// is ready for concurrent use.
type Backups struct {
	mu       sync.Mutex
	runs     []BackupRun
	replaced []partition.UUID
}

// Add registers a run in place of the ended ones of its archive.
func (b *Backups) Add(run BackupRun) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = append(slices.DeleteFunc(b.runs, func(other BackupRun) bool {
		ended, expired := other.Ended()
		return expired || ended && other.Archive() == run.Archive()
	}), run)
}

// Remove unregisters the runs of an archive, so that the client neither finishes nor awaits them.
func (b *Backups) Remove(archive string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = slices.DeleteFunc(b.runs, func(run BackupRun) bool { return run.Archive() == archive })
}

// Finish finishes and unregisters all runs, within half of the time until ctx's deadline.
func (b *Backups) Finish(ctx context.Context) error {
	b.mu.Lock()
	runs := b.runs
	b.runs = nil
	b.mu.Unlock()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	errs := make([]error, len(runs))
	var wg sync.WaitGroup
	for i, run := range runs {
		if _, expired := run.Ended(); !expired {
			wg.Go(func() { errs[i] = run.Finish(ctx) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Wait calls [BackupRun.Wait] for all runs.
func (b *Backups) Wait() {
	var wg sync.WaitGroup
	b.mu.Lock()
	for _, run := range b.runs {
		wg.Go(run.Wait)
	}
	b.mu.Unlock()
	wg.Wait()
}

// AddReplaced records that the client's cluster has adopted an archive of the given clusters.
func (b *Backups) AddReplaced(ids ...partition.UUID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, id := range ids {
		if !slices.Contains(b.replaced, id) {
			b.replaced = append(b.replaced, id)
		}
	}
}

// HasReplaced reports whether AddReplaced has recorded a cluster.
func (b *Backups) HasReplaced(id partition.UUID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Contains(b.replaced, id)
}
