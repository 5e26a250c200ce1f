package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A directory that is proven to be an old copy, such as a restored backup, gets the file
//
//	old-copy     version 1: the proof, as text. Open rejects a directory that has the file.
//
// Without the file the proof would soon be lost: a new quorum leader does not know what a voter had
// acknowledged, and each start brings the start count closer to the registered one.
const (
	staleCopyMarkerFile  = "old-copy"
	staleCopyMarkerMagic = 0x534F4C44 // "SOLD"
)

const staleCopyRecoveryAdvice = "move the directory aside and keep it, and start this broker with an empty one " +
	"(with DisableSelfHealing, then call Client.AddVoter if it was a voter); " +
	"but if the directory holds the only replica of a partition, or the only complete one, " +
	"delete its file " + staleCopyMarkerFile + ", restart the controller's broker, and start this broker again"

// MarkAsOldCopy makes every later [Open] fail. proof must match [replica.ErrOldDirectory]. It returns the
// error with which the broker should stop. MarkAsOldCopy may be called concurrently with any method.
func (d *Dir) MarkAsOldCopy(proof error) error {
	var err error
	d.markStaleCopyOnce.Do(func() {
		err = log.WriteFile(d.cfg.FS, filepath.Join(d.cfg.Path, staleCopyMarkerFile), staleCopyMarkerMagic, fileVersion, []byte(proof.Error()))
	})
	return errors.Join(fmt.Errorf("%s: %w; %s", d.cfg.Path, proof, staleCopyRecoveryAdvice), err)
}

// checkStaleCopyMarker returns an error if the directory is marked as an old copy.
func checkStaleCopyMarker(fsys log.FS, dir string) error {
	name := filepath.Join(dir, staleCopyMarkerFile)
	proof, err := log.ReadFile(fsys, name, staleCopyMarkerMagic, fileVersion)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil && !errors.Is(err, log.ErrCorrupt):
		return err
	}
	err = fmt.Errorf("%w (%s says %q); %s", replica.ErrOldDirectory, name, proof, staleCopyRecoveryAdvice)
	return errors.Join(err, log.SyncDir(fsys, dir)) // the process that wrote the marker may have died before syncing it
}

// fallbackBrokerStartCount replaces a start count that was lost. It is higher than any real count.
const fallbackBrokerStartCount = 1_000_000_000

// replaceLostStartCount keeps a directory that has lost only the file "lives" from looking like an
// old copy.
func (d *Dir) replaceLostStartCount() error {
	if d.id == d.cfg.Fresh {
		return nil
	}
	count, err := readStartCount(d.cfg.FS, d.cfg.Path)
	if err != nil || count > 0 {
		return err
	}
	return writeStartCount(d.cfg.FS, d.cfg.Path, fallbackBrokerStartCount)
}

// IsSupersededBy reports whether registered has this directory, with the start count of this process
// or a higher one. It may be called concurrently with any method.
func (d *Dir) IsSupersededBy(registered partition.Broker) bool {
	return registered.Directory == d.id && registered.Incarnation.StartCount() >= d.brokerStartCount
}

// HandleStaleRegistration handles a registration that the controller rejected with StaleBroker.
// registered is this broker's entry in the local metadata, and soleVoter indicates that the
// metadata is stored in this same directory. It returns the error with which the broker should
// stop, or nil if the metadata does not yet show the cause. It may be called concurrently with any
// method.
func (d *Dir) HandleStaleRegistration(registered partition.Broker, soleVoter bool) error {
	if !d.IsSupersededBy(registered) {
		return nil
	}
	registeredCount := registered.Incarnation.StartCount()
	fsys, dir := d.cfg.FS, d.cfg.Path
	stored, err := readStartCount(fsys, dir)
	switch {
	case err != nil:
		return err
	case stored > d.brokerStartCount: // the file system's locks do not work
		return fmt.Errorf("another process has opened %s since this one: %w", dir, log.ErrLocked)
	case d.brokerStartCount == fallbackBrokerStartCount+1 || soleVoter:
		// A copy of the whole directory would have a start count that agrees with its own metadata,
		// so only the count file is wrong.
		err = fmt.Errorf("%s was missing or out of date, and is rewritten; start the broker again", filepath.Join(dir, startCountFile))
	default:
		err = d.MarkAsOldCopy(fmt.Errorf("%w: it knows of %d earlier starts, and the cluster of %d", replica.ErrOldDirectory, d.brokerStartCount-1, registeredCount))
		if !errors.Is(checkStaleCopyMarker(fsys, dir), replica.ErrOldDirectory) {
			return err // without the marker, the count is the only proof
		}
	}
	// From here on only the marker keeps the broker from starting, so an operator can override it.
	// The margin covers registrations that the local metadata does not show yet.
	return errors.Join(err, writeStartCount(fsys, dir, registeredCount+1000))
}
