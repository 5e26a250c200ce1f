package offsets

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A Table holds the latest commit for each key, and is built by applying commit records in order.
// The zero Table is empty. A Table is not safe for concurrent use.
type Table struct {
	commits            map[Key]Commit
	commitCountByTopic map[partition.UUID]int // number of commits per topic
}

// Apply applies the next commit record. A nil commit is a tombstone, and deletes the key.
func (t *Table) Apply(k Key, c *Commit) {
	topic := k.Partition.Topic
	_, existed := t.commits[k]
	switch {
	case c == nil && existed:
		delete(t.commits, k)
		if t.commitCountByTopic[topic]--; t.commitCountByTopic[topic] == 0 {
			delete(t.commitCountByTopic, topic)
		}
	case c != nil:
		if t.commits == nil {
			t.commits, t.commitCountByTopic = map[Key]Commit{}, map[partition.UUID]int{}
		}
		if t.commits[k] = *c; !existed {
			t.commitCountByTopic[topic]++
		}
	}
}

// Get returns the commit for k, and whether there is one.
func (t *Table) Get(k Key) (Commit, bool) {
	c, ok := t.commits[k]
	return c, ok
}

// Len returns the number of commits.
func (t *Table) Len() int { return len(t.commits) }

// Topics yields the topics that have commits, in no particular order.
func (t *Table) Topics() iter.Seq[partition.UUID] { return maps.Keys(t.commitCountByTopic) }

// Keys returns the keys of all commits, sorted by group, topic and partition.
func (t *Table) Keys() []Key {
	return slices.SortedFunc(maps.Keys(t.commits), compareKey)
}

// Lookup returns a group's commits for the given partitions, or all of its commits if ids is nil.
func (t *Table) Lookup(group string, ids []partition.ID) []FetchAnswer {
	if ids == nil {
		for _, k := range t.Keys() {
			if k.Group == group {
				ids = append(ids, k.Partition)
			}
		}
	}
	var results []FetchAnswer
	for _, id := range ids {
		c, ok := t.commits[Key{Group: group, Partition: id}]
		results = append(results, FetchAnswer{ID: id, Found: ok, Commit: c})
	}
	return results
}

// DeletedTopicRetention is how long a commit is kept, counted from its timestamp, if its topic no
// longer exists. It is not dropped immediately because a coordinator with stale metadata may simply
// not know the topic yet.
const DeletedTopicRetention = 7 * 24 * time.Hour

// Expired returns the sorted keys of the commits that have expired at now, and the earliest expiry
// time among the remaining commits, or zero if none will expire. The expiry function returns a
// commit's expiry time, or zero if the commit never expires.
func (t *Table) Expired(now time.Time, expiry func(Key, Commit) time.Time) (due []Key, next time.Time) {
	for k, commit := range t.commits {
		at := expiry(k, commit)
		switch {
		case at.IsZero():
		case !now.Before(at):
			due = append(due, k)
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	slices.SortFunc(due, compareKey)
	return due, next
}
