package journal

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/log/vfs"
)

// MaintenanceInterval is how often [Journal.Maintain] should be called while the journal is active.
const MaintenanceInterval = time.Second

// Due returns a channel that receives a value when [Journal.Maintain] should be called at once.
func (j *Journal) Due() <-chan struct{} { return j.due }

func (j *Journal) requestMaintenance() {
	select {
	case j.due <- struct{}{}:
	default:
	}
}

// Maintain does the next step of the journal's background work: it checkpoints a generation that is
// full or old, records the committed position, and removes a journal that has no members. If active
// is false, there is nothing more to do until [Journal.Due] says so.
//
// The journal stays usable after a [vfs.Transient] error. Any other error is permanent.
func (j *Journal) Maintain(now time.Time) (active bool, err error) {
	j.maintenance.lock()
	defer j.maintenance.unlock()
	if err := j.failure(); err != nil {
		return false, err
	}
	if unused, err := j.removeIfUnused(); unused {
		return err != nil, j.fail(err)
	}
	if j.saved.first != j.generation {
		err = j.continueCheckpoint()
	} else if j.needsCheckpoint(now) {
		err = j.beginCheckpoint()
	}
	if err == nil && now.Sub(j.savedAt) >= MaintenanceInterval {
		j.savedAt, err = now, j.saveState(j.withCommittedPosition(j.saved))
	}
	return true, j.fail(err)
}

func (j *Journal) needsCheckpoint(now time.Time) bool {
	j.writing.lock()
	defer j.writing.unlock()
	if j.end > 0 && j.firstUsedAt.IsZero() {
		j.firstUsedAt = now
	}
	old := j.end > 0 && now.Sub(j.firstUsedAt) >= maxGenerationAge
	return old || j.end >= j.cfg.GenerationBytes || j.cannotGrow || j.tornGeneration != 0
}

// withCommittedPosition returns s with the end of the current generation, which s must list.
func (j *Journal) withCommittedPosition(s state) state {
	j.writing.lock()
	defer j.writing.unlock()
	s.committed[j.generation-s.first] = j.end
	return s
}

// beginCheckpoint starts the next generation.
func (j *Journal) beginCheckpoint() error {
	if err := j.prepareGeneration(j.generation + 1); err != nil {
		return err
	}
	if err := j.saveState(j.withCommittedPosition(state{first: j.generation, last: j.generation + 1})); err != nil {
		return err
	}
	j.switchGeneration()
	j.requestMaintenance()
	return nil
}

// prepareGeneration durably writes an empty generation to its file, which must not be live.
func (j *Journal) prepareGeneration(generation uint64) error {
	f := j.files[generation%2].File // commits use only the other element
	if f == nil {
		var err error
		if f, err = j.cfg.FS.Create(filepath.Join(j.cfg.Dir, generationFileName(j.cfg.ID, generation))); err != nil {
			return err
		}
		j.files[generation%2] = generationFile{f, headerSize}
		if err := vfs.SyncDir(j.cfg.FS, j.cfg.Dir); err != nil {
			return err
		}
	}
	endMark := make([]byte, headerSize)
	header{id: j.cfg.ID, generation: generation}.put(endMark, 0)
	return writeAndSync(f, endMark, 0)
}

// switchGeneration directs commits to the next generation, which the state file must list.
func (j *Journal) switchGeneration() {
	j.writing.lock()
	defer j.writing.unlock()
	j.generation++
	j.end, j.cannotGrow, j.firstUsedAt = 0, false, time.Time{}
	j.retiring, j.unsynced = j.unsynced, nil
	j.syncers = 1 + len(j.retiring)/logsPerSyncer
}

// logsPerSyncer is the number of retiring logs for which one is synced at a time. With more logs,
// each has less data, so more can be synced at once without delaying commits.
const logsPerSyncer = 256

// continueCheckpoint syncs some of the logs that have entries in the previous generation. Once all
// are synced, it retires that generation.
func (j *Journal) continueCheckpoint() error {
	if len(j.retiring) == 0 {
		return j.retireGeneration()
	}
	errs := make([]error, min(j.syncers, len(j.retiring)))
	j.cfg.Each(len(errs), func(i int) { errs[i] = j.fail(j.retiring[i].log.SyncSegments()) })
	if err := errors.Join(errs...); err != nil {
		return err
	}
	j.retiring = j.retiring[len(errs):]
	j.requestMaintenance()
	return nil
}

// retireGeneration frees the file of the previous generation.
func (j *Journal) retireGeneration() error {
	if err := j.saveState(j.withCommittedPosition(state{first: j.generation, last: j.generation})); err != nil {
		return err
	}
	j.retiring = nil
	j.writing.lock()
	defer j.writing.unlock()
	if j.tornGeneration < j.generation {
		j.tornGeneration = 0
	}
	return nil
}

func (j *Journal) saveState(s state) error {
	if s == j.saved {
		return nil
	}
	if err := writeState(j.cfg.FS, j.cfg.Dir, j.cfg.ID, s); err != nil {
		return err
	}
	j.saved = s
	return nil
}
