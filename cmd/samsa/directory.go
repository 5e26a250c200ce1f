package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/replica/datadir"
)

// findLogDirs returns the directories at or below dir that contain segments.
func findLogDirs(dir string) ([]string, error) {
	var found []string
	err := make(brokerDirCache).walk(dir, func(path string, d fs.DirEntry) error {
		if !d.IsDir() && filepath.Ext(path) == ".log" && (len(found) == 0 || found[len(found)-1] != filepath.Dir(path)) {
			found = append(found, filepath.Dir(path))
		}
		return nil
	})
	if err == nil && len(found) == 0 {
		err = noLogError(dir)
	}
	return found, err
}

func noLogError(dir string) error {
	return fmt.Errorf("%s holds no log; name the directory of a broker, or of a partition in it", dir)
}

func notPartitionError(dir string, below []string) error {
	return fmt.Errorf("%s is not the directory of a partition; name one in it, such as %s", dir, below[len(below)-1]) // internal logs usually sort first
}

// checkPartitionDir returns an error unless dir is the directory of a single partition.
func checkPartitionDir(dir string) error {
	found, err := findLogDirs(dir)
	if err == nil && found[0] != filepath.Clean(dir) {
		err = notPartitionError(dir, found)
	}
	return err
}

// lockBrokerDir prevents the broker that owns dir from starting. The lock file is in the broker's
// data directory, which may be an ancestor of dir.
func lockBrokerDir(dir string) (unlock func() error, err error) {
	at, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	for range 3 { // the deepest log is data/__cluster/quorum-log
		_, lockErr := os.Stat(filepath.Join(at, "lock"))
		_, startedErr := os.Stat(datadir.StartCountPath(at)) // the lock file of a running broker may have been deleted
		if lockErr == nil || startedErr == nil {
			return log.LockDir(log.OS(), at)
		}
		at = filepath.Dir(at)
	}
	return func() error { return nil }, nil // no broker uses this directory
}

// verifyResult is the JSON output of "verify" for one log.
type verifyResult struct {
	Dir string
	log.Report
}

// partitionDirs returns the directories at or below root that hold a log or should hold one, in
// order. It includes those that a broker lists but that no longer exist.
func partitionDirs(root string, brokers brokerDirCache) ([]string, error) {
	root = filepath.Clean(root)
	if label, err := brokers.checkIdentityFile(root); label.damage != nil || err != nil {
		return []string{root}, err
	}
	var dirs []string
	err := brokers.walk(root, func(path string, d fs.DirEntry) error {
		switch {
		case d.IsDir():
			broker, err := brokers.open(path)
			if broker == nil {
				return err
			}
			for _, name := range broker.Replicas() {
				dirs = append(dirs, filepath.Join(path, name))
			}
		case filepath.Ext(path) == ".log" || d.Name() == partitionIdentityFile || d.Name() == flushedOffsetFile:
			dirs = append(dirs, filepath.Dir(path))
		}
		return nil
	})
	if err == nil && len(dirs) == 0 {
		err = noLogError(root)
	}
	slices.SortFunc(dirs, func(a, b string) int { // the order of filepath.WalkDir
		return slices.Compare(strings.Split(a, string(filepath.Separator)), strings.Split(b, string(filepath.Separator)))
	})
	return slices.Compact(dirs), err
}

// A partitionDiagnosis is the state of one partition directory.
type partitionDiagnosis struct {
	log.Report   // includes any damage to the identity file
	identityFile identityFileCheck
	logDamaged   bool
	hasSegments  bool
}

func diagnosePartitionDir(fsys log.FS, dir string, brokers brokerDirCache) (d partitionDiagnosis, err error) {
	if d.identityFile, err = brokers.checkIdentityFile(dir); err != nil {
		return d, err
	}
	if d.identityFile.dirBeingDeleted { // any of its files may be gone
		return d, nil
	}
	names, err := log.OS().ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d, err
	}
	d.hasSegments = slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == ".log" })
	if err == nil {
		if d.Report, err = log.Verify(fsys, dir); err != nil {
			return d, err
		}
	}
	d.hasSegments = d.hasSegments || d.Batches > 0 // batches may be in the *.swap file of a compaction
	d.logDamaged = len(d.Damage) > 0
	if d.identityFile.damage != nil {
		d.Damage = append(d.Damage, d.identityFile.damage)
	}
	return d, nil
}

