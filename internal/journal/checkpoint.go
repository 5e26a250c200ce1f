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

// Maintain does the journal's background work: it checkpoints a generation that is full or old,
// records the committed position, and removes a journal that has no members. If active is false,
// there is nothing more to do until [Journal.Due] says so.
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
	return true, j.fail(j.maintain(now))
}

func (j *Journal) maintain(now time.Time) error {
	if j.saved.first != j.generation {
		return j.retireGeneration() // the previous attempt failed
	}
	j.writing.lock()
	end, full := j.end, j.tornGeneration != 0 || j.outOfSpace || j.end >= j.cfg.GenerationBytes
	j.writing.unlock()
	if end > 0 && j.startsAt.IsZero() {
		j.startsAt = now
	}
	s := j.saved
	s.committed = end
	if !full && (end == 0 || now.Sub(j.startsAt) < maxGenerationAge) {
		return j.saveState(s)
	}
	s.last++
	if err := j.prepareGeneration(s.last); err != nil {
		return err
	}
	if err := j.saveState(s); err != nil {
		return err
	}
	j.switchGeneration()
	return j.retireGeneration()
}

// prepareGeneration durably writes an empty generation to its file, which must not be live.
func (j *Journal) prepareGeneration(generation uint64) error {
	f := j.files[generation%2].File // commits use only the other element
	if f == nil {
		var err error
		if f, err = j.cfg.FS.Create(filepath.Join(j.cfg.Dir, generationFileName(generation))); err != nil {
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
	j.end, j.outOfSpace, j.startsAt = 0, false, time.Time{}
	j.retiring, j.unsynced = j.unsynced, nil
}

// retireGeneration syncs the logs that have entries in the previous generation, and frees its file.
func (j *Journal) retireGeneration() error {
	// With more logs, each has less data, so more can be synced at once without delaying commits.
	workers := 1 + len(j.retiring)/(defaultGenerationBytes/writebackBytes)
	errs := make([]error, workers)
	j.cfg.Each(workers, func(w int) {
		for i := w; i < len(j.retiring) && errs[w] == nil; i += workers {
			errs[w] = j.fail(j.retiring[i].log.SyncSegments())
		}
	})
	if err := errors.Join(errs...); err != nil {
		return err
	}
	j.retiring = nil
	j.writing.lock()
	s := state{id: j.cfg.ID, first: j.generation, last: j.generation, committed: j.end}
	j.writing.unlock()
	if err := j.saveState(s); err != nil {
		return err
	}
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
	if err := writeState(j.cfg.FS, j.cfg.Dir, s); err != nil {
		return err
	}
	j.saved = s
	return nil
}
