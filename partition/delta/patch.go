package delta

import (
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// patch returns the result of a partial update. Besides the work for each change, it copies two
// pointers per topic, and those maps and lists that the update changes.
func (v *View) patch(u Update) (*View, error) {
	if u.Image.Cluster != v.Head.Cluster || u.After != v.Head.Offset || u.Version.Scope != v.Version.Scope {
		return nil, fmt.Errorf("impossible metadata: changes after offset %d of another view", u.After)
	}
	if _, err := partition.Restore(partition.Image{Brokers: u.Image.Brokers, Topics: u.Image.Topics}); err != nil {
		return nil, err
	}
	next := &View{Head: u.Image, Version: u.Version, byName: v.byName, byID: v.byID}
	next.Head.Topics = nil
	if len(u.Deleted)+len(u.Image.Topics)+len(u.States) > 0 {
		next.byName = slices.Clone(v.byName)
		next.byID = slices.Clone(v.byID)
		if err := next.patchTopics(u); err != nil {
			return nil, fmt.Errorf("impossible metadata: %w", err)
		}
	}

	topics, partitions := v.replacedBy(u)
	old, im := &v.Head, &next.Head
	im.Replication = patchMap(old.Replication, topics, im.Replication)
	im.Restored = patchMap(old.Restored, topics, im.Restored)
	im.PartitionCounts = patchMap(old.PartitionCounts, topics, im.PartitionCounts)
	im.Placements = patchMap(old.Placements, partitions, im.Placements)
	im.PinnedLeaders = patchList(old.PinnedLeaders, partitions, im.PinnedLeaders, idOfPin)
	im.Recovery.MinISRWaived = patchList(old.Recovery.MinISRWaived, partitions, im.Recovery.MinISRWaived, idOfWaiver)
	next.Hidden = patchMap(v.Hidden, u.DeletedHidden, u.Hidden)
	return next, nil
}

// patchTopics modifies the lists of a view that is not shared yet.
func (v *View) patchTopics(u Update) error {
	for _, id := range u.Deleted {
		i, ok := slices.BinarySearchFunc(v.byID, id, compareID)
		if !ok {
			return fmt.Errorf("deletion of the unknown topic %s", id)
		}
		n, _ := slices.BinarySearchFunc(v.byName, v.byID[i].Config.Name, compareName)
		v.byID = slices.Delete(v.byID, i, i+1)
		v.byName = slices.Delete(v.byName, n, n+1)
	}
	for _, t := range u.Image.Topics {
		if err := v.put(t); err != nil {
			return err
		}
	}
	for states := u.States; len(states) > 0; {
		id := states[0].ID.Topic
		t, _ := v.TopicByID(id)
		t.Partitions = slices.Clone(t.Partitions)
		for ; len(states) > 0 && states[0].ID.Topic == id; states = states[1:] {
			p := states[0]
			if p.ID.Partition < 0 || int(p.ID.Partition) >= len(t.Partitions) {
				return fmt.Errorf("state of the unknown partition %v", p.ID)
			}
			if err := p.State.Validate(); err != nil {
				return fmt.Errorf("%s/%d: %w", t.Config.Name, p.ID.Partition, err)
			}
			t.Partitions[p.ID.Partition] = p.State
		}
		if err := v.put(t); err != nil {
			return err
		}
	}
	return nil
}

// put adds a topic, or replaces the one with its ID and name.
func (v *View) put(t partition.Topic) error {
	i, hasID := slices.BinarySearchFunc(v.byID, t.ID, compareID)
	n, hasName := slices.BinarySearchFunc(v.byName, t.Config.Name, compareName)
	switch {
	case !hasID && !hasName:
		v.byID = slices.Insert(v.byID, i, &t)
		v.byName = slices.Insert(v.byName, n, &t)
	case hasID && hasName && v.byID[i] == v.byName[n]:
		v.byID[i] = &t
		v.byName[n] = &t
	default:
		return fmt.Errorf("topic %q has the ID or the name of another", t.Config.Name)
	}
	return nil
}

// replacedBy returns the topics and partitions for which the image of u has all entries.
func (v *View) replacedBy(u Update) (map[partition.UUID]bool, map[partition.ID]bool) {
	topics := make(map[partition.UUID]bool)
	for _, id := range u.Deleted {
		topics[id] = true
	}
	for _, t := range u.Image.Topics {
		topics[t.ID] = true
	}
	partitions := make(map[partition.ID]bool)
	for id := range topics {
		t, _ := v.TopicByID(id)
		for n := range t.Partitions {
			partitions[partition.ID{Topic: id, Partition: partition.PartitionID(n)}] = true
		}
	}
	for _, p := range u.States {
		partitions[p.ID] = true
	}
	return topics, partitions
}

// patchMap returns old without the removed keys and with the added entries. It does not modify old.
func patchMap[K comparable, V any](old map[K]V, removed map[K]bool, added map[K]V) map[K]V {
	changes := len(added) > 0
	for key := range removed {
		_, found := old[key]
		changes = changes || found
	}
	switch {
	case !changes:
		return old
	case old == nil:
		return added
	}
	next := maps.Clone(old)
	for key := range removed {
		delete(next, key)
	}
	maps.Copy(next, added)
	return next
}

// patchList is patchMap for a list in the order of [partition.ID.Compare].
func patchList[E any](old []E, removed map[partition.ID]bool, added []E, idOf func(E) partition.ID) []E {
	changes := len(added) > 0
	for id := range removed {
		_, found := search(old, id, idOf)
		changes = changes || found
	}
	if !changes {
		return old
	}
	next := without(old, func(e E) bool { return removed[idOf(e)] })
	next = append(next, added...)
	slices.SortFunc(next, func(a, b E) int { return idOf(a).Compare(idOf(b)) })
	return next
}
