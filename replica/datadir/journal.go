package datadir

import (
	"encoding/binary"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/partition"
)

// Journal returns the journal that the logs of Synced topics share. They use it once the caller has
// enabled it, and the caller must then maintain it. Journal is safe for concurrent use.
func (d *Dir) Journal() *journal.Journal { return d.journal }

// newJournal returns this process's journal. Its ID begins with the start count, so that IDs sort by
// age. The rest is random, because a restored copy of the directory repeats start counts.
func (d *Dir) newJournal() *journal.Journal {
	space := d.cfg.Log(partition.TopicConfig{}).Space
	return journal.New(journal.Config{
		FS: d.cfg.FS, Dir: d.cfg.Path, ID: d.brokerStartCount<<32 | uint64(binary.BigEndian.Uint32(d.cfg.Fresh[:])),
		GenerationBytes: d.cfg.JournalBytes, CanGrow: func() bool { return space.Shortage() == 0 }, Each: d.cfg.Each,
	})
}

// openLog opens a replica's log, which replays any journal of an earlier process. Only Synced topics
// use the new journal, because the others flush too rarely to gain from it.
func (d *Dir) openLog(path string, topic partition.TopicConfig, earlier *journal.Cache) (*log.Log, log.Recovery, error) {
	fsys := journal.FS{FS: d.cfg.FS, Cache: earlier}
	if topic.Durability == partition.Synced {
		fsys.Journal = d.journal
	}
	return log.Open(fsys, path, d.cfg.Log(topic))
}

// maxUnclaimedJournals is how many journals are kept for replicas that are too damaged to name theirs.
// It bounds the disk space of a broker that keeps crashing while it has such a replica.
const maxUnclaimedJournals = 2

// removeEarlierJournals removes the journals of earlier processes. While a replica's log cannot be
// opened, it keeps those that may hold its newest records: the oldest ones, and all that a log has
// asked for during Open.
func (d *Dir) removeEarlierJournals() error {
	if len(d.earlierJournals) == 0 {
		return nil
	}
	anyUnopened := slices.ContainsFunc(d.IDs(), func(id partition.ID) bool { f, _ := d.Found(id); return f.Log == nil })
	var kept []earlierJournal
	for i, j := range d.earlierJournals {
		if anyUnopened && (j.needed || i < maxUnclaimedJournals) {
			kept = append(kept, j)
		} else if err := journal.Remove(d.cfg.FS, d.cfg.Path, j.id); err != nil {
			return err
		}
	}
	d.earlierJournals = kept
	return nil
}

// An earlierJournal is the journal of an earlier process that is still on the disk.
type earlierJournal struct {
	id     uint64
	needed bool // a log has asked for it during Open
}
