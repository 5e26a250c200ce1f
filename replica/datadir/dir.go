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
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/bitflip"
)

// Config configures a [Dir]. All fields except Each, JournalBytes and Corrector are required.
type Config struct {
	FS    log.FS
	Path  string
	Self  partition.BrokerID
	Fresh partition.UUID // the ID to give the directory if it is new

	// Log returns the log configuration for a topic's partitions.
	Log func(partition.TopicConfig) log.Config
	// Tell is called synchronously with each event. It must not call the Dir's methods.
	Tell func(Event)
	// Each calls do with 0 to n-1, and returns when all calls have returned. It may make the calls
	// concurrently, so that the disk can sync the files of many replicas at once.
	//
	// If Each is nil, the calls are sequential.
	Each func(n int, do func(i int))

	// JournalBytes is the size at which the journal is due for a checkpoint. Zero means the default.
	JournalBytes int64

	// Corrector corrects the flipped bits that [Open] finds, or that an earlier process has reported.
	Corrector bitflip.Corrector
}

// A Kind is the type of an [Event].
type Kind uint8

// The kinds of changes that a data directory reports.
const (
	Opened          Kind = iota // a replica's log was opened, or is damaged if Err is set
	Unlabelled                  // a replica's label is unreadable
	Missing                     // a listed replica's directory is missing
	Repaired                    // an operator has repaired a damaged replica
	Discarding                  // a replica is about to be discarded
	Discarded                   // a discarded replica's segments have been quarantined
	Removing                    // a replica is about to be removed
	Removed                     // a replica has been removed
	CloseFailed                 // closing the log of a removed replica failed
	ListUnreadable              // the replica list is damaged; ID is not set
	LogTailBackedUp             // committed records about to be dropped were saved in the file Path
)

// An Event reports a change in the directory, for logging or observation.
type Event struct {
	Kind     Kind
	ID       partition.ID
	Path     string
	Log      *log.Log
	Recovery log.Recovery
	Err      error
}

// A Found is a replica that is on the disk, or should be, and is not in use.
type Found struct {
	Label
	Path    string
	Log     *log.Log // nil if the log cannot be opened
	Suspect bool     // the replica may have lost records that it acknowledged
	Damage  error    // why the replica must be rebuilt; nil if it is intact
	Missing bool     // the replica's directory is missing
}

// A Dir is the data directory of one broker. Its methods must not be called concurrently, except
// for [Dir.Found], [Dir.Has], [Dir.IDs] and those whose documentation allows it.
type Dir struct {
	cfg             Config
	unlock          func() error
	journal         *journal.Journal // nil if Open has failed early
	earlierJournals []earlierJournal
	removals        *removal.Queue // nil if the Dir removes files itself

	id                         partition.UUID
	brokerStartCount           uint64
	cleanShutdownEpoch         partition.BrokerEpoch // broker epoch of the previous clean shutdown; 0 if there was none
	possiblyIncompleteReplicas []partition.ID
	possiblyIncompleteLogs     []*log.Log // the logs of those possiblyIncompleteReplicas that could be opened

	partitionsByDirName  map[string]partition.ID // the partition in each subdirectory, by name
	persistedReplicaList replicaList             // the same mapping as stored in the replica list
	reservedDirNames     map[partition.ID]string // the subdirectories of the replicas that are being created
	changedDirNames      map[string]bool         // the names in which partitionsByDirName and persistedReplicaList may differ
	ownersByFoldedName   map[string]partition.ID // see takenDirNames
	replicaListComplete  bool                    // the replica list is known to be complete

	markStaleCopyOnce sync.Once   // writes the old-copy marker
	watermarksDirty   atomic.Bool // a watermark has changed since the last checkpoint

	mu             sync.Mutex // guards the fields below; held only briefly
	unusedReplicas map[partition.ID]Found
	replicasInUse  map[partition.ID]bool // replicas that are in use or being created

	watermarks map[partition.ID]*HighWatermarkCheckpoint
}

// Open locks and reads the directory, and opens every replica in it. A damaged or missing replica
// stays out of service without affecting the others.
func Open(cfg Config) (*Dir, error) {
	unlock, err := log.LockDir(cfg.FS, cfg.Path)
	if err != nil {
		return nil, err
	}
	d := &Dir{cfg: cfg, unlock: unlock, partitionsByDirName: make(map[string]partition.ID), unusedReplicas: make(map[partition.ID]Found), replicasInUse: make(map[partition.ID]bool)}
	d.removals = removal.QueueOf(cfg.FS)
	d.changedDirNames = make(map[string]bool)
	d.watermarks = make(map[partition.ID]*HighWatermarkCheckpoint)
	if err := d.load(); err != nil {
		return nil, errors.Join(err, d.CloseLogs(), unlock())
	}
	return d, nil
}

