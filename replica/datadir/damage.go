package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport/wire"
)

// What is known of a copy's damage stands in its directory, in the file
//
//	damage       version 1: discarded uint8, and what is wrong in words. Written when
//	             damage is found while the log is open, because a restart does not read
//	             all of it. Discarded is 1 while the copy is being discarded.
const (
	damageFile  = "damage"
	damageMagic = 0x53444D47 // "SDMG"
	maxReason   = 1 << 12
)

// NoteDamage writes why the copy in dir must be rebuilt.
func (d *Dir) NoteDamage(dir string, why error) error { return writeDamage(d.cfg.FS, dir, why, false) }

// ForgetDamage removes that note, because the copy is sound.
func (d *Dir) ForgetDamage(dir string) error {
	return withMarker(d.cfg.FS, dir, func() error { return removeDamage(d.cfg.FS, dir) })
}

func writeDamage(fsys log.FS, dir string, why error, discarded bool) error {
	w := wire.NewWriter(nil)
	w.Bool(discarded)
	text := why.Error()
	w.String(text[:min(len(text), maxReason)])
	return log.WriteFile(fsys, filepath.Join(dir, damageFile), damageMagic, fileVersion, w.Bytes())
}

// readDamage returns a nil reason if no damage is known. A file that cannot be read is
// damage itself.
func readDamage(fsys log.FS, dir string) (why error, discarded bool, err error) {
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
	why = errors.New(r.String(maxReason))
	return why, discarded, r.Done()
}

func removeDamage(fsys log.FS, dir string) error {
	err := fsys.Remove(filepath.Join(dir, damageFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return log.SyncDir(fsys, dir)
}
