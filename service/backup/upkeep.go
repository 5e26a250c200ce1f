package backup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// findings lists the work that a round of upkeep leaves to the next points.
type findings struct {
	damage       *ArchiveError // one example
	chainDamaged bool
	damaged      map[archive.ObjectID]bool
	// wasteful objects had unneeded bytes already in the oldest kept point, or belong to an outdated
	// partition. Rewriting them removes deleted records from the archive within twice Config.Keep.
	wasteful map[archive.ObjectID]bool
	// outdated partitions have values that compaction has since removed.
	outdated map[partition.ID]bool

	pruningDelayed bool // expired points were kept, because the clock may have jumped
	needsFullPoint bool // see [archive.TrustedTime]
}

// forgetHandled removes the work that a saved draft has done. Objects need no such care, because the
// points that follow a rewrite no longer name them.
func (f *findings) forgetHandled(d *draft) {
	f.chainDamaged, f.needsFullPoint = false, false
	maps.DeleteFunc(f.outdated, func(id partition.ID, _ bool) bool { return d.fresh[id] })
}

// An upkeep is one round of pruning and checking. It shares no state with a writer, so it can run beside one.
type upkeep struct {
	repository
	router   *cluster.Router
	logger   *slog.Logger
	writerID uint64

	keep         time.Duration
	explicitKeep bool
	keepChoice   archive.KeepChoice // the last one that was logged

	since, now time.Time // the time that the round covers; see [archive.Due]
	clock      clockWatch
	findings

	oldest  archive.Header // the point before which the round prunes
	deleted deletions
	err     error // the result of run
}

// deletions counts the objects that a round has deleted.
type deletions struct {
	points    int
	dataBytes int64
}

// run does all that it can, and returns the first error.
func (u *upkeep) run(ctx context.Context) error {
	numbers, err := u.pointNumbers(ctx, 0)
	if err != nil {
		return err
	}
	hd, err := u.loadHead(ctx, numbers)
	if err != nil || hd.point == nil {
		return err
	}
	if own, err := clusterIDs(ctx, u.router); err != nil || !slices.Contains(own, hd.header.Cluster) {
		return err
	}
	sizes, err := u.objectSizes(ctx)
	if err != nil {
		return err
	}
	u.damage, u.chainDamaged, u.wasteful = hd.damage, hd.damage != nil, make(map[archive.ObjectID]bool)
	return cmp.Or(u.prune(ctx, numbers, hd.header, sizes), u.findDamage(ctx, hd.point, sizes), u.findOutdated(ctx, hd.point))
}

// due reports whether this round does the slow check with the given key. Each is due once per keep, and at
// least weekly.
func (u *upkeep) due(key uint64) bool {
	return archive.Due(key, u.since, u.now, min(u.keep, defaultKeep))
}

// prune deletes the expired points, and the objects that only they name.
func (u *upkeep) prune(ctx context.Context, numbers []uint64, newest archive.Header, sizes map[archive.ObjectID]int64) error {
	fulls, err := u.fullPoints(ctx, numbers)
	if err != nil {
		return err
	}
	if err := u.chooseKeep(ctx, fulls); err != nil {
		return err
	}
	oldest, ok := u.oldestKept(fulls)
	if !ok {
		return nil
	}
	u.oldest = oldest
	base, err := u.load(ctx, oldest)
	if err != nil {
		return err
	}
	u.wasteful = base.WastefulObjects(sizes)
	for _, n := range numbers[:slices.Index(numbers, oldest.Number)] {
		if err := u.delete(ctx, archive.PointName(n)); err != nil {
			return err
		}
		u.deleted.points++
	}
	// From here on, no restore can begin with a deleted point. One that has adopted such a point shows now.
	if later, err := u.pointNumbers(ctx, newest.Number); err != nil {
		return err
	} else if len(later) > 0 {
		if newest, err = u.header(ctx, later[len(later)-1]); err != nil {
			return err
		}
	}
	needed := make(map[archive.ObjectID]bool)
	for p, adoption := base, newest.LastAdoption(); ; adoption = p.PriorAdoption {
		for e := range p.Extents() {
			needed[e.Object] = true
		}
		if adoption <= oldest.Number {
			break
		}
		if p, err = u.load(ctx, archive.Header{Base: adoption, Number: adoption}); err != nil {
			return err
		}
	}
	// A slow writer may have created the oldest point again after it was pruned. Later points do not
	// descend from that one, so the next full point must agree.
	next := newest.Base
	if i := slices.IndexFunc(fulls, func(h archive.Header) bool { return h.Number > oldest.Number }); i >= 0 {
		next = fulls[i].Number
	}
	if next != oldest.Number {
		p, err := u.load(ctx, archive.Header{Base: next, Number: next})
		if err != nil {
			return err
		}
		for e := range p.Extents() {
			needed[e.Object] = true
		}
	}
	for id, size := range sizes {
		if id.Point <= oldest.Number && !needed[id] {
			if err := u.delete(ctx, id.Name()); err != nil {
				return err
			}
			u.deleted.dataBytes += size
		}
	}
	if oldest.Number == numbers[0] {
		return nil
	}
	return u.checkDeletion(ctx)
}