func (d *Dir) load() error {
	fsys, path := d.cfg.FS, d.cfg.Path
	err := d.cfg.Corrector.Retry(func() (err error) {
		d.id, err = loadOrCreateIdentity(fsys, path, d.cfg.Self, d.cfg.Fresh)
		return err
	}, path)
	if err != nil {
		return err
	}
	if err := checkStaleCopyMarker(fsys, path); err != nil {
		return err
	}
	if err := d.cfg.Corrector.Retry(d.replaceLostStartCount, path); err != nil {
		return err
	}
	if d.brokerStartCount, err = incrementStartCount(fsys, path); err != nil {
		return err
	}
	if d.cleanShutdownEpoch, err = consumeCleanShutdownMarker(fsys, path); err != nil {
		return err
	}
	if d.replicaListComplete, err = hasReplicaListCompleteMarker(fsys, path); err != nil {
		return err
	}
	listed, err := readReplicaList(fsys, path)
	d.persistedReplicaList = newReplicaList(listed)
	switch {
	case errors.Is(err, log.ErrCorrupt):
		d.replicaListComplete = false
		d.emitEvent(Event{Kind: ListUnreadable, Path: path, Err: err})
	case err != nil:
		return err
	}
	d.journal = d.newJournal()
	removed, err := d.scanAndOpenReplicas()
	if err != nil {
		return err
	}
	if err := d.markMissingReplicasDamaged(removed); err != nil {
		return err
	}
	if err := d.removeEarlierJournals(); err != nil {
		return err
	}
	d.findUnlistedChanges()
	for _, id := range d.IDs() {
		if f := d.unusedReplicas[id]; f.Suspect {
			d.possiblyIncompleteReplicas = append(d.possiblyIncompleteReplicas, id)
			if f.Log != nil {
				d.possiblyIncompleteLogs = append(d.possiblyIncompleteLogs, f.Log)
			}
		}
	}
	return d.readWatermarks()
}

func (d *Dir) emitEvent(e Event) { d.cfg.Tell(e) }

// ID returns the directory's permanent ID.
func (d *Dir) ID() partition.UUID { return d.id }

// Life returns how many processes have opened the directory, including this one.
func (d *Dir) Life() uint64 { return d.brokerStartCount }

// CleanEpoch returns the broker epoch of the previous clean shutdown, or 0 if there was none.
func (d *Dir) CleanEpoch() partition.BrokerEpoch { return d.cleanShutdownEpoch }

// Suspects returns the replicas that may have lost acknowledged records, sorted by ID.
func (d *Dir) Suspects() []partition.ID { return d.possiblyIncompleteReplicas }

// Reported records that the suspects have been reported to the controller.
func (d *Dir) Reported() error {
	for _, l := range d.possiblyIncompleteLogs {
		if err := l.Reported(); err != nil {
			return err
		}
	}
	d.possiblyIncompleteLogs = nil
	return nil
}

// Found returns the replica of a partition if it is not in use.
func (d *Dir) Found(id partition.ID) (Found, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, ok := d.unusedReplicas[id]
	return f, ok
}

// Has reports whether a replica of the partition exists or is being created.
func (d *Dir) Has(id partition.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, found := d.unusedReplicas[id]
	return found || d.replicasInUse[id]
}

// IDs returns the partitions of the replicas that are not in use, sorted by ID.
func (d *Dir) IDs() []partition.ID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedFunc(maps.Keys(d.unusedReplicas), partition.ID.Compare)
}

func (d *Dir) putUnusedReplica(f Found) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unusedReplicas[f.ID] = f
	delete(d.replicasInUse, f.ID)
}

// scanAndOpenReplicas opens every replica in the directory. It returns the sorted paths of the directories whose
// removal it has resumed.
func (d *Dir) scanAndOpenReplicas() (removed []string, err error) {
	names, err := d.cfg.FS.ReadDir(d.cfg.Path)
	if err != nil {
		return nil, err
	}
	labels := make([]Label, len(names))
	errs := d.runUnlessFailed(make([]error, len(names)), func(i int) error {
		dir := filepath.Join(d.cfg.Path, names[i])
		return d.cfg.Corrector.Retry(func() (err error) {
			labels[i], err = ReadLabel(d.cfg.FS, dir)
			return err
		}, dir)
	})
	var replicas []Found
	dirOf := make(map[partition.ID]string, len(names))
	for i, name := range names {
		dir, l, err := filepath.Join(d.cfg.Path, name), labels[i], errs[i]
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
			// This is not a replica's directory, or its removal has begun.
			switch marked, err := isMarkedRemoved(d.cfg.FS, dir); {
			case err != nil:
				return nil, fmt.Errorf("go on removing %s: %w", dir, err)
			case marked:
				removed = append(removed, dir)
			}
			continue
		}
		owner, listed := d.persistedReplicaList.owner(name)
		if isForeignDir(name, listed, err) {
			continue
		}
		if listed && log.Unreadable(err) {
			d.emitEvent(Event{Kind: Unlabelled, ID: owner, Path: dir, Err: err})
			d.partitionsByDirName[name], dirOf[owner] = owner, dir
			d.putUnusedReplica(Found{ID: owner, Damage: err, Suspect: true, Path: dir})
			continue
		}
		if err != nil {
			// If this directory were skipped, its replica would be rebuilt.
			return nil, unidentifiedPartitionDirError(dir, err)
		}
		if other, duplicate := dirOf[l.ID]; duplicate {
			return nil, fmt.Errorf("directories %s and %s both hold partition %v: move the older one elsewhere", other, dir, l.ID)
		}
		d.partitionsByDirName[name], dirOf[l.ID] = l.ID, dir
		replicas = append(replicas, Found{Label: l, Path: dir})
	}
	if err := d.resumeRemovals(removed); err != nil {
		return nil, err
	}
	journals := journal.NewCache()
	err = d.openReplicas(replicas, journals)
	for _, id := range journal.IDs(names) {
		d.earlierJournals = append(d.earlierJournals, earlierJournal{id, journals.Needed(d.cfg.Path, id)})
	}
	return removed, err
}

