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

// A directory that is proven to be an old copy gets the file
//
//	old-copy     version 1: the proof, as text. Open refuses a directory that has the file.
//
// Without it the proof would soon be gone: a new leader of the quorum does not know what a voter
// had acknowledged, and each start brings the count of lives closer to the registered one.
const (
	oldFile  = "old-copy"
	oldMagic = 0x534F4C44 // "SOLD"
)

const oldRemedy = "move the directory aside and keep it, start this broker with an empty one, then call Client.AddVoter if it was a voter; " +
	"but if the directory holds the only replica of a partition, or the only complete one, " +
	"delete its file " + oldFile + ", restart the controller's broker, and start this broker again"

// MarkOld makes every later [Open] fail. proof matches [replica.ErrOldDirectory]. The result is the
// error with which the broker stops. MarkOld may be called at any time.
func (d *Dir) MarkOld(proof error) error {
	var err error
	d.marking.Do(func() {
		err = log.WriteFile(d.cfg.FS, filepath.Join(d.cfg.Path, oldFile), oldMagic, fileVersion, []byte(proof.Error()))
	})
	return errors.Join(fmt.Errorf("%s: %w; %s", d.cfg.Path, proof, oldRemedy), err)
}

// refuseOld returns an error if the directory is marked as an old copy.
func refuseOld(fsys log.FS, dir string) error {
	name := filepath.Join(dir, oldFile)
	proof, err := log.ReadFile(fsys, name, oldMagic, fileVersion)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil && !errors.Is(err, log.ErrCorrupt):
		return err
	}
	err = fmt.Errorf("%w (%s says %q); %s", replica.ErrOldDirectory, name, proof, oldRemedy)
	return errors.Join(err, log.SyncDir(fsys, dir)) // the process that wrote the mark may have died before its sync
}

// lostCount replaces a count of lives that is gone. It is above any that was counted up from 1.
const lostCount = 1_000_000_000

// replaceLostCount keeps a directory that has lost only the file "lives" from looking like an old copy.
func (d *Dir) replaceLostCount() error {
	if d.id == d.cfg.Fresh {
		return nil
	}
	lives, err := readLives(d.cfg.FS, d.cfg.Path)
	if err != nil || lives > 0 {
		return err
	}
	return writeLives(d.cfg.FS, d.cfg.Path, lostCount)
}

// StaleRegistration handles a registration that the controller refused with StaleBroker. registered
// is this broker's entry in the local metadata. soleVoter says that the metadata comes from this
// very directory. The result is the error with which the broker stops, or nil while the metadata
// does not show the reason yet. It may overlap all other methods.
func (d *Dir) StaleRegistration(registered partition.Broker, soleVoter bool) error {
	life := registered.Incarnation.Life()
	if registered.Directory != d.id || life < d.life {
		return nil
	}
	fsys, dir := d.cfg.FS, d.cfg.Path
	stored, err := readLives(fsys, dir)
	switch {
	case err != nil:
		return err
	case stored > d.life: // the file system has no working locks
		return fmt.Errorf("another process has opened %s since this one: %w", dir, log.ErrLocked)
	case d.life == lostCount+1 || soleVoter:
		// A copy of the whole directory has a count, and one that agrees with its own metadata.
		err = fmt.Errorf("%s was missing or out of date, and is rewritten; start the broker again", filepath.Join(dir, livesFile))
	default:
		err = d.MarkOld(fmt.Errorf("%w: it knows of %d earlier starts, and the cluster of %d", replica.ErrOldDirectory, d.life-1, life))
		if !errors.Is(refuseOld(fsys, dir), replica.ErrOldDirectory) {
			return err // without the mark, the count is the only proof
		}
	}
	// From here on only the mark keeps the broker out, so an operator can overrule it. The margin
	// covers registrations that the local metadata does not show yet.
	return errors.Join(err, writeLives(fsys, dir, life+1000))
}