// repairPrompt describes the repair for the operator who must confirm it.
func (d partitionDiagnosis) repairPrompt() string {
	switch {
	case !d.hasSegments && d.End > 0:
		return fmt.Sprintf("give up all records below offset %d, and continue there with an empty log. "+
			"Do it only if no other replica has them, because the others may then delete them too", d.End)
	case !d.hasSegments:
		return "give up all records, and start an empty log at offset 0. Offsets may be used again. Do it only if no other replica has the records"
	case d.logDamaged:
		return fmt.Sprintf("give up all records from offset %d on. Do it only if no other replica has them", d.End)
	}
	return fmt.Sprintf("rewrite the file %q, and keep all records", partitionIdentityFile)
}

// restoreAdvice is the alternative to a repair that drops records.
const restoreAdvice = "If a single broker has a current backup of all topics, move its directory DIR aside, and run samsa backup restore ARCHIVE -dir DIR -adopt"

// repairAdvice returns the sentences that precede the prompt of a repair that may drop records.
func (d partitionDiagnosis) repairAdvice() string {
	if d.hasSegments && !d.logDamaged {
		return ""
	}
	return "a restore keeps the records that a repair drops. " + restoreAdvice + ". " +
		"After a repair, run samsa skip before the application starts if offsets are kept in a database, or a group has read nothing since a reset. The repair will "
}

func verifyLogs(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		unlock, err := lockBrokerDir(c.args[0])
		if err != nil {
			return err
		}
		defer unlock() //nolint:errcheck // the process is about to exit
		brokers := make(brokerDirCache)
		dirs, err := partitionDirs(c.args[0], brokers)
		if err != nil {
			return err
		}
		var bad []string
		torn := false
		fsys := journal.FS{FS: log.OS(), Cache: journal.NewCache(), OnPreview: func(r journal.Result) { torn = torn || r.Torn && r.Damage == nil }}
		for i, dir := range dirs {
			c.ShowProgress("logs verified: %d of %d", i, len(dirs))
			d, err := diagnosePartitionDir(fsys, dir, brokers)
			if err != nil {
				return fmt.Errorf("verify %s: %w", dir, err)
			}
			if !d.hasSegments && len(d.Damage) == 0 && len(dirs) > 1 {
				continue // The partition has had no records yet, or is being deleted.
			}
			if d.identityFile.dirBeingDeleted {
				c.Warn("%s is not checked, because the broker has begun to delete it; its next start removes the rest", dir)
			}
			if err := c.PrintJSONOrTable(verifyResult{dir, d.Report}, func(row func(...any)) { row(formatReport(dir, d.Report)) }); err != nil {
				return err
			}
			if len(d.Damage) > 0 {
				bad = append(bad, dir)
			}
		}
		if torn {
			c.Warn("the broker's journal ends in an incomplete write. That is normal after a power failure, and loses no acknowledged record; " +
				"if the file was cut short in another way, records of the last second may be missing")
		}
		problems, err := findMetadataDamage(c.args[0], brokers)
		if err != nil {
			return err
		}
		if len(bad) > 0 {
			problems = slices.Insert(problems, 0, fmt.Sprintf("damaged: %s\nIf another replica has the records, start the broker: it rebuilds the copy. %s. Otherwise use samsa repair",
				strings.Join(bad, ", "), restoreAdvice))
		}
		if len(problems) > 0 {
			return cli.ProblemFoundError(strings.Join(problems, "\n"))
		}
		return nil
	}
}

// formatReport returns a one-line, human-readable summary of a report.
func formatReport(dir string, r log.Report) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: offsets %d to %d, %d batches, %d bytes", dir, r.Start, r.End, r.Batches, r.Bytes)
	for _, bad := range r.Damage {
		fmt.Fprintf(&text, "; damaged: %v", bad)
	}
	for _, hint := range r.Hints {
		fmt.Fprintf(&text, "; will be made again: %v", hint)
	}
	return text.String()
}

// metadataLogError explains what to do instead of repairing a voter's metadata log. An empty
// directory is a remedy only if the other voters have a quorum from which to copy the metadata.
func metadataLogError(dir string) error {
	return fmt.Errorf("%s is the metadata of a voter, and cannot be repaired\n"+
		"if it is damaged, move the broker's directory aside and keep it, since it may hold the only replica of a partition\n"+
		"only if a majority of the other voters is running and samsa status shows a controller, "+
		"start this broker with an empty directory, and if its vote does not return by itself, run samsa voter add\n"+
		"if a majority of the voters is lost, run samsa recover on the directory of another voter\n"+
		"the only voter of a cluster must not start with an empty directory, because it would lose all topics and offsets; "+
		"restore its whole directory from a backup, and read any newer records from the old directory with samsa dump", dir)
}

