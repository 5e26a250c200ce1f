package topics

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// DeadLetterEndKey is the key of the empty record that follows the tombstones in a dead-letter topic.
const DeadLetterEndKey = "end"

// PendingJobTag is the first byte of those values in a job table that hold an undelivered job.
const PendingJobTag = 1

// A Leftover is a set of handler topics whose group or source does not exist. They are kept or removed
// together, because records move between them, and a job is discarded once its source is deleted.
type Leftover struct {
	Group  string
	Topics []partition.Topic // in the order of removal: a wait topic precedes its source
}

// Names returns the names of the topics.
func (l Leftover) Names() []string {
	names := make([]string, len(l.Topics))
	for i, t := range l.Topics {
		names[i] = t.Config.Name
	}
	return names
}

// IsSigned reports whether handlers have provably created all of the topics.
func (l Leftover) IsSigned() bool {
	return !slices.ContainsFunc(l.Topics, func(t partition.Topic) bool { return !isSigned(t.Config) })
}

// An Inventory arranges the topics of a cluster by the group of handlers that they appear to belong to.
type Inventory struct {
	names   []string
	byGroup map[string]map[string]partition.Topic
}

// NewInventory returns the inventory of all topics of a cluster. It attributes no topic whose name
// may have only the beginning of its group's. The topics of a scheduler belong to its group, and are
// listed only if the topic of their jobs does not exist. Those of a paused group are not listed.
func NewInventory(all []partition.Topic) Inventory {
	inv := Inventory{byGroup: make(map[string]map[string]partition.Topic)}
	for _, t := range all {
		inv.names = append(inv.names, t.Config.Name)
	}
	slices.Sort(inv.names)
	for _, t := range all {
		name := t.Config.Name
		group, role := Classify(t.Config, func(string) bool { return false }) // a pair of names is too weak a sign
		if role.OfScheduler() && !inv.has(group) {
			group = SchedulerGroup(group)
		} else if !role.OfHandlers() && role != Cron || (role == Wait || role == Control || role == Cron) && len(name) == maxNameBytes {
			continue
		}
		if inv.byGroup[group] == nil {
			inv.byGroup[group] = make(map[string]partition.Topic)
		}
		inv.byGroup[group][name] = t
	}
	for _, t := range all {
		delete(inv.byGroup, PausedGroup(t.Config))
	}
	return inv
}

func (inv Inventory) has(name string) bool {
	_, exists := slices.BinarySearch(inv.names, name)
	return exists
}

// Groups returns the sorted names of the groups that have topics.
func (inv Inventory) Groups() []string { return slices.Sorted(maps.Keys(inv.byGroup)) }

// OfDeletedGroup returns the leftovers of a group that does not exist.
func (inv Inventory) OfDeletedGroup(group string) []Leftover {
	return inv.bundle(group, maps.Clone(inv.byGroup[group]))
}

// OfDeletedSources returns the leftovers of a group that exists. A name has only a hash of the source,
// so all topics may have to be tried. consumed lists existing topics to try first.
func (inv Inventory) OfDeletedSources(group string, consumed []string) []Leftover {
	unused := maps.Clone(inv.byGroup[group])
	for _, name := range append(SharedTopics(group), CronTopic(group)) {
		delete(unused, name)
	}
	for _, sources := range [][]string{consumed, inv.names} {
		for _, source := range sources {
			if len(unused) == 0 {
				return nil
			}
			if owner, role := ParseName(source); owner == group && role == Forward {
				continue // its wait topic depends on the forward topic's own source
			}
			for _, name := range SourceTopics(group, source) {
				delete(unused, name)
			}
		}
	}
	return inv.bundle(group, unused)
}

// OfStoppedGroup is like OfDeletedSources for a group without members, which has commits in exactly the
// existing topics of consumed. If those are all its own, no source is left to need its shared topics.
func (inv Inventory) OfStoppedGroup(group string, consumed []string) []Leftover {
	found, own := inv.OfDeletedSources(group, consumed), maps.Clone(inv.byGroup[group])
	delete(own, CronTopic(group)) // it is a source
	if slices.ContainsFunc(consumed, func(name string) bool { _, ok := own[name]; return !ok }) {
		return found
	}
	shared := SharedTopics(group)
	maps.DeleteFunc(own, func(name string, _ partition.Topic) bool { return !slices.Contains(shared, name) })
	return append(found, inv.bundle(group, own)...)
}

// bundle moves the unused topics of a group into leftovers. It omits a set of which an existing topic
// is not among them.
func (inv Inventory) bundle(group string, unused map[string]partition.Topic) (all []Leftover) {
	take := func(names ...string) {
		l, complete := Leftover{Group: group}, true
		for _, name := range names {
			if t, ok := unused[name]; ok {
				l.Topics = append(l.Topics, t)
				delete(unused, name)
			} else if inv.has(name) {
				complete = false
			}
		}
		if complete && len(l.Topics) > 0 {
			all = append(all, l)
		}
	}
	if topic, ok := ParseSchedulerGroup(group); ok { // a job moves from the first to the second
		take(JobCommandTopic(topic), JobTableTopic(topic))
	}
	take(SharedTopics(group)...)
	for _, name := range slices.Sorted(maps.Keys(unused)) { // forward topics sort before wait topics
		if _, role := ParseName(name); role == Forward {
			take(WaitTopic(group, name), name)
		} else {
			take(name)
		}
	}
	return all
}
