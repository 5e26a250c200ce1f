package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
	"github.com/samsalog/samsa/service/handle/window"
)

const (
	loadBytes       = extentBytes + fetchBytes // per request, unless one extent is larger
	loadParallelism = 4

	// liveLoadBytes is the size of a request beside live topics, whose records wait behind it on the same links.
	liveLoadBytes = 512 << 10
)

func (s *site) restore(ctx context.Context, cfg RestoreConfig) (Report, error) {
	p, err := s.plan(ctx, cfg)
	if err == nil {
		err = p.run(ctx)
	}
	if err != nil {
		return Report{}, s.withUsablePoint(ctx, err, cfg.Progress)
	}
	report := p.report()
	p.warnAboutPartialPoints()
	s.router.Logger.Info("backup restored", "archive", s.store.String(), "point", report.Point.Number, "time", report.Point.Time, "topics", len(report.Topics))
	return report, nil
}

func (p *plan) run(ctx context.Context) error {
	begun, err := p.checkTopics(ctx)
	if err != nil {
		return err
	}
	if p.cfg.Adopt && !p.ownsArchive() {
		if err := p.probe(ctx); err != nil {
			return fmt.Errorf("RestoreConfig.Adopt needs to write to the archive; allow that, or use a copy of the archive: %w", err)
		}
	}
	if !begun || p.cfg.Partial {
		if err := p.checkRecords(ctx); err != nil {
			return err
		}
	}
	if err := p.restoreACLs(ctx, begun); err != nil {
		return err
	}
	if !p.adopted() {
		if err := p.fill(ctx); err != nil && !p.finishedElsewhere(ctx) {
			return err
		}
	}
	return p.router.Backups().FinishRestore(ctx, p.mark)
}

func (p *plan) checkRecords(ctx context.Context) (err error) {
	_, total := archive.Size(p.point.Extents())
	p.bad, err = p.checkExtents(ctx, slices.Collect(p.point.Extents()), newMeter(p.cfg.Progress, Checking, total))
	if err == nil && len(p.bad) > 0 && !p.cfg.Partial {
		return p.bad[sortedByPosition(slices.Collect(maps.Keys(p.bad)))[0]]
	}
	return err
}

// adopted reports whether an earlier call has done all but the release of the topics. No other point has
// a topic that is being restored.
func (p *plan) adopted() bool {
	return p.ownsArchive() && p.head.point != nil && len(p.topics) > 0 && p.head.point.TopicsByID()[p.topics[0].id] != nil
}

// finishedElsewhere reports whether a concurrent call has released the topics.
func (p *plan) finishedElsewhere(ctx context.Context) bool {
	if ctx.Err() != nil || len(p.topics) == 0 || syncMetadata(ctx, p.router) != nil {
		return false
	}
	for _, t := range p.topics {
		present, exists := p.router.View.Topic(t.request.Config.Name)
		if !exists || present.ID != t.id && present.ID != t.request.Topic {
			return false
		}
		t.id = present.ID
	}
	return p.router.RestoreMark(p.topics[0].id) == ""
}

