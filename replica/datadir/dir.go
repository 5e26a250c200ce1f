package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Config says which directory a [Dir] keeps. All fields but Each are needed.
type Config struct {
	FS    log.FS
	Path  string
	Self  partition.BrokerID
	Fresh partition.UUID // the directory's id if it is new

	// Log returns how the log of a topic's partition is opened.
	Log func(partition.TopicConfig) log.Config
	// Tell is called with each event, from within the methods of the Dir. It must not call
	// the Dir.
	Tell func(Event)
	// Each calls do with 0 to n-1, and returns when all these calls have returned. They may
	// overlap: then a disk syncs the files of many copies at one time.
	//
	// Nil means one call after another.
	Each func(n int, do func(i int))
}

// A Kind says what has happened to a copy.
type Kind uint8

// The kinds of events.
const (
	Opened         Kind = iota // its log is open, or damaged: Err says why
	Unlabelled                 // its label cannot be read
	Missing                    // its directory is gone
	Repaired                   // it was damaged, and an operator has repaired it
	Discarding                 // it is about to be discarded
	Discarded                  // nothing of it is left
	Removing                   // it is about to be removed
	Removed                    // its directory is gone, as it should be
	CloseFailed                // its log did not close well
	ListUnreadable             // the list of copies is damaged: of no copy
	TailSaved                  // it is about to drop committed records, which are now in the file Path
)

// An Event is something that a log message or an observer may tell of.
type Event struct {
	Kind     Kind
	ID       partition.ID
	Path     string
	Log      *log.Log
	Recovery log.Recovery
	Err      error
}

// A Found is a copy that is on the disk, or should be, and that no replica uses.
type Found struct {
	Label
	Path    string
	Log     *log.Log // nil: it does not open
	Suspect bool     // it may have lost what it once acknowledged
	Damage  error    // why it must be rebuilt; nil: it need not
	Missing bool     // the directory is gone
}

// A Dir is the data directory of one broker. Its methods must not overlap, except
// [Dir.Found], [Dir.Has], [Dir.IDs] and those that say so, which may be called at any time.
type Dir struct {
	cfg    Config
	unlock func() error

	id       partition.UUID
	life     uint64
	clean    partition.BrokerEpoch // of the clean stop before; 0: none
	suspects []partition.ID
	lossy    []*log.Log // those of the suspects that open

	names     map[string]partition.ID // the partition of each directory
	listed    map[string]partition.ID // those that the list on the disk has
	unwritten bool                    // the two may differ
	whole     bool                    // the list is known to be complete

	marking sync.Once   // writes the mark of an old copy
	unsaved atomic.Bool // a watermark has changed since the last checkpoint

	mu    sync.Mutex // guards all below; held for a few instructions only
	found map[partition.ID]Found
	used  map[partition.ID]bool // those that a replica uses, or that are being made

	watermarks map[partition.ID]*Watermark
}

// Open locks the directory, reads it, and opens every copy in it. A copy that the disk has
// lost stays out of service alone.
func Open(cfg Config) (*Dir, error) {
	unlock, err := log.LockDir(cfg.FS, cfg.Path)
	if err != nil {
		return nil, err
	}
	d := &Dir{cfg: cfg, unlock: unlock, names: make(map[string]partition.ID), found: make(map[partition.ID]Found), used: make(map[partition.ID]bool)}
	d.watermarks = make(map[partition.ID]*Watermark)
	if err := d.read(); err != nil {
		return nil, errors.Join(err, d.CloseLogs(), unlock())
	}
	return d, nil
}

func (d *Dir) read() error {
	fsys, path := d.cfg.FS, d.cfg.Path
	var err error
	if d.id, err = identify(fsys, path, d.cfg.Self, d.cfg.Fresh); err != nil {
		return err
	}
	if err := refuseOld(fsys, path); err != nil {
		return err
	}
	if err := d.replaceLostCount(); err != nil {
		return err
	}
	if d.life, err = countLife(fsys, path); err != nil {
		return err
	}
	if d.clean, err = takeCleanMark(fsys, path); err != nil {
		return err
	}
	if d.whole, err = readWhole(fsys, path); err != nil {
		return err
	}
	switch d.listed, err = readCopies(fsys, path); {
	case errors.Is(err, log.ErrCorrupt):
		d.whole = false
		d.tell(Event{Kind: ListUnreadable, Path: path, Err: err})
	case err != nil:
		return err
	}
	if err := d.openAll(); err != nil {
		return err
	}
	d.findMissing()
	d.unwritten = !maps.Equal(d.names, d.listed)
	for _, id := range d.IDs() {
		if f := d.found[id]; f.Suspect {
			d.suspects = append(d.suspects, id)
			if f.Log != nil {
				d.lossy = append(d.lossy, f.Log)
			}
		}
	}
	return d.readWatermarks()
}

func (d *Dir) tell(e Event) { d.cfg.Tell(e) }

// ID identifies the directory, for good.
func (d *Dir) ID() partition.UUID { return d.id }

// Life is how many processes have opened the directory, this one included.
func (d *Dir) Life() uint64 { return d.life }

// CleanEpoch is the broker epoch of the clean stop before, or 0.
func (d *Dir) CleanEpoch() partition.BrokerEpoch { return d.clean }

// Suspects are the copies that may have lost what they acknowledged, by id.
func (d *Dir) Suspects() []partition.ID { return d.suspects }

// Reported notes that the controller knows the suspects.
func (d *Dir) Reported() error {
	for _, l := range d.lossy {
		if err := l.Reported(); err != nil {
			return err
		}
	}
	d.lossy = nil
	return nil
}

