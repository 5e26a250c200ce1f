package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/repair"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// repairTimeout ends an attempt whose request was lost. It allows for several reads of a large log.
const repairTimeout = 6 * time.Hour

// A replicaRepair is one attempt to repair a sole replica from the archive. See package repair.
type replicaRepair struct {
	repository
	router    *cluster.Router
	id        partition.ID
	topic     string
	point     *archive.Point
	checkedIn log.Epoch // the leader epoch in which rule B7 has held for point, or log.NoEpoch
	patched   bool      // run has replaced records
}

func (r *replicaRepair) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	found, err := r.router.Backups().Repair(ctx, repair.Request{ID: r.id}, nil)
	if err != nil || len(found.Damage) == 0 {
		return err
	}
	part, err := r.findCoveringPartition(ctx, &found)
	if err != nil {
		return err
	}
	branch, err := r.readBranch(ctx, part)
	if err != nil {
		return err
	}
	for _, d := range found.Damage {
		patch, err := r.readPatch(ctx, part, archive.Range{First: max(d.First, found.Start), Next: d.Next}, found.CompactedBelow)
		if err != nil {
			return err
		}
		if _, err := r.router.Backups().Repair(ctx, repair.Request{ID: r.id, Damage: d, History: branch}, patch); err != nil {
			return err
		}
		r.patched = true
	}
	if found, err = r.router.Backups().Repair(ctx, repair.Request{ID: r.id}, nil); err == nil && len(found.Damage) > 0 {
		return errors.New("the log has new damage")
	}
	return err
}

func (r *replicaRepair) readBranch(ctx context.Context, part *archive.Partition) (h repair.History, err error) {
	h = repair.History{CheckedIn: r.checkedIn, LastOffset: part.Tail.Next - 1, LastEpoch: part.Tail.Epoch}
	err = r.visitBatches(ctx, part, archive.Range{First: h.LastOffset, Next: part.Tail.Next}, func(b log.Batch) error {
		h.LastHash = repair.HashRecord(b, h.LastOffset)
		return nil
	})
	return h, err
}

// findCoveringPartition returns archived records that cover all damage. If the writer has run into the
// damage while it copied the log anew, only the last complete point has them.
func (r *replicaRepair) findCoveringPartition(ctx context.Context, found *repair.Response) (*archive.Partition, error) {
	part := &archive.Partition{}
	if t := r.point.TopicsByID()[r.id.Topic]; t != nil && int(r.id.Partition) < len(t.Partitions) {
		part = &t.Partitions[r.id.Partition]
	}
	uncovered := found.CheckCoverage(part.Start, part.End)
	if uncovered == nil || !r.point.Partial || r.point.LastComplete == 0 {
		return part, uncovered
	}
	h, err := r.header(ctx, r.point.LastComplete)
	if err != nil || h.Cluster != r.point.Cluster {
		return nil, errors.Join(uncovered, err)
	}
	if r.point, err = r.load(ctx, h); err != nil {
		return nil, err
	}
	r.checkedIn = log.NoEpoch
	return r.findCoveringPartition(ctx, found)
}

// readPatch returns the archived batches of a range, without the records that the log's compaction has
// removed. Those would outlive their tombstones.
func (r *replicaRepair) readPatch(ctx context.Context, part *archive.Partition, rg archive.Range, compactedBelow log.Offset) (patch []byte, err error) {
	latest, err := r.latestOffsets(ctx, part, rg, compactedBelow)
	if err != nil {
		return nil, err
	}
	err = r.visitBatches(ctx, part, rg, func(b log.Batch) (err error) {
		if b.First() < compactedBelow {
			b, err = b.Filter(func(offset log.Offset, key []byte) bool { return key == nil || offset >= latest[string(key)] })
		}
		if patch = append(patch, b...); len(patch) > repair.MaxPatchBytes {
			return fmt.Errorf("the damaged offsets [%d, %d) have more than %d MiB of records", rg.First, rg.Next, repair.MaxPatchBytes>>20)
		}
		return err
	})
	return patch, err
}

// latestOffsets returns the last offset below end of each key that occurs in rg.
func (r *replicaRepair) latestOffsets(ctx context.Context, part *archive.Partition, rg archive.Range, end log.Offset) (map[string]log.Offset, error) {
	latest := make(map[string]log.Offset)
	return latest, r.visitBatches(ctx, part, archive.Range{First: rg.First, Next: end}, func(b log.Batch) error {
		for rec, err := range b.Records() {
			if err != nil {
				return err
			}
			if _, known := latest[string(rec.Key)]; rec.Key != nil && rec.Offset < end && (known || rec.Offset < rg.Next) {
				latest[string(rec.Key)] = rec.Offset
			}
		}
		return nil
	})
}

// visitBatches visits the archived batches that overlap rg.
func (r repository) visitBatches(ctx context.Context, part *archive.Partition, rg archive.Range, visit func(log.Batch) error) error {
	for _, e := range part.ExtentsFrom(rg.First) {
		if max(e.First, rg.First) >= rg.Next {
			break
		}
		data := make([]byte, e.Size)
		err := r.readExtent(ctx, e, data)
		for err == nil && len(data) > 0 {
			var b log.Batch
			if b, data, err = log.SplitBatch(data); err == nil && b.Next() > rg.First && b.First() < rg.Next {
				err = visit(b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
