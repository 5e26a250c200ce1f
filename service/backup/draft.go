package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// rewriteBytes limits the rewrites that a point of Run does without need, because they delay it.
const rewriteBytes = 64 << 20

// A draft is the next point while its records are being copied.
type draft struct {
	*writer
	point    *archive.Point
	uploader *uploader
	buffers  chan []byte
	meter    *meter
	savedAt  time.Time

	fresh            map[partition.ID]bool          // the partitions whose copy began in this draft
	checked          map[partition.ID]log.Epoch     // becomes writer.checkedEpochs
	missed           map[partition.ID]archive.Range // deleted before they were copied
	lastSaved        archive.Header                 // the archive's newest point when the draft began
	rewriteBudget    int64
	compactedPastCut bool
	diverged         bool                        // it has copied records of transactions, or has begun to copy a log anew
	overtakenUntil   map[partition.ID]log.Offset // a compacted log may lack keys until it is copied that far
	abort            error                       // why the draft cannot be saved
}

// makePoint copies what has changed, and stores a point unless nothing has. It returns the time as of
// which the archive is complete. If a partition is unavailable, it stores a partial point and fails.
func (w *writer) makePoint(ctx context.Context, rewriteBudget int64) (time.Time, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d := &draft{
		writer: w, point: cmp.Or(w.head.point, &archive.Point{}), buffers: make(chan []byte, storeParallelism+1),
		meter: newMeter(w.cfg.Progress, Copying, 0), savedAt: time.Now(), lastSaved: w.head.header, rewriteBudget: rewriteBudget,
		fresh: make(map[partition.ID]bool), checked: make(map[partition.ID]log.Epoch), overtakenUntil: make(map[partition.ID]log.Offset),
		missed: make(map[partition.ID]archive.Range),
	}
	d.uploader = newUploader(ctx, w.repository, w.head.number+1, d.buffers)
	defer func() { d.uploader.discard(ctx) }()
	defer d.warnAboutMissedRecords() // even a draft that fails may have saved its progress
	var incomplete error
	for attempt := 1; ; attempt++ {
		c, err := w.cutBetweenCommits(ctx, d.point.Commits)
		if err == nil {
			c.err = cmp.Or(c.err, d.addCreationOffsets(ctx, c))
			err = d.alignWith(c)
		}
		if err != nil {
			return time.Time{}, err
		}
		if attempt == 1 {
			d.savedAt = time.Now() // a slow cut is no progress to save
		}
		copyErr := d.copyUpTo(ctx, c)
		if err := cmp.Or(d.abort, ctx.Err()); err != nil {
			return time.Time{}, err
		}
		if incomplete = cmp.Or(copyErr, c.err); copyErr == nil || attempt == cutAttempts || errors.Is(copyErr, context.DeadlineExceeded) {
			break
		}
	}
	d.point.Blocked = incomplete != nil
	if err := d.save(ctx, incomplete != nil); err != nil {
		return time.Time{}, err
	}
	w.checkedEpochs = d.checked
	if incomplete == nil {
		w.upToDate = d.point.Time
	}
	return d.point.Time, incomplete
}

// alignWith gives the draft the time, topics and commits of a cut.
func (d *draft) alignWith(c *cut) error {
	archived, restoring := d.point.TopicsByID(), d.router.Backups().RestoreMarks()
	for id := range restoring {
		if t := archived[id]; t != nil {
			return fmt.Errorf("the restore of topic %q is unfinished; run it again", t.Config.Name)
		}
	}
	for i := range c.Topics {
		t, known := &c.Topics[i], 0
		if t.Config.MaxBatchBytes == 0 {
			return fmt.Errorf("topic %q: %w: its configuration is unknown; grant DescribeConfigs, or omit it from Config.Topics", t.Config.Name, partition.Denied)
		}
		if old := archived[t.ID]; old != nil {
			known = copy(t.Partitions, old.Partitions)
		}
		for j := range t.Partitions {
			id := partitionID(t, j)
			d.fresh[id] = d.fresh[id] || j >= known
			t.Partitions[j].Highest = max(t.Partitions[j].Highest, c.ends[id].high)
		}
	}
	d.point = c.Point
	d.warnAboutOpenTransactions(c)
	d.warnAboutUnmatchedEntries(c)
	return nil
}

