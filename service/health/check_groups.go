package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/internal/pause"
	"github.com/samsalog/samsa/service/internal/rename"
)

// These limits keep a check cheap however far the groups are behind.
const (
	ageSamplesPerGroup    = 2 // of the partitions that make progress, and again of those that do not
	maxDeadLettersCounted = 1000
	maxDeadLetterBytes    = 4 << 20

	// maxTransactionMarkerLag is the largest lag on Apache Kafka that is checked for offsets without
	// records, as in samsa.Group.Info.
	maxTransactionMarkerLag = 8
)

func (c *collector) collectGroups(ctx context.Context) {
	names, err := c.listGroups(ctx)
	if err != nil {
		c.GroupsError = err.Error()
		return
	}
	groups, backlogs := make([]Group, len(names)), make([][]backlog, len(names))
	reports, errs := make([]diagnostics.Report, len(names)), make([]error, len(names))
	// All groups are described before any record is read, because reading may use up the time.
	forEachConcurrently(len(names), func(i int) { groups[i], backlogs[i], reports[i], errs[i] = c.describeGroup(ctx, names[i]) })
	forEachConcurrently(len(names), func(i int) {
		if g := &groups[i]; errs[i] == nil {
			errs[i] = cmp.Or(c.sampleAges(ctx, g, backlogs[i]), c.countDeadLetters(ctx, g), c.sumLags(g, backlogs[i]))
		}
	})
	c.resolveOutputs(groups)
	c.backlogs, c.deniedGroups = make(map[string][]backlog), make(map[string]bool)
	c.diagnostics = pause.Reports(c.client)
	for i, g := range groups {
		if errors.Is(errs[i], samsa.ErrUnknownGroup) { // deleted in the meantime
			continue
		}
		if errs[i] != nil {
			g.Error, c.deniedGroups[g.Name] = errs[i].Error(), c.isExpectedDenial(errs[i])
		}
		c.Groups, c.backlogs[g.Name] = append(c.Groups, g), backlogs[i]
		reports[i].Merge(c.diagnostics[g.Name])
		c.diagnostics[g.Name] = reports[i]
		for _, l := range g.Lags {
			t := c.topic(l.Topic)
			t.Groups = append(t.Groups, g.Name)
		}
	}
}

// resolveOutputs replaces the digests that members have reported with names. It drops those of topics that are
// deleted or hidden.
func (c *collector) resolveOutputs(groups []Group) {
	names := make(map[string]string, len(c.Topics))
	for _, t := range c.Topics {
		names[diagnostics.OutputDigest(t.Config.Name)] = t.Config.Name
	}
	for i, g := range groups {
		var outputs []string
		for _, digest := range g.Outputs {
			if name, ok := names[digest]; ok {
				outputs = append(outputs, name)
			}
		}
		slices.Sort(outputs)
		groups[i].Outputs = slices.Compact(outputs)
	}
}

// listGroups returns the names of all groups.
func (c *collector) listGroups(ctx context.Context) ([]string, error) {
	if usable, err := c.coordinatorsUsable(); !usable {
		return nil, err
	}
	return c.client.Groups(ctx)
}

// coordinatorsUsable returns an error if a coordinator is known to be unavailable, so that the check
// does not wait for it. It returns false alone if no group or transaction has been used yet.
func (c *collector) coordinatorsUsable() (bool, error) {
	offsets := c.topic(topics.Offsets)
	switch {
	case offsets == nil:
		return false, nil
	case c.Cluster.Controller == 0:
		return false, errors.New("group coordinators do not work without a controller")
	case slices.ContainsFunc(offsets.Partitions, func(p Partition) bool { return !c.isLive(p.Leader) }):
		return false, fmt.Errorf("a partition of %s has no leader", topics.Offsets)
	}
	return true, nil
}