func repairPartition(f *flagSet) func(*invocation) error {
	force := f.Bool("force", false, "repair a partition whose segments are missing; other replicas, if it has any, may then delete their records")
	return func(c *invocation) error {
		dir := filepath.Clean(c.args[0])
		if filepath.Base(filepath.Dir(dir)) == "__cluster" {
			return metadataLogError(dir)
		}
		unlock, err := lockBrokerDir(dir)
		if err != nil {
			return err
		}
		defer unlock() //nolint:errcheck // the process is about to exit
		brokers := make(brokerDirCache)
		dirs, err := partitionDirs(dir, brokers)
		if err != nil {
			return err
		}
		if dirs[0] != dir {
			return notPartitionError(dir, dirs)
		}
		d, err := diagnosePartitionDir(log.OS(), dir, brokers)
		if err != nil {
			return err
		}
		if len(d.Damage) == 0 {
			c.PrintInfo("%s is not damaged", dir)
			return nil
		}
		c.PrintInfo("%s", formatReport(dir, d.Report))
		if d.identityFile.damage != nil && d.identityFile.repair == nil {
			return fmt.Errorf("%s cannot be repaired, because neither its file %q nor the broker's list of replicas identifies the partition; "+
				"move the directory elsewhere, and read its records with samsa dump", dir, partitionIdentityFile)
		}
		// The empty log would rejoin the ISR as complete, and as leader advance the log start of all replicas.
		if !d.hasSegments && d.End > 0 && !*force {
			return fmt.Errorf("%s has no segments, and a repair could delete the records below offset %d from its other replicas; "+
				"if it has any, start the broker, which rebuilds this one; if it is the only replica, add -force", dir, d.End)
		}
		if err := c.confirm("%s%s. Go on", d.repairAdvice(), d.repairPrompt()); err != nil {
			return err
		}
		done := log.Repairs{End: d.End}
		if d.logDamaged {
			if done, err = log.Repair(log.OS(), dir, log.Config{}); err != nil {
				return err
			}
		}
		if d.identityFile.damage != nil {
			if err := d.identityFile.repair(); err != nil {
				return err
			}
		}
		if !d.hasSegments && done.End == 0 {
			c.Warn("no file records where %s ended, so its offsets start again at 0; reset the groups that read it with samsa group reset", dir)
		}
		return c.PrintJSONOrTable(done, func(row func(...any)) {
			text := fmt.Sprintf("%s ends at offset %d now", dir, done.End)
			if len(done.Aside) > 0 {
				text += ". The rest is kept in " + strings.Join(done.Aside, ", ")
			}
			row(text)
		})
	}
}

// A partition's directory without segments is recognized by one of these files.
const (
	partitionIdentityFile = "partition"
	flushedOffsetFile     = "flushed"
)

// brokerDirCache caches the data directories of stopped brokers by absolute path. The entry is nil
// if the path is not a broker's directory.
type brokerDirCache map[string]*datadir.StoppedBrokerDir

func (all brokerDirCache) open(dir string) (*datadir.StoppedBrokerDir, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	broker, cached := all[dir]
	if !cached {
		if broker, err = datadir.ReadStoppedBrokerDir(log.OS(), dir); err == nil {
			all[dir] = broker
		}
	}
	return broker, err
}

// An identityFileCheck is the result of checking the file in a partition directory that identifies
// the partition. It is zero for a directory that is not inside a broker's directory.
type identityFileCheck struct {
	damage          *log.CorruptError
	repair          func() error // nil if the broker's replica list does not identify the partition
	dirBeingDeleted bool         // the broker had begun to delete the directory
}

func (all brokerDirCache) checkIdentityFile(dir string) (identityFileCheck, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return identityFileCheck{}, err
	}
	broker, err := all.open(filepath.Dir(dir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // The log itself may still be readable.
		err = nil
	}
	if broker == nil {
		return identityFileCheck{}, err
	}
	name := filepath.Base(dir)
	damage, repairable, err := broker.CheckPartitionLabelFile(name)
	check := identityFileCheck{damage: damage, dirBeingDeleted: broker.IsBeingRemoved(name)}
	if repairable {
		check.repair = func() error { return broker.RepairPartitionLabelFile(name) }
	}
	return check, err
}