// copyUpTo copies all available partitions. The error means that the cut should be taken again.
func (d *draft) copyUpTo(ctx context.Context, c *cut) (firstErr error) {
	d.compactedPastCut = false
	before := d.point.Clone()
	ends, silent := maps.Clone(c.ends), make(map[partition.BrokerID]bool)
	// apply runs a step on the partitions of a topic that have not failed.
	apply := func(t *archive.Topic, step func(*partitionCopy, context.Context) error) {
		for i := range t.Partitions {
			id := partitionID(t, i)
			if end, ok := ends[id]; ok && !silent[end.leader] && d.abort == nil && ctx.Err() == nil {
				if err := step(&partitionCopy{d, t, id, &t.Partitions[i], end}, ctx); err != nil {
					delete(ends, id)
					silent[end.leader], firstErr = errors.Is(err, context.DeadlineExceeded), cmp.Or(firstErr, partitionError(t, i, err))
				}
			}
		}
	}
	for i := range d.point.Topics {
		apply(&d.point.Topics[i], (*partitionCopy).detachUnstable)
		apply(&d.point.Topics[i], (*partitionCopy).checkBranch)
		apply(&d.point.Topics[i], (*partitionCopy).rewriteAll)
		d.uploader.closeObject() // rewritten records share an object only with records that expire alike
	}
	for i := range d.point.Topics {
		apply(&d.point.Topics[i], (*partitionCopy).copyNewRecords)
	}
	d.uploader.closeObject() // the next point replaces the following extents, which leaves no object partly used
	for i := range d.point.Topics {
		apply(&d.point.Topics[i], (*partitionCopy).copyUnstable)
	}
	maps.DeleteFunc(d.unstable, func(id partition.ID, _ *unstableRange) bool { return ends[id].high == ends[id].end })
	if d.compactedPastCut {
		firstErr = cmp.Or(firstErr, errors.New("compaction keeps overtaking the backup"))
	}
	if deletedPastCommit(before, d.point) {
		firstErr = cmp.Or(firstErr, errors.New("deletions keep overtaking the commits"))
	}
	return firstErr
}

// deletedPastCommit reports whether a copy has moved a log start past a commit of its cut (B6). The group
// may have finished those records since, as handlers have when they delete requeued dead letters. The point
// would then have neither the records nor their effects.
func deletedPastCommit(before, after *archive.Point) bool {
	old, current := before.TopicsByID(), after.TopicsByID()
	for _, c := range after.Commits {
		from, to := old[c.ID.Topic].Partitions[c.ID.Partition].Start, current[c.ID.Topic].Partitions[c.ID.Partition].Start
		if from >= to {
			continue
		}
		needed := after.FirstNeeded(c, current[c.ID.Topic])
		if needed == archive.FromStart || (from <= needed && needed < to) {
			return true
		}
	}
	for id, t := range current {
		if role := roleOf(after, t); (role.OfHandlers() && role != topics.Control || role == topics.JobCommands || role.OfProcess()) &&
			old[id].Partitions[0].Start < t.Partitions[0].Start && !slices.ContainsFunc(after.Commits, func(c archive.Commit) bool { return c.ID.Topic == id }) {
			return true // the first commit is behind the cut
		}
	}
	return false
}

// tombstonesMayHaveExpired is rule B5 for a leader that does not say which tombstones it has removed.
func (d *draft) tombstonesMayHaveExpired(cfg partition.TopicConfig) bool {
	retention := tombstoneRetention(cfg)
	return retention > 0 && (d.lastSaved.Partial || d.age(d.lastSaved).Abs() > retention/2)
}

func tombstoneRetention(cfg partition.TopicConfig) time.Duration {
	return cmp.Or(cfg.TombstoneRetention, 24*time.Hour)
}

// saveProgress stores a partial point once per interval during a long copy. That also shows other
// writers that this one is alive.
func (d *draft) saveProgress(ctx context.Context) error {
	switch {
	case d.uploader.ctx.Err() != nil:
		d.abort = cmp.Or(d.uploader.uploads.Wait(), ctx.Err())
	case len(d.uploader.started) > 0 && time.Since(d.savedAt) >= d.cfg.Interval:
		d.abort = d.save(ctx, true)
	}
	return d.abort
}

// onlyAppended reports whether the draft's own changes allow [archive.Header.Extends].
func (d *draft) onlyAppended() bool {
	byID := d.point.TopicsByID()
	for id, end := range d.overtakenUntil {
		if t := byID[id.Topic]; t != nil && t.Partitions[id.Partition].End < end {
			return false
		}
	}
	return !d.diverged
}

// save stores the draft as the next point, if that is of any use.
func (d *draft) save(ctx context.Context, partial bool) error {
	if err := d.uploader.finish(); err != nil {
		return err
	}
	last, now := d.head.header, d.wallTime(time.Now())
	full := d.head.point == nil || d.head.damage != nil || d.upkeep.chainDamaged || d.upkeep.needsFullPoint || last.Cluster != d.point.Cluster
	chainIsDue := last.ChainIsDue(now, d.cfg.Keep)
	// Pruning frees only what a full point has dropped, so even an idle cluster gets one for that.
	if full || last.Partial && !partial || last.Garbage && chainIsDue || !d.point.SameContent(d.head.point) {
		p := d.point.Clone()
		p.Time = d.wallTime(p.Time)
		p.Partial, p.Extends = partial, partial && !full && (!last.Partial || last.Extends) && d.onlyAppended()
		uploads := d.uploader.started
		d.uploader.started = nil // after an unknown outcome, the point may name them
		if err := d.append(ctx, p, full || chainIsDue); errors.Is(err, errOvertaken) {
			d.uploader.started = uploads
			return err
		} else if err != nil {
			return err
		}
	}
	d.upkeep.forgetHandled(d)
	d.uploader.discard(ctx)
	d.uploader, d.savedAt = newUploader(ctx, d.repository, d.head.number+1, d.buffers), time.Now()
	return nil
}
