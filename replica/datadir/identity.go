package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

// These files identify the directory and its broker:
//
//	broker       version 1: broker id int32, directory id 16 bytes. Written once, when
//	             the directory is made.
//	lives        version 1, uint64: how many processes have opened the directory. Counted
//	             before a process registers, so that its registration is known from a late
//	             one of its predecessor.
//	clean        version 1, broker epoch int64. Written at the end of a clean stop;
//	             removed, durably, before anything else is written.
const (
	brokerFile  = "broker"
	brokerMagic = 0x53424B52 // "SBKR"
	livesFile   = "lives"
	livesMagic  = 0x534C4956 // "SLIV"
	cleanFile   = "clean"
	cleanMagic  = 0x53434C4E // "SCLN"
	fileVersion = 1
)

// readSmall reads the fields of a small file. It is false if there is none.
func readSmall(fsys log.FS, name string, magic uint32, fields func(r *wire.Reader)) (bool, error) {
	b, err := log.ReadFile(fsys, name, magic, fileVersion)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		r := wire.NewReader(b)
		fields(r)
		err = r.Done()
	}
	if err != nil {
		return false, fmt.Errorf("read %s: %w", name, err)
	}
	return true, nil
}

// identify returns the id of the directory, which must exist. If the directory has no broker
// yet, it becomes self's, with the id fresh.
func identify(fsys log.FS, dir string, self partition.BrokerID, fresh partition.UUID) (partition.UUID, error) {
	name := filepath.Join(dir, brokerFile)
	owner, directory := self, fresh
	found, err := readSmall(fsys, name, brokerMagic, func(r *wire.Reader) {
		owner, directory = partition.BrokerID(r.Int32()), r.ID()
	})
	switch {
	case err != nil:
		return partition.UUID{}, err
	case owner != self:
		return partition.UUID{}, fmt.Errorf("directory %s is broker %d's, not broker %d's; give each broker its own", dir, owner, self)
	case !found:
		w := wire.NewWriter(nil)
		w.Int32(int32(self))
		w.ID(fresh)
		err = log.WriteFile(fsys, name, brokerMagic, fileVersion, w.Bytes())
	}
	return directory, err
}

// countLife counts one more process that opens the directory, durably, and returns the
// count.
func countLife(fsys log.FS, dir string) (uint64, error) {
	lives, err := readLives(fsys, dir)
	if err != nil {
		return 0, err
	}
	return lives + 1, writeLives(fsys, dir, lives+1)
}

func readLives(fsys log.FS, dir string) (lives uint64, err error) {
	_, err = readSmall(fsys, filepath.Join(dir, livesFile), livesMagic, func(r *wire.Reader) { lives = uint64(r.Int64()) })
	return lives, err
}

func writeLives(fsys log.FS, dir string, lives uint64) error {
	w := wire.NewWriter(nil)
	w.Int64(int64(lives))
	return log.WriteFile(fsys, filepath.Join(dir, livesFile), livesMagic, fileVersion, w.Bytes())
}

// takeCleanMark returns the broker epoch of the clean stop before, or 0, and
// removes the mark for good.
func takeCleanMark(fsys log.FS, dir string) (partition.BrokerEpoch, error) {
	name := filepath.Join(dir, cleanFile)
	var epoch partition.BrokerEpoch
	found, err := readSmall(fsys, name, cleanMagic, func(r *wire.Reader) { epoch = partition.BrokerEpoch(r.Int64()) })
	switch {
	case errors.Is(err, log.ErrCorrupt), errors.Is(err, wire.ErrMalformed):
		epoch = 0 // no mark is the safe reading
	case err != nil, !found:
		return 0, err
	}
	if err := fsys.Remove(name); err != nil {
		return 0, err
	}
	return epoch, log.SyncDir(fsys, dir)
}

func writeCleanMark(fsys log.FS, dir string, epoch partition.BrokerEpoch) error {
	w := wire.NewWriter(nil)
	w.Int64(int64(epoch))
	return log.WriteFile(fsys, filepath.Join(dir, cleanFile), cleanMagic, fileVersion, w.Bytes())
}