// fullPoints returns the headers of the intact full points in ascending order.
func (r repository) fullPoints(ctx context.Context, numbers []uint64) ([]archive.Header, error) {
	var fulls []archive.Header
	for h, err := range r.chains(ctx, numbers) {
		if _, listed := slices.BinarySearch(numbers, h.Base); err == nil && listed && !h.Full() {
			h, err = r.header(ctx, h.Base)
		}
		if err == nil && h.Full() {
			fulls = append(fulls, h)
		} else if err != nil && asDamage(err) == nil {
			return nil, err
		}
	}
	slices.Reverse(fulls)
	return fulls, nil
}

// findDamage checks that the objects of a point exist, and reads those that are due.
func (u *upkeep) findDamage(ctx context.Context, p *archive.Point, sizes map[archive.ObjectID]int64) error {
	extents := slices.Collect(p.Extents())
	bad := checkSizes(extents, sizes)
	due := slices.DeleteFunc(extents, func(e archive.Extent) bool { return !u.due(e.Object.Nonce) })
	altered, err := u.checkExtents(ctx, due, nil)
	maps.Copy(bad, altered)
	u.damaged = make(map[archive.ObjectID]bool)
	for e, damage := range bad {
		u.damaged[e.Object], u.damage = true, damage
	}
	return err
}

// findOutdated selects the compacted partitions whose archive is twice the size of their log. When a
// partition is due, it also selects it if compaction has removed any archived record.
func (u *upkeep) findOutdated(ctx context.Context, p *archive.Point) error {
	var compacted []*archive.Topic
	for i := range p.Topics {
		if _, exists := u.router.View.TopicByID(p.Topics[i].ID); exists && p.Topics[i].EverCompacted() {
			compacted = append(compacted, &p.Topics[i])
		}
	}
	ends, firstErr := readEnds(ctx, u.router, [][]*archive.Topic{compacted}, true)
	byID := p.TopicsByID()
	u.outdated = make(map[partition.ID]bool)
	for id, end := range ends {
		t := byID[id.Topic]
		part := t.Partitions[id.Partition]
		part.DropUnstable()
		extents := part.ExtentsFrom(end.start)
		if len(extents) > 0 && extents[0].First < end.start {
			extents = extents[1:]
		}
		records, bytes := archive.Size(slices.Values(extents))
		if end.size > 0 && bytes > 2*end.size {
			u.outdated[id] = true
		} else if records > 0 && u.due(archive.Checksum(fmt.Append(nil, id))) {
			n, err := countRecords(ctx, u.router, id, end, extents[0].First, extents[len(extents)-1].Next)
			if err != nil {
				firstErr = cmp.Or(firstErr, partitionError(t, int(id.Partition), err))
			} else if n < records {
				u.outdated[id] = true
			}
		}
	}
	// Other partitions would keep the old values alive in the objects that they share.
	for id := range u.outdated {
		for _, e := range byID[id.Topic].Partitions[id.Partition].Extents {
			u.wasteful[e.Object] = true
		}
	}
	return firstErr
}
