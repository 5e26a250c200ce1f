package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// These files identify the directory and its broker:
//
//	broker       version 1: broker ID int32, directory ID 16 bytes. Written once, when
//	             the directory is created.
//	lives        version 1, uint64: the start count, which is how many processes have opened
//	             the directory. Incremented before a process registers, so that its
//	             registration can be told from a delayed one of its predecessor.
//	clean        version 1, broker epoch int64. Written at the end of a clean shutdown, and
//	             durably removed before any log is written.
const (
	brokerIdentityFile  = "broker"
	brokerIdentityMagic = 0x53424B52 // "SBKR"
	startCountFile      = "lives"
	startCountMagic     = 0x534C4956 // "SLIV"
	cleanShutdownFile   = "clean"
	cleanShutdownMagic  = 0x53434C4E // "SCLN"
	fileVersion         = 1
)

// readSmallFile reads a file written by log.WriteFile, and decodes it with fields. It returns false
// if the file does not exist.
func readSmallFile(fsys log.FS, name string, magic uint32, fields func(r *wire.Reader)) (bool, error) {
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

func writeSmallFile(fsys log.FS, f log.SmallFile) error {
	return log.WriteFile(fsys, f.Name, f.Magic, f.Version, f.Payload)
}

// loadOrCreateIdentity returns the ID of the directory, which must exist and must not belong to
// another broker. A directory without a broker file is assigned to self, with the ID fresh.
func loadOrCreateIdentity(fsys log.FS, dir string, self partition.BrokerID, fresh partition.UUID) (partition.UUID, error) {
	owner, directory, found, err := readIdentity(fsys, dir)
	switch {
	case err != nil:
		return partition.UUID{}, err
	case !found:
		return fresh, writeSmallFile(fsys, encodeIdentity(dir, self, fresh))
	case owner != self:
		return partition.UUID{}, fmt.Errorf("directory %s is broker %d's, not broker %d's; give each broker its own, or start this one with ID %d", dir, owner, self, owner)
	}
	return directory, nil
}

func readIdentity(fsys log.FS, dir string) (owner partition.BrokerID, directory partition.UUID, found bool, err error) {
	found, err = readSmallFile(fsys, filepath.Join(dir, brokerIdentityFile), brokerIdentityMagic, func(r *wire.Reader) {
		owner, directory = partition.BrokerID(r.Int32()), r.ID()
	})
	if errors.Is(err, log.ErrCorrupt) {
		err = fmt.Errorf("%w; the file never changes, so take it from any copy of this directory; without one, move the directory aside and keep it, "+
			"and start with an empty one if the other voters have a controller without this broker, or else restore a backup", err)
	}
	return owner, directory, found, err
}

// VerifyIdentity reads the identity and the start count of a stopped broker's directory, and fails as [Open]
// does if one is damaged. The IDs are zero if the directory has none.
func VerifyIdentity(fsys log.FS, dir string) (owner partition.BrokerID, directory partition.UUID, err error) {
	owner, directory, _, err = readIdentity(fsys, dir)
	_, countErr := readStartCount(fsys, dir)
	return owner, directory, errors.Join(err, countErr)
}

func encodeIdentity(dir string, self partition.BrokerID, directory partition.UUID) log.SmallFile {
	w := wire.NewWriter(nil)
	w.Int32(int32(self))
	w.ID(directory)
	return log.SmallFile{Name: filepath.Join(dir, brokerIdentityFile), Magic: brokerIdentityMagic, Version: fileVersion, Payload: w.Bytes()}
}

// StartCountPath returns the path of the file that each [Open] of dir replaces. After that, only
// [Dir.HandleStaleRegistration] replaces it.
func StartCountPath(dir string) string { return filepath.Join(dir, startCountFile) }

// incrementStartCount durably increments the start count, and returns the new value.
func incrementStartCount(fsys log.FS, dir string) (uint64, error) {
	count, err := readStartCount(fsys, dir)
	if err != nil {
		return 0, err
	}
	return count + 1, writeStartCount(fsys, dir, count+1)
}

func readStartCount(fsys log.FS, dir string) (count uint64, err error) {
	_, err = readSmallFile(fsys, filepath.Join(dir, startCountFile), startCountMagic, func(r *wire.Reader) { count = uint64(r.Int64()) })
	if errors.Is(err, log.ErrCorrupt) {
		err = fmt.Errorf("%w; delete the file, which only counts starts, and start the broker again", err)
	}
	return count, err
}

func writeStartCount(fsys log.FS, dir string, count uint64) error {
	return writeSmallFile(fsys, encodeStartCount(dir, count))
}

func encodeStartCount(dir string, count uint64) log.SmallFile {
	w := wire.NewWriter(nil)
	w.Int64(int64(count))
	return log.SmallFile{Name: StartCountPath(dir), Magic: startCountMagic, Version: fileVersion, Payload: w.Bytes()}
}

// consumeCleanShutdownMarker returns the broker epoch of the previous clean shutdown, or 0, and
// durably removes the marker.
func consumeCleanShutdownMarker(fsys log.FS, dir string) (partition.BrokerEpoch, error) {
	name := filepath.Join(dir, cleanShutdownFile)
	var epoch partition.BrokerEpoch
	found, err := readSmallFile(fsys, name, cleanShutdownMagic, func(r *wire.Reader) { epoch = partition.BrokerEpoch(r.Int64()) })
	switch {
	case errors.Is(err, log.ErrCorrupt), errors.Is(err, wire.ErrMalformed):
		epoch = 0 // assuming an unclean shutdown is safe
	case err != nil, !found:
		return 0, err
	}
	if err := fsys.Remove(name); err != nil {
		return 0, err
	}
	return epoch, log.SyncDir(fsys, dir)
}

func writeCleanShutdownMarker(fsys log.FS, dir string, epoch partition.BrokerEpoch) error {
	w := wire.NewWriter(nil)
	w.Int64(int64(epoch))
	return log.WriteFile(fsys, filepath.Join(dir, cleanShutdownFile), cleanShutdownMagic, fileVersion, w.Bytes())
}
