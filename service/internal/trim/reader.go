package trim

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A reader is what one round knows of a group.
type reader struct {
	name     string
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
	return r.topicIDs[t.ID] || r.isRunningOn(t)
}

// isRunningOn reports whether a member subscribes to a topic.
func (r reader) isRunningOn(t partition.Topic) bool {
	subscribes := func(m group.MemberInfo) bool { return topics.MatchAny(m.Topics, t.Config.Name) }
	return slices.ContainsFunc(r.members, subscribes)
}

// firstNeeded returns the first offset that the reader needs in a partition, with the epoch of its
// commit. Without a commit, the offset is 0, and never -1, which would delete all records.
func (r reader) firstNeeded(id partition.ID, waitTopicExists func(fingerprint uint32) bool) offsets.Commit {
	c, ok := r.commits[id]
	if !ok || c.Offset < 0 {
		return offsets.Commit{Epoch: log.NoEpoch}
	}
	return offsets.Commit{Offset: handlercommit.FirstNeededOffsetFunc(c.Metadata, c.Offset, waitTopicExists), Epoch: c.Epoch}
}