func (p *plan) fill(ctx context.Context) (err error) {
	for _, t := range p.topicsByAge() {
		id, err := p.router.Backups().RestoreTopic(ctx, t.request)
		if err != nil {
			return err
		}
		t.id = id
	}
	_, total := archive.Size(p.point.Extents())
	m := newMeter(p.cfg.Progress, Loading, total)
	g, loadCtx := errgroup.WithContext(ctx)
	g.SetLimit(loadParallelism)
	for _, t := range p.topics {
		for i := range t.Partitions {
			g.Go(func() error { return p.loadPartition(loadCtx, t, i, m) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	commits := p.commits()
	if err := p.translateCreationOffsets(ctx, commits); err != nil {
		return err
	}
	if err := p.commit(ctx, commits); err != nil || !p.cfg.Adopt {
		return err
	}
	return p.adopt(ctx, commits)
}

// loadPartition continues a log from wherever it ends.
func (p *plan) loadPartition(ctx context.Context, t *topicPlan, i int, m *meter) error {
	part := &t.Partitions[i]
	req := partition.LoadRequest{ID: partition.ID{Topic: t.id, Partition: partition.PartitionID(i)}, Mark: p.mark}
	end, err := p.router.Backups().Load(ctx, req, nil)
	_, present := archive.Size(slices.Values(part.Extents[:len(part.Extents)-len(part.ExtentsFrom(end))]))
	err = cmp.Or(err, m.add(present))
	for err == nil { // repeats only if the log loses records
		if end, err = p.loadExtents(ctx, t, req, end, part.ExtentsFrom(end), m); errors.Is(err, errLogShrank) {
			err = nil
		} else if err == nil {
			last := req
			last.Follows, last.End, last.Start = end, t.ends[i], part.Start
			if end, err = p.router.Backups().Load(ctx, last, nil); end >= last.End {
				break
			}
		}
	}
	return err
}

var errLogShrank = errors.New("the log has lost loaded records")

// loadExtents appends extents to a log that ends at end, and returns its new end. It reads each request
// while the previous one is in flight.
func (p *plan) loadExtents(ctx context.Context, t *topicPlan, req partition.LoadRequest, end log.Offset, extents []archive.Extent, m *meter) (log.Offset, error) {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(1)
	for len(extents) > 0 && ctx.Err() == nil {
		n, size := 1, int(extents[0].Size)
		for ; n < len(extents) && size+int(extents[n].Size) <= loadBytes; n++ {
			size += int(extents[n].Size)
		}
		batches, err := p.readBatches(ctx, t, extents[:n], size)
		extents = extents[n:]
		g.Go(func() error {
			if err != nil || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
			end, err = p.loadBatches(ctx, req, end, batches)
			return cmp.Or(err, m.add(int64(size)))
		})
	}
	if len(extents) > 0 {
		g.Go(ctx.Err)
	}
	err := g.Wait()
	return end, err
}

// loadBatches appends batches to a log that ends at end, and returns its new end.
func (p *plan) loadBatches(ctx context.Context, req partition.LoadRequest, end log.Offset, batches []byte) (log.Offset, error) {
	for {
		n := len(batches)
		if p.isBesideLiveTopics() {
			n = wholeBatchesWithin(batches, liveLoadBytes)
		}
		req.Follows = end
		var err error
		end, err = p.router.Backups().Load(ctx, req, batches[:n])
		if err == nil && end < req.Follows {
			err = errLogShrank
		}
		batches = batches[n:]
		if err != nil || len(batches) == 0 {
			return end, err
		}
	}
}

// isBesideLiveTopics reports whether the restore adds some topics to a cluster that presumably serves others.
func (p *plan) isBesideLiveTopics() bool { return len(p.cfg.Topics) > 0 || len(p.cfg.Rename) > 0 }

// wholeBatchesWithin returns the size of the leading batches that fit the limit, but at least of the first.
func wholeBatchesWithin(batches []byte, limit int) (size int) {
	for size < len(batches) {
		b, _, err := log.SplitBatch(batches[size:])
		if err != nil {
			return len(batches) // the leader reports it
		}
		if size > 0 && size+len(b) > limit {
			break
		}
		size += len(b)
	}
	return size
}

func (p *plan) readBatches(ctx context.Context, t *topicPlan, extents []archive.Extent, size int) ([]byte, error) {
	buf := make([]byte, 0, size)
	for _, e := range extents {
		if p.bad[e] != nil {
			continue
		}
		if err := p.readExtent(ctx, e, buf[len(buf):len(buf)+int(e.Size)]); err != nil {
			return nil, err
		}
		buf = buf[:len(buf)+int(e.Size)]
	}
	if t.needsRetargeting() {
		return retargetWaitLog(buf, t.source.ID, t.source.id)
	}
	return buf, nil
}

// needsRetargeting reports whether t is a wait topic whose entries name an ID that has changed.
func (t *topicPlan) needsRetargeting() bool { return t.source != nil && t.source.id != t.source.ID }

// retargetWaitLog rewrites the batches of a wait log for a new ID of its source. All records keep their
// offsets, because entries refer to each other by them.
func retargetWaitLog(batches []byte, from, to partition.UUID) (out []byte, err error) {
	var builder log.Builder
	var first log.Offset
	flush := func() {
		if b := builder.Compress(log.Snappy); b != nil {
			b.Place(first, 0)
			out = append(out, b...)
		}
		builder.Reset(nil)
	}
	for len(batches) > 0 {
		var b log.Batch
		if b, batches, err = log.SplitBatch(batches); err != nil {
			return nil, err
		}
		for rec, err := range b.Records() {
			if err != nil {
				return nil, err
			}
			if rec.Offset != first+log.Offset(builder.Count()) {
				flush()
			}
			if builder.Count() == 0 {
				first = rec.Offset
			}
			builder.Append(rec.Timestamp, rec.Key, window.RetargetEntry(rec.Key, rec.Value, from, to), rec.Headers)
		}
		flush()
	}
	return out, nil
}

// commits returns the groups' positions in the restored topics, sorted.
func (p *plan) commits() []archive.Commit {
	byID, waitTopics := make(map[partition.UUID]*topicPlan), make(map[*topicPlan][]*topicPlan)
	for _, t := range p.topics {
		byID[t.ID], waitTopics[t.source] = t, append(waitTopics[t.source], t)
	}
	var commits []archive.Commit
	for _, c := range p.point.Commits {
		t := byID[c.ID.Topic]
		if part := t.Partitions[c.ID.Partition]; c.Offset == archive.FromStart && len(part.Extents) > 0 {
			c.Offset = part.Start
		} else if c.Offset == archive.FromStart {
			c.Offset = t.ends[c.ID.Partition]
		}
		for _, w := range waitTopics[t] {
			if w.id != w.ID {
				c.Metadata = window.RetargetCommit(samsa.Position{Offset: c.Offset, Metadata: c.Metadata}, w.ID, w.id)
			}
		}
		c.ID.Topic, c.Offset = t.id, min(c.Offset, t.ends[c.ID.Partition]) // a commit past the end would skip new records
		commits = append(commits, c)
	}
	slices.SortFunc(commits, archive.Commit.Compare)
	return commits
}

func (p *plan) commit(ctx context.Context, commits []archive.Commit) error {
	byGroup, created := make(map[string][]offsets.PartitionCommit), groupCreationOffsets(commits)
	for _, c := range commits {
		byGroup[c.Group] = append(byGroup[c.Group], offsets.PartitionCommit{ID: c.ID, Offset: c.Offset, Epoch: c.Epoch, Metadata: c.Metadata})
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(metadataParallelism)
	for group, positions := range byGroup {
		g.Go(func() error { return p.router.Backups().RestoreGroup(ctx, group, p.mark, created[group], positions) })
	}
	return g.Wait()
}

// adopt creates a point that describes the restored topics and belongs to this cluster. It comes before
// their release, so that a second loss of the cluster finds the gap in the archive.
func (p *plan) adopt(ctx context.Context, commits []archive.Commit) error {
	point := &archive.Point{Commits: commits, ACLs: p.clusterACLs}
	point.Cluster, point.Brokers, point.Adoption = p.clusterIDs[0], countBrokers(p.image), true
	for _, t := range p.topics {
		created, exists := p.router.View.TopicByID(t.id)
		if !exists {
			return fmt.Errorf("topic %q: %w", t.request.Config.Name, partition.TopicDeleted)
		}
		adopted := *t.Topic
		adopted.Created = t.created
		adopted.ID, adopted.Config, adopted.Partitions = t.id, created.Config, slices.Clone(t.Partitions)
		for i := range adopted.Partitions {
			part := &adopted.Partitions[i]
			part.End, part.Highest, part.Removed, part.Tail.Epoch = t.ends[i], t.ends[i], 0, 0
			if t.needsRetargeting() || slices.ContainsFunc(part.Extents, func(e archive.Extent) bool { return p.bad[e] != nil }) {
				part.Reset(part.Start)
				point.Partial = true
			}
		}
		point.Topics = append(point.Topics, adopted)
	}
	slices.SortFunc(point.Topics, func(a, b archive.Topic) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	w := newWriter(p.router, p.store, Config{Keep: defaultKeep, Logger: p.router.Logger})
	for {
		if err := w.followArchive(ctx); err != nil {
			return err
		}
		switch h := w.head.header; {
		case slices.Contains(p.clusterIDs, h.Cluster):
			return nil
		case h.LastAdoption() != p.head.header.LastAdoption() && h.Cluster != p.head.header.Cluster:
			return fmt.Errorf("another cluster has restored it meanwhile: %w", foreignError(w.head, p.clusterIDs))
		}
		if p.beforeAdoption != nil {
			if err := p.beforeAdoption(ctx); err != nil {
				return err
			}
		}
		point.Time = time.Now()
		if err := w.append(ctx, point, true); !errors.Is(err, errOvertaken) {
			return err
		}
	}
}

func (p *plan) report() Report {
	r := Report{Point: pointOf(p.point.Header), ACLs: p.restoredACLs}
	for _, t := range p.topics {
		restored := RestoredTopic{Name: t.request.Config.Name, ArchivedName: t.Config.Name, ID: t.id.String(), ArchivedID: t.ID.String()}
		for i, part := range t.Partitions {
			tp := samsa.TopicPartition{Topic: restored.Name, Partition: samsa.PartitionID(i)}
			if p.salvage != nil {
				for _, lost := range p.salvage.Lost(partitionID(t.Topic, i), part) {
					r.Lost = append(r.Lost, LostRange{tp, lost.First, lost.Next})
				}
			}
			for _, e := range part.Extents {
				if p.bad[e] != nil {
					r.Lost = append(r.Lost, LostRange{tp, max(e.First, part.Start), e.Next})
				} else {
					restored.Records, restored.Bytes = restored.Records+int64(e.Records), restored.Bytes+int64(e.Size)
				}
			}
			if p.point.Partial && part.End < part.Highest {
				r.Lost = append(r.Lost, LostRange{tp, part.End, part.Highest})
			}
		}
		r.Topics = append(r.Topics, restored)
	}
	r.Lost = append(r.Lost, p.omitted...)
	for _, c := range p.point.Commits {
		r.Groups = append(r.Groups, c.Group)
	}
	r.Groups = slices.Compact(r.Groups)
	return r
}
