package archive

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// Creation offsets are stored as commits in creationPartition, because releases up to 0.3.0 skip the commits
// of partitions that do not exist. That of a topic has no group. That of a group has the topic of the
// group's first commit.
const creationPartition = -1

// storedCommits returns the sorted commits of p's object.
func (p *Point) storedCommits() []Commit {
	stored := make([]Commit, 0, len(p.Topics)+len(p.Commits))
	for _, t := range p.Topics {
		if t.Created != 0 {
			stored = append(stored, Commit{ID: partition.ID{Topic: t.ID, Partition: creationPartition}, Offset: t.Created})
		}
	}
	slices.SortFunc(stored, Commit.Compare)
	for i, c := range p.Commits {
		if c.GroupCreated != 0 && (i == 0 || p.Commits[i-1].Group != c.Group) {
			stored = append(stored, Commit{Group: c.Group, ID: partition.ID{Topic: c.ID.Topic, Partition: creationPartition}, Offset: c.GroupCreated})
		}
		c.GroupCreated = 0
		stored = append(stored, c)
	}
	return stored
}

// loadCommits is the inverse of storedCommits, for a point that has its topics and no commits.
func (p *Point) loadCommits(stored []Commit) {
	byID := p.TopicsByID()
	for _, t := range byID {
		t.Created = 0
	}
	var group Commit
	for _, c := range stored {
		switch {
		case c.ID.Partition != creationPartition:
			if c.Group == group.Group {
				c.GroupCreated = group.Offset
			}
			p.Commits = append(p.Commits, c)
		case c.Group != "":
			group = c
		case byID[c.ID.Topic] != nil:
			byID[c.ID.Topic].Created = c.Offset
		}
	}
}
