package archive

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition/topics"
)

// Extend returns the complete point p with the records of a later partial point, or the reason why that
// would not be consistent.
//
// The later point may have progress whose effects were in a partition that it could not read. So all progress
// stays that of p: the commits, and the topics of later for which holdsProgress is true. The groups then repeat
// their work since p, which produces those effects again.
func (p *Point) Extend(later *Point, holdsProgress func(*Topic) bool) (*Point, error) {
	if !later.Extends || later.LastComplete != p.Number {
		return nil, errors.New("they may have a part of a transaction, or a log that was copied anew")
	}
	e, old, replaced := p.Clone(), p.TopicsByID(), make(map[string]bool)
	added := slices.DeleteFunc(later.Clone().Topics, func(t Topic) bool { return holdsProgress(&t) })
	for _, t := range added {
		replaced[strings.ToLower(t.Config.Name)] = true
		for i, part := range t.Partitions {
			if before := old[t.ID].Partition(i); before.Next() > part.Next() {
				t.Partitions[i] = before
			}
		}
	}
	e.Topics = append(slices.DeleteFunc(e.Topics, func(t Topic) bool { return replaced[strings.ToLower(t.Config.Name)] }), added...)
	slices.SortFunc(e.Topics, func(a, b Topic) int { return strings.Compare(a.Config.Name, b.Config.Name) })
	byID := e.TopicsByID()
	e.Commits = slices.DeleteFunc(slices.Clone(p.Commits), func(c Commit) bool { return byID[c.ID.Topic] == nil })
	for _, c := range later.Commits {
		t := byID[c.ID.Topic]
		if t == nil || holdsProgress(t) {
			continue
		}
		before := old[t.ID].Partition(int(c.ID.Partition))
		from := before.Start
		switch i, found := slices.BinarySearchFunc(p.Commits, c, Commit.Compare); {
		case found:
			from = max(from, p.FirstNeeded(p.Commits[i], old[t.ID]))
		case len(before.Extents) > 0 && c.Offset != FromStart && c.Offset != from:
			return nil, fmt.Errorf("group %q has begun to read topic %q at an unknown offset", c.Group, t.Config.Name)
		default:
			e.Commits = append(e.Commits, Commit{Group: c.Group, ID: c.ID, Offset: FromStart, Epoch: log.NoEpoch, GroupCreated: c.GroupCreated})
		}
		if from < min(later.FirstNeeded(c, t), t.Partition(int(c.ID.Partition)).Start) {
			return nil, fmt.Errorf("topic %q has deleted records that group %q would have to read again", t.Config.Name, c.Group)
		}
	}
	slices.SortFunc(e.Commits, Commit.Compare)
	return e, nil
}

// FirstNeeded returns FromStart, or the first offset of t that the group of c reads after a restore of p.
// That passes the jobs that have a copy in a wait topic of p.
func (p *Point) FirstNeeded(c Commit, t *Topic) log.Offset {
	wait := p.Topic(topics.WaitTopic(c.Group, t.Config.Name))
	if wait == nil {
		return c.Offset
	}
	return handlercommit.FirstNeededOffset(c.Metadata, c.Offset, wait.ID)
}

// Partition returns an empty partition if t is nil or lacks the given one.
func (t *Topic) Partition(i int) Partition {
	if t == nil || i >= len(t.Partitions) {
		return Partition{}
	}
	return t.Partitions[i]
}

// Next returns End, or the end of the unstable extents if there are any.
func (p *Partition) Next() log.Offset {
	if n := len(p.Extents); n > 0 {
		return max(p.End, p.Extents[n-1].Next)
	}
	return p.End
}
