package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/internal/journal"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Journal returns the journal that the logs of Synced topics share. They use it once the caller has
// enabled it, and the caller must then maintain it. Journal is safe for concurrent use.
func (d *Dir) Journal() *journal.Journal { return d.journal }

// openLog opens a replica's log. Only Synced topics use the journal, because the others flush too
// rarely to gain from it.
func (d *Dir) openLog(path string, topic partition.TopicConfig) (*log.Log, log.Recovery, error) {
	if topic.Durability == partition.Synced {
		return log.Open(d.journal.FS(), path, d.cfg.Log(topic))
	}
	return log.Open(d.cfg.FS, path, d.cfg.Log(topic))
}

// replaceJournal replays and removes any journal of the previous process, and sets up this one's.
func (d *Dir) replaceJournal(markedInUse bool) error {
	names, err := d.cfg.FS.ReadDir(d.cfg.Path)
	if err == nil && journal.Exists(names) {
		err = d.replayJournal(names)
	}
	if err == nil && markedInUse {
		err = d.setJournalInUse(false)
	}
	if err != nil {
		return err
	}
	id := d.cfg.Fresh.WithStartCount(d.brokerStartCount)
	space := d.cfg.Log(partition.TopicConfig{}).Space
	d.journal = journal.New(journal.Config{
		FS: d.cfg.FS, Dir: d.cfg.Path, ID: xxhash.Sum64(id[:]), GenerationBytes: d.cfg.JournalBytes,
		CanGrow: func() bool { return space.Shortage() == 0 }, SetInUse: d.setJournalInUse, Each: d.cfg.Each,
	})
	return nil
}

func (d *Dir) setJournalInUse(inUse bool) error {
	return writeIdentity(d.cfg.FS, d.cfg.Path, identity{broker: d.cfg.Self, directory: d.id, journalInUse: inUse})
}

// replayJournal replays the journal into the named subdirectories, and then removes it. A log that
// cannot be restored keeps its marker, and so is found damaged when it is opened.
func (d *Dir) replayJournal(names []string) error {
	contents, err := journal.Read(d.cfg.FS, d.cfg.Path)
	if errors.Is(err, journal.ErrNewer) {
		err = fmt.Errorf("the journal in %s: %w", d.cfg.Path, log.ErrNewer)
	}
	if err != nil {
		return err
	}
	errs := d.runUnlessFailed(make([]error, len(names)), func(i int) error {
		return contents.Replay(filepath.Join(d.cfg.Path, names[i]))
	})
	for i, err := range errs {
		notLog := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || d.isForeign(names[i], err)
		if err != nil && !notLog && !log.Unreadable(err) {
			return fmt.Errorf("replay the journal into %s: %w", filepath.Join(d.cfg.Path, names[i]), err)
		}
	}
	return contents.Remove(slices.ContainsFunc(errs, log.Unreadable))
}