// describeGroup returns what [samsa.Group.Info] does, but takes the partitions' offsets from the
// snapshot instead of sending a request for each.
func (c *collector) describeGroup(ctx context.Context, name string) (Group, []backlog, diagnostics.Report, error) {
	var report diagnostics.Report
	g := Group{Name: name, Lag: -1, DeadLetters: -1}
	in, err := c.router.Groups().Describe(ctx, name)
	if err != nil {
		return g, nil, report, err
	}
	g.Status, g.Assignor = in.Status.String(), in.Assignor
	partitions := make(map[samsa.TopicPartition]samsa.GroupPartition)
	for _, m := range in.Members {
		if !m.Away {
			report.Merge(diagnostics.Parse(m.Diagnostics))
			if activity := diagnostics.ParseActivity(m.Diagnostics); activity != nil {
				g.Outputs = append(g.Outputs, activity.Outputs...) // see resolveOutputs
				g.FailingFor = max(g.FailingFor, activity.FailingFor)
			}
		}
		member := c.memberInfo(m)
		g.Members = append(g.Members, member)
		for _, tp := range slices.Concat(member.Assigned, member.Target) {
			partitions[tp] = samsa.GroupPartition{TopicPartition: tp, Committed: -1}
		}
	}
	for _, id := range in.Unstarted {
		if tp, ok := c.resolve(id); ok {
			partitions[tp] = samsa.GroupPartition{TopicPartition: tp, Committed: -1}
		}
	}
	committedAt := make(map[samsa.TopicPartition]time.Time)
	for _, answer := range in.Commits {
		tp, ok := c.resolve(answer.ID)
		if !ok || deploy.IsRetired(answer.Commit.Metadata) {
			continue
		}
		paused, isMark := rename.ParseMark(answer.Commit.Metadata)
		if descriptor, ok := deploy.Parse(name, answer.Commit.Metadata); ok {
			paused = diagnostics.Parse(descriptor.Pause)
		}
		if at := answer.Commit.Timestamp; len(in.Members) == 0 && (at <= 0 || c.Time.Sub(time.UnixMilli(at)) < rename.MarkLifetime) {
			report.Merge(paused)
		}
		if isMark {
			continue
		}
		partitions[tp] = samsa.GroupPartition{TopicPartition: tp, Committed: answer.Commit.Offset, Metadata: answer.Commit.Metadata}
		if answer.Commit.Timestamp > 0 { // Apache Kafka does not report it
			committedAt[tp] = time.UnixMilli(answer.Commit.Timestamp)
			g.LastCommit = times.Later(g.LastCommit, committedAt[tp])
		}
	}
	g.Partitions = slices.SortedFunc(maps.Values(partitions), func(a, b samsa.GroupPartition) int {
		return comparePartitions(a.TopicPartition, b.TopicPartition)
	})
	forEachConcurrently(len(g.Partitions), func(i int) { g.Partitions[i] = c.withLag(ctx, g.Partitions[i], in.StartTime) })
	for _, p := range g.Partitions {
		scheduled, _ := window.Scheduled(p)
		g.Scheduled += scheduled
	}
	backlogs := findBacklogs(g.GroupInfo, committedAt, c.Time)
	backlogs = slices.DeleteFunc(backlogs, func(b backlog) bool { return c.topic(b.Topic).Restoring })
	if in.Share {
		err = c.noteRunningJobs(ctx, g.GroupInfo, backlogs)
	}
	return g, backlogs, report, err
}

// noteRunningJobs marks the backlogs of a share group as active if one of their members holds a lock. Such a member
// commits nothing until its job ends.
func (c *collector) noteRunningJobs(ctx context.Context, g samsa.GroupInfo, backlogs []backlog) error {
	if !slices.ContainsFunc(backlogs, func(b backlog) bool { return b.assigned && !c.isProgressing(b) }) {
		return nil
	}
	resp, err := c.router.Groups().ShareGroup(ctx, share.Request{Op: share.DescribeLeaseHolders, Group: g.Name})
	if err != nil {
		return err
	}
	if resp.Code == partition.Unsupported { // Apache Kafka does not report locks
		return nil
	}
	active := make(map[samsa.TopicPartition]bool)
	for _, m := range g.Members {
		if _, holds := slices.BinarySearch(resp.LeaseHolders, m.ID); holds {
			for _, tp := range m.Assigned {
				active[tp] = true
			}
		}
	}
	for i := range backlogs {
		if active[backlogs[i].TopicPartition] {
			backlogs[i].activeAt = c.Time
		}
	}
	return resp.Code.Err()
}

func (c *collector) memberInfo(m group.MemberInfo) samsa.MemberInfo {
	resolveAll := func(ids []partition.ID) []samsa.TopicPartition {
		all := make([]samsa.TopicPartition, 0, len(ids))
		for _, id := range ids {
			if tp, ok := c.resolve(id); ok {
				all = append(all, tp)
			}
		}
		return all
	}
	return samsa.MemberInfo{
		ID: m.ID, InstanceID: m.Instance, Away: m.Away, Client: m.Client, Host: m.Host,
		DownBroker: m.DownBroker, SessionLeft: m.SessionLeft,
		Assigned: resolveAll(m.Assigned), Target: resolveAll(m.Target),
	}
}

// resolve returns the name of a partition. ok is false if the snapshot has no such partition.
func (c *collector) resolve(id partition.ID) (tp samsa.TopicPartition, ok bool) {
	t, ok := c.router.View.TopicByID(id.Topic)
	tp = samsa.TopicPartition{Topic: t.Config.Name, Partition: id.Partition}
	return tp, ok && c.partition(tp) != nil
}

