package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// Known damage to a replica is recorded in its directory, in the file
//
//	damage       version 1: discarded uint8, and a description of the damage. Written when
//	             damage is found while the log is open, because a restart does not read
//	             the whole log. Discarded is 1 while the replica is being discarded.
const (
	damageFile           = "damage"
	damageMagic          = 0x53444D47 // "SDMG"
	maxDamageReasonBytes = 1 << 12
)

// NoteDamage durably records why the replica in dir must be rebuilt.
func (d *Dir) NoteDamage(dir string, reason error) error {
	return writeDamageFile(d.cfg.FS, dir, reason, false)
}

// ForgetDamage removes the damage file of a replica that has proved to be intact.
func (d *Dir) ForgetDamage(dir string) error {
	return withUnsyncedMarker(d.cfg.FS, dir, func() error { return removeDamageFile(d.cfg.FS, dir) })
}

func writeDamageFile(fsys log.FS, dir string, reason error, discarded bool) error {
	w := wire.NewWriter(nil)
	w.Bool(discarded)
	text := reason.Error()
	w.String(text[:min(len(text), maxDamageReasonBytes)])
	return log.WriteFile(fsys, filepath.Join(dir, damageFile), damageMagic, fileVersion, w.Bytes())
}

// readDamageFile returns a nil reason if no damage is recorded. An unreadable damage file itself
// counts as damage.
func readDamageFile(fsys log.FS, dir string) (reason error, discarded bool, err error) {
	b, err := log.ReadFile(fsys, filepath.Join(dir, damageFile), damageMagic, fileVersion)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, false, nil
	case log.Unreadable(err):
		return err, false, nil
	case err != nil:
		return nil, false, err
	}
	r := wire.NewReader(b)
	discarded = r.Bool()
	reason = errors.New(r.String(maxDamageReasonBytes))
	return reason, discarded, r.Done()
}

func removeDamageFile(fsys log.FS, dir string) error {
	err := fsys.Remove(filepath.Join(dir, damageFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return log.SyncDir(fsys, dir)
}
