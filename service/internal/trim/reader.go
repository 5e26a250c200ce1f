package trim

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/deploy"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A reader is what one round knows of a group.
type reader struct {
	name     string
	unknown  bool // its coordinator has no such group
	members  []group.MemberInfo
	commits  map[partition.ID]offsets.Commit
	topicIDs map[partition.UUID]bool // of the partitions that it has read, or is going to
}

// newReader combines a group's description with the partitions for which it has commits in open transactions.
func newReader(name string, info group.Info, pending []partition.ID) reader {
	r := reader{name: name, members: info.Members, commits: make(map[partition.ID]offsets.Commit), topicIDs: make(map[partition.UUID]bool)}
	ids := slices.Concat(info.Unstarted, pending)
	for _, m := range info.Members {
		ids = append(ids, m.Assigned...)
	}
	for _, c := range info.Commits {
		if !deploy.IsRetired(c.Commit.Metadata) {
			r.commits[c.ID] = c.Commit
			ids = append(ids, c.ID)
		}
	}
	for _, id := range ids {
		r.topicIDs[id.Topic] = true
	}
	return r
}

func (r reader) reads(t partition.Topic) bool {
	subscribes := func(m group.MemberInfo) bool { return topics.MatchAny(m.Topics, t.Config.Name) }
	return r.topicIDs[t.ID] || slices.ContainsFunc(r.members, subscribes)
}

// commitIn returns the reader's commit. Without one, the offset is 0, and never -1, which would delete all records.
func (r reader) commitIn(id partition.ID) offsets.Commit {
	if c, ok := r.commits[id]; ok && c.Offset > 0 {
		return c
	}
	return offsets.Commit{Epoch: log.NoEpoch}
}
