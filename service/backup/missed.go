package backup

import (
	"time"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// recordMissed notes records that the cluster has deleted before the archive had them.
func (d *draft) recordMissed(id partition.ID, r archive.Range) {
	if earlier, ok := d.missed[id]; ok {
		r.First = earlier.First
	}
	d.missed[id] = r
}

// warnAboutMissedRecords logs the missed records that a restore would lack: those that a group has not
// finished, and those of a partition without groups. It must follow the last cut, whose commits count.
func (d *draft) warnAboutMissedRecords() {
	if len(d.missed) == 0 || time.Since(d.warnedAboutMissed) < warningInterval {
		return
	}
	needed := d.firstNeededOffsets()
	for i := range d.point.Topics {
		t := &d.point.Topics[i]
		role := roleOf(d.point, t)
		if role == topics.Requeue || role == topics.Forward || role == topics.JobCommands || role.OfProcess() {
			continue // their readers delete finished records
		}
		for n := range t.Partitions {
			id := partitionID(t, n)
			if missed := d.missed[id]; max(needed[id], missed.First) < missed.Next {
				d.warnedAboutMissed = time.Now()
				d.cfg.Logger.Warn("records deleted before their backup",
					"archive", d.store.String(), "topic", t.Config.Name, "partition", n, "from", missed.First, "to", missed.Next)
				return
			}
		}
	}
}

// firstNeededOffsets returns the lowest offset that a group needs, for each partition that has a commit.
func (d *draft) firstNeededOffsets() map[partition.ID]log.Offset {
	byID := d.point.TopicsByID()
	needed := make(map[partition.ID]log.Offset)
	for _, c := range d.point.Commits {
		if deploy.IsRetired(c.Metadata) {
			continue
		}
		offset := d.point.FirstNeeded(c, byID[c.ID.Topic])
		if other, ok := needed[c.ID]; !ok || offset < other {
			needed[c.ID] = offset
		}
	}
	return needed
}