// unidentifiedPartitionDirError returns the error for a directory whose partition cannot be
// determined.
func unidentifiedPartitionDirError(dir string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("directory %s holds a copy of a partition that this process may not read; "+
			"make the broker's user the owner of the directory and all files in it: %w", dir, err)
	}
	return fmt.Errorf("read which partition directory %s holds: %w", dir, err)
}

// resumeRemovals removes or queues the directories that an earlier process has marked.
func (d *Dir) resumeRemovals(dirs []string) error {
	for i, err := range d.removeMarkedDirs(dirs, make([]error, len(dirs))) {
		if err != nil {
			return fmt.Errorf("go on removing %s: %w", dirs[i], err)
		}
	}
	return nil
}

// clearDamageIfRepaired is called for a damaged replica whose log has been corrected, or has lost records to
// an operator's repair, since the damage was recorded. If the log now verifies, the damage is cleared.
func (d *Dir) clearDamageIfRepaired(f *Found) error {
	report, err := log.Verify(d.cfg.FS, f.Path)
	if err != nil || len(report.Damage) > 0 {
		return err
	}
	d.emitEvent(Event{Kind: Repaired, ID: f.ID, Path: f.Path, Log: f.Log})
	f.Damage = nil
	return d.ForgetDamage(f.Path)
}

// markMissingReplicasDamaged marks the replicas that are listed but were not found as damaged. That excludes
// the removed directories, which are still listed if the process died just after it had marked them.
func (d *Dir) markMissingReplicasDamaged(removed []string) error {
	for _, r := range d.persistedReplicaList {
		name, id := r.name, r.id
		if _, ok := d.unusedReplicas[id]; ok {
			continue
		}
		f := Found{ID: id, Suspect: true, Missing: true, Path: filepath.Join(d.cfg.Path, name)}
		if _, wasRemoved := slices.BinarySearch(removed, f.Path); wasRemoved {
			continue
		}
		if names, err := d.cfg.FS.ReadDir(f.Path); err == nil && len(names) == 0 {
			if err := log.SyncDir(d.cfg.FS, f.Path); err != nil { // or a power failure could bring its marker back
				return err
			}
		}
		f.Damage = fmt.Errorf("directory %s is gone: %w", f.Path, fs.ErrNotExist)
		d.emitEvent(Event{Kind: Missing, ID: id, Path: f.Path, Err: f.Damage})
		d.partitionsByDirName[name] = id
		d.putUnusedReplica(f)
	}
	return nil
}

// CloseLogs closes the logs of the replicas that are not in use, and then the journal. The caller
// must have closed the other logs.
func (d *Dir) CloseLogs() error {
	ids := d.IDs()
	err := errors.Join(d.runUnlessFailed(make([]error, len(ids)), func(i int) error {
		if f, _ := d.Found(ids[i]); f.Log != nil {
			return f.Log.Close()
		}
		return nil
	})...)
	if d.journal != nil {
		err = errors.Join(err, d.journal.Close())
	}
	return err
}

// MarkClean writes the clean-shutdown marker. All logs must be closed. epoch is this process's
// broker epoch. If it is 0, because the process never registered, the previous marker is restored
// if there was one.
func (d *Dir) MarkClean(epoch partition.BrokerEpoch) error {
	if epoch = cmp.Or(epoch, d.cleanShutdownEpoch); epoch == 0 {
		return nil
	}
	if err := d.removeEarlierJournals(); err != nil {
		return err
	}
	return writeCleanShutdownMarker(d.cfg.FS, d.cfg.Path, epoch)
}

// Unlock lets another process open the directory. The Dir must not be written to afterwards.
func (d *Dir) Unlock() error { return d.unlock() }

// FS returns the file system that holds the directory.
func (d *Dir) FS() log.FS { return d.cfg.FS }

// SegmentBytes returns the segment size of a topic's logs in this directory.
func (d *Dir) SegmentBytes(topic partition.TopicConfig) int64 { return d.cfg.Log(topic).SegmentBytes }
