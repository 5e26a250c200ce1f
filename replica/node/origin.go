package node

import (
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/transport/wire"
)

// A new cluster may create topics before it has its first metadata level, which waits for all voters.
// After a crash, their records look like those of release 0.2.0, which get a grace period. So a broker
// that starts without replicas writes the file "origin" with [log.WriteFile], to show that its
// directory has no such records:
//
//	origin   version 1: the start count at the time of writing, int64, and whether the cluster had
//	         reached [partition.LevelOfCleanupSettings], uint8
//
// Below that level a rollback to 0.2.0 is possible, so the file holds only for the next start. Earlier
// releases ignore it. A file that is missing or damaged only keeps records longer.
const (
	originFileName = "origin"
	originMagic    = 0x534F5247 // "SORG"
	originVersion  = 1
)

// A directoryOrigin says which releases may have written the records in the data directory.
type directoryOrigin struct {
	neverUpgraded bool // none of the records is from release 0.2.0 or earlier
	final         bool // the file says so, and holds for all later starts
}

// readDirectoryOrigin must be called before any replica of dir is in use.
func readDirectoryOrigin(cfg *Config, dir *datadir.Dir) directoryOrigin {
	payload, _ := log.ReadFile(cfg.FS, filepath.Join(cfg.Dir, originFileName), originMagic, originVersion)
	origin := decodeOrigin(payload, dir.Life())
	origin.neverUpgraded = origin.neverUpgraded || len(dir.IDs()) == 0
	return origin
}

// decodeOrigin returns what the file shows to the process with the given start count.
func decodeOrigin(payload []byte, startCount uint64) directoryOrigin {
	r := wire.NewReader(payload)
	writtenAt := uint64(r.Int64())
	final := r.Bool()
	if r.Done() != nil {
		return directoryOrigin{}
	}
	return directoryOrigin{neverUpgraded: final || writtenAt+1 == startCount, final: final}
}

// saveDirectoryOrigin renews the file for this start, and makes it final once the level allows that.
func (n *Node) saveDirectoryOrigin() {
	if !n.origin.neverUpgraded || n.origin.final || n.cfg.InMemory {
		return
	}
	n.writeOriginFile(false)
	if n.awaitMetadataLevel(partition.LevelOfCleanupSettings) {
		n.writeOriginFile(true)
	}
}

func (n *Node) writeOriginFile(final bool) {
	var w wire.Writer
	w.Int64(int64(n.dir.Life()))
	w.Bool(final)
	err := log.WriteFile(n.cfg.FS, filepath.Join(n.cfg.Dir, originFileName), originMagic, originVersion, w.Bytes())
	if err != nil {
		n.logger.Warn("origin of the directory not saved; a crash may delay retention", "broker", n.self, "error", err)
	}
}