// Found returns a copy that no replica uses.
func (d *Dir) Found(id partition.ID) (Found, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, ok := d.found[id]
	return f, ok
}

// Has reports whether there is a copy of a partition, or one is being made.
func (d *Dir) Has(id partition.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, found := d.found[id]
	return found || d.used[id]
}

// IDs returns the copies that no replica uses, by id.
func (d *Dir) IDs() []partition.ID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedFunc(maps.Keys(d.found), partition.ID.Compare)
}

func (d *Dir) keep(f Found) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.found[f.ID] = f
	delete(d.used, f.ID)
}

// openAll opens every copy that the directory holds.
func (d *Dir) openAll() error {
	names, err := d.cfg.FS.ReadDir(d.cfg.Path)
	if err != nil {
		return err
	}
	labels, removed := make([]Label, len(names)), []string(nil)
	errs := d.each(make([]error, len(names)), func(i int) (err error) {
		labels[i], err = ReadLabel(d.cfg.FS, filepath.Join(d.cfg.Path, names[i]))
		return err
	})
	var copies []Found
	places := make(map[partition.ID]string, len(names))
	for i, name := range names {
		dir, l, err := filepath.Join(d.cfg.Path, name), labels[i], errs[i]
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			// Not a copy's directory, or not any more.
			switch yes, err := isRemoved(d.cfg.FS, dir); {
			case err != nil:
				return fmt.Errorf("go on removing %s: %w", dir, err)
			case yes:
				removed = append(removed, dir)
			}
			continue
		}
		owner, listed := d.listed[name]
		if errors.Is(err, fs.ErrPermission) && !listed && !isCopyName(name) {
			continue // another program's, such as lost+found
		}
		if listed && log.Unreadable(err) {
			d.tell(Event{Kind: Unlabelled, ID: owner, Path: dir, Err: err})
			d.names[name], places[owner] = owner, dir
			d.keep(Found{Label: Label{ID: owner}, Damage: err, Suspect: true, Path: dir})
			continue
		}
		if err != nil {
			// If this directory were skipped, its copy would be rebuilt.
			return unlabelledError(dir, err)
		}
		if other, twice := places[l.ID]; twice {
			return fmt.Errorf("directories %s and %s both hold partition %v: move the older one elsewhere", other, dir, l.ID)
		}
		d.names[name], places[l.ID] = l.ID, dir
		copies = append(copies, Found{Label: l, Path: dir})
	}
	if err := d.goOnRemoving(removed); err != nil {
		return err
	}
	return d.openCopies(copies)
}

// unlabelledError says that it cannot be known which partition a directory holds.
func unlabelledError(dir string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("directory %s holds a copy of a partition that this process may not read; "+
			"make the broker's user the owner of the directory and all files in it: %w", dir, err)
	}
	return fmt.Errorf("read which partition directory %s holds: %w", dir, err)
}

// goOnRemoving removes what is left of directories after their removal has begun.
func (d *Dir) goOnRemoving(dirs []string) error {
	if len(dirs) == 0 {
		return nil
	}
	for i, err := range d.removeDirs(dirs, make([]error, len(dirs))) {
		if err != nil {
			return fmt.Errorf("go on removing %s: %w", dirs[i], err)
		}
	}
	return nil
}

// lookRepaired forgets the damage of a copy that has lost something since it was noted, if
// nothing else is wrong with it: an operator has repaired it.
func (d *Dir) lookRepaired(f *Found) error {
	report, err := log.Verify(d.cfg.FS, f.Path)
	if err != nil || len(report.Damage) > 0 {
		return err
	}
	d.tell(Event{Kind: Repaired, ID: f.ID, Path: f.Path, Log: f.Log})
	f.Damage = nil
	return d.ForgetDamage(f.Path)
}

// findMissing takes the copies that are listed and were not found for damaged.
func (d *Dir) findMissing() {
	for _, name := range slices.Sorted(maps.Keys(d.listed)) {
		id := d.listed[name]
		if _, there := d.found[id]; there {
			continue
		}
		f := Found{Label: Label{ID: id}, Suspect: true, Missing: true, Path: filepath.Join(d.cfg.Path, name)}
		f.Damage = fmt.Errorf("directory %s is gone: %w", f.Path, fs.ErrNotExist)
		d.tell(Event{Kind: Missing, ID: id, Path: f.Path, Err: f.Damage})
		d.names[name] = id
		d.keep(f)
	}
}

// CloseLogs closes the logs that no replica uses.
func (d *Dir) CloseLogs() error {
	ids := d.IDs()
	return errors.Join(d.each(make([]error, len(ids)), func(i int) error {
		if f, _ := d.Found(ids[i]); f.Log != nil {
			return f.Log.Close()
		}
		return nil
	})...)
}

// MarkClean leaves the mark of a clean stop; all logs are closed. Epoch is the broker epoch of this
// process. If it never got one, and there was no mark before, there is none now.
func (d *Dir) MarkClean(epoch partition.BrokerEpoch) error {
	if epoch = cmp.Or(epoch, d.clean); epoch == 0 {
		return nil
	}
	return writeCleanMark(d.cfg.FS, d.cfg.Path, epoch)
}

// Unlock lets another process open the directory. Nothing is written any more.
func (d *Dir) Unlock() error { return d.unlock() }

// FS returns the file system that holds the directory.
func (d *Dir) FS() log.FS { return d.cfg.FS }