// withLag returns gp with its End, Lag and Gap. Offsets without records, which compaction and
// transactions leave behind, do not count at the start of the lag.
func (c *collector) withLag(ctx context.Context, gp samsa.GroupPartition, startTime int64) samsa.GroupPartition {
	if c.topic(gp.Topic).Restoring {
		gp.End = -1
		return gp
	}
	p := c.partition(gp.TopicPartition)
	mayBeKafka := errors.Is(c.statusErrs[p.Leader], samsa.ErrUnsupported)
	topic, _ := c.router.View.Topic(gp.Topic)
	id := partition.ID{Topic: topic.ID, Partition: gp.Partition}
	next := max(c.router.Gaps().GroupPosition(ctx, id, gp.Committed, startTime), p.Start)
	b := cluster.Backlog{
		From: next, Stable: p.HighWatermark - p.Undecided, End: p.HighWatermark,
		ExpectEmpty: topic.EverCompacted() || mayBeKafka && p.HighWatermark-next <= maxTransactionMarkerLag,
	}
	if p.Transactional && b.From < b.Stable {
		b.Visible = c.askLeader(ctx, gp.TopicPartition, partition.InfoRequest{FindNext: true, From: next}).Next
	}
	gp.End, gp.Undecided = b.End, p.Undecided
	gp.Lag, gp.Gap = c.router.Gaps().Lag(ctx, topic, gp.Partition, b)
	return gp
}

// sampleAges sets the age of the largest backlogs. Of those without recent progress it reads as
// many as it takes to decide whether the group is stalled.
func (c *collector) sampleAges(ctx context.Context, g *Group, backlogs []backlog) error {
	slices.SortStableFunc(backlogs, func(a, b backlog) int { return cmp.Compare(b.records, a.records) })
	var largest, others []*backlog
	samples := make(map[bool]int)
	for i := range backlogs {
		b := &backlogs[i]
		progressing := c.isProgressing(*b)
		samples[progressing]++
		if samples[progressing] <= ageSamplesPerGroup {
			largest = append(largest, b)
		} else if !progressing {
			others = append(others, b)
		}
	}
	sample := func(ctx context.Context, b *backlog) error {
		lags, err := handle.LagOf(ctx, c.client, samsa.GroupInfo{Name: g.Name, Assignor: g.Assignor, Partitions: []samsa.GroupPartition{b.GroupPartition}})
		if err == nil {
			b.age = lags[0].Age
		}
		return err
	}
	err := parallel.Do(ctx, largest, sample)
	for batch := range slices.Chunk(others, parallel.MaxRequests) {
		if err != nil || slices.ContainsFunc(backlogs, c.isStalled) {
			break
		}
		err = parallel.Do(ctx, batch, sample)
	}
	return err
}

// sumLags sets the group's lag and age, in total and by topic. It returns an error if the lag of a
// partition is unknown for another reason than a restore.
func (c *collector) sumLags(g *Group, backlogs []backlog) (err error) {
	index, complete := make(map[string]int), true
	for _, p := range g.Partitions {
		if _, ok := index[p.Topic]; !ok {
			index[p.Topic] = len(g.Lags)
			g.Lags = append(g.Lags, handle.Lag{Topic: p.Topic})
		}
		if p.End < 0 {
			g.Lags[index[p.Topic]].Incomplete, complete = true, false
		}
		if p.End < 0 && !c.topic(p.Topic).Restoring {
			err = fmt.Errorf("the end of %s is unknown", formatPartition(p.TopicPartition))
		}
	}
	var total samsa.Offset
	for _, b := range backlogs {
		l := &g.Lags[index[b.Topic]]
		l.Records, l.Age = l.Records+b.records, max(l.Age, b.age)
		total, g.Age = total+b.records, max(g.Age, b.age)
	}
	if complete {
		g.Lag = total
	}
	return err
}

func (c *collector) countDeadLetters(ctx context.Context, g *Group) error {
	t := c.topic(topics.DeadLetterTopic(g.Name))
	switch {
	case t != nil && t.Restoring, t == nil && c.mayBeHidden(ctx, topics.DeadLetterTopic(g.Name)):
		return nil
	case t == nil || !topics.HoldsDeadLetters(g.Name, t.Config) || t.Records == 0:
		g.DeadLetters = 0
		return nil
	case t.Records < 0:
		return fmt.Errorf("the end of topic %s is unknown", t.Config.Name)
	}
	n, err := c.countLetters(ctx, g.Name, t)
	if err == nil {
		g.DeadLetters, g.MoreDeadLetters = n.Letters, n.More
	}
	return err
}

// mayBeHidden reports whether a topic that the snapshot lacks may exist nonetheless.
func (c *collector) mayBeHidden(ctx context.Context, topic string) bool {
	if c.router.CheckNoTopicHidden() == nil {
		return false
	}
	_, err := c.router.Find(ctx, topic)
	return !errors.Is(err, samsa.ErrUnknownTopic)
}
