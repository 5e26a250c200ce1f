package recovery

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/quorum"
)

// QuorumDir is the subdirectory of a data directory that holds the quorum's files.
const QuorumDir = "__cluster"

// A directory is a locked data directory.
type directory struct {
	datadir.Inventory
	fsys   log.FS
	path   string
	files  *datadir.StoppedBrokerDir
	unlock func() error

	// stored and table describe the directory before any recovery that is being repeated.
	stored quorum.Stored
	table  *partition.Table

	// joined is the cluster into which an earlier run has moved the directory, or zero.
	joined quorum.Succession
}

// openDirectory locks and reads a data directory. The caller must call its unlock function.
func openDirectory(fsys log.FS, path string) (*directory, error) {
	if ok, err := datadir.IsBrokerDir(fsys, path); err != nil {
		return nil, err
	} else if !ok {
		return nil, fmt.Errorf("%s is not a broker's data directory: it has no file \"broker\"; give that of a surviving broker", path)
	}
	unlock, err := log.LockDir(fsys, path)
	if errors.Is(err, log.ErrLocked) {
		return nil, fmt.Errorf("stop the broker first, and give each directory once: %w", err)
	}
	if err != nil {
		return nil, err
	}
	d := &directory{fsys: fsys, path: path, unlock: unlock}
	if err := d.read(); err != nil {
		return nil, errors.Join(err, unlock())
	}
	return d, nil
}

func (d *directory) read() (err error) {
	if d.files, err = datadir.ReadStoppedBrokerDir(d.fsys, d.path); err != nil {
		return err
	}
	if d.Inventory, err = d.files.Inventory(); err != nil {
		return err
	}
	if err := d.readMetadata(d.path); err != nil {
		return err
	}
	origin := d.stored.Origin
	if len(origin.Predecessors) == 0 {
		return nil
	}
	_, err = d.fsys.ReadDir(d.backupPath(origin))
	rejoined := !d.stored.IsMember && err == nil
	founded := origin.Founder.Directory == d.Directory && d.table.RecoveredAt() == d.stored.LastIndex // a start would have added an entry
	if !rejoined && !founded {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s is already recovered, and its old metadata is gone; start the broker: %w", d.path, err)
	}
	d.joined = origin
	return d.readMetadata(d.backupPath(origin))
}

// readMetadata replays the quorum's files under root.
func (d *directory) readMetadata(root string) (err error) {
	d.table = partition.NewTable()
	restore := func(state []byte) (err error) {
		d.table, err = partition.DecodeSnapshot(state)
		return err
	}
	apply := func(index log.Offset, data []byte) error {
		records, err := partition.DecodeRecords(data)
		if err == nil {
			d.table.Apply(index, records)
		}
		return err
	}
	d.stored, err = quorum.ReadStored(d.fsys, filepath.Join(root, QuorumDir), d.member(), restore, apply)
	if corrupt, ok := errors.AsType[*quorum.CorruptError](err); ok { // its own advice assumes a live quorum
		cause := log.ErrCorrupt
		if corrupt.Err != nil {
			cause = fmt.Errorf("%w: %w", cause, corrupt.Err)
		}
		return fmt.Errorf("the metadata in %s is damaged (%s); recover from another voter's directory, or from a backup: %w", root, corrupt.Reason, cause)
	}
	if err != nil {
		return fmt.Errorf("read the metadata in %s: %w", root, err)
	}
	return nil
}

func (d *directory) member() quorum.Member {
	return quorum.Member{ID: d.Broker, Directory: d.Directory}
}

// hasMetadata reports whether the directory can found a cluster.
func (d *directory) hasMetadata() bool { return d.table.Offset() > 0 }

// backupPath returns the directory that holds the quorum's files from before the move to s.
func (d *directory) backupPath(s quorum.Succession) string {
	return filepath.Join(d.path, fmt.Sprintf("%s.before-recovery-%d", QuorumDir, len(s.Predecessors)))
}

// backUpMetadata copies the quorum's files before the move to s, unless an earlier run has.
func (d *directory) backUpMetadata(s quorum.Succession) error {
	source := d.path
	if len(d.joined.Predecessors) > 0 {
		source = d.backupPath(d.joined)
	}
	if source == d.backupPath(s) {
		return nil
	}
	return quorum.CopyStored(d.fsys, filepath.Join(source, QuorumDir), d.fsys, filepath.Join(d.backupPath(s), QuorumDir))
}

// describe returns the directory's entry in a plan. table is the recovered metadata, or nil.
func (d *directory) describe(table *partition.Table) Directory {
	out := Directory{Dir: d.path, Broker: d.Broker, HasMetadata: d.hasMetadata(), Replicas: len(d.Replicas)}
	if out.HasMetadata {
		out.MetadataTerm, out.MetadataOffset = d.stored.LastTerm, d.stored.LastIndex
	}
	for id, r := range d.Replicas {
		out.NewestRecord = times.Later(out.NewestRecord, r.LastTime)
		if table == nil || r.End == 0 {
			continue
		}
		if _, known := table.Partition(id); !known {
			out.Orphans = append(out.Orphans, r.Path)
		}
	}
	slices.Sort(out.Orphans)
	return out
}
