package delta

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/partition"
)

// A View is a client's copy of the metadata. It is immutable, and shares everything that has not
// changed with its predecessor.
type View struct {
	Head    partition.Image // without Topics
	Hidden  HiddenTopics
	Version Version

	byName, byID []*partition.Topic // sorted
}

// NewView returns the view of a client that has had no response yet.
func NewView() *View { return &View{Head: partition.Image{Offset: -1}} }

// Poll returns the request for the successor of v.
func (v *View) Poll(maxWaitMs int32) Poll {
	req := partition.MetadataRequest{
		After:      v.Head.Offset,
		Controller: v.Head.Controller,
		MaxWaitMs:  maxWaitMs,
		Cluster:    v.Head.Cluster,
	}
	return Poll{MetadataRequest: req, Version: v.Version, Release: upgrade.Release}
}

// Apply returns the view that a response to [View.Poll] describes. That may be older than v, or of
// another cluster: see [View.Supersedes]. The view retains the lists and maps of u.
func (v *View) Apply(u Update) (*View, error) {
	isSameOffset := u.Image.Cluster == v.Head.Cluster && u.Image.Offset == v.Head.Offset
	switch {
	case u.Partial:
		return v.patch(u)
	case isSameOffset && u.Version == (Version{}): // it omits everything that is stored in records
		next := *v
		next.Head.Controller = u.Image.Controller
		next.Head.Voters = u.Image.Voters
		return &next, nil
	}
	if _, err := partition.Restore(u.Image); err != nil {
		return nil, err
	}
	next := &View{Head: u.Image, Hidden: u.Hidden, Version: u.Version}
	next.Head.Topics = nil
	for i := range u.Image.Topics {
		next.byName = append(next.byName, &u.Image.Topics[i])
	}
	next.byID = slices.Clone(next.byName)
	slices.SortFunc(next.byID, func(a, b *partition.Topic) int { return compareID(a, b.ID) })
	return next, nil
}

// Supersedes reports whether v should replace current, provided that the client follows v's cluster.
func (v *View) Supersedes(current *View) bool {
	newer, otherCluster := v.Head.Supersedes(current.Head)
	isSameOffset := v.Head.Cluster == current.Head.Cluster && v.Head.Offset == current.Head.Offset
	return newer || otherCluster != nil || (isSameOffset && v.Version != current.Version)
}

// SharesScope reports whether both views are of one cluster, and known to be filtered alike.
func (v *View) SharesScope(other *View) bool {
	return v.Head.Cluster == other.Head.Cluster && v.Version.Scope != 0 && v.Version.Scope == other.Version.Scope
}

func compareName(t *partition.Topic, name string) int { return cmp.Compare(t.Config.Name, name) }

func compareID(t *partition.Topic, id partition.UUID) int { return bytes.Compare(t.ID[:], id[:]) }

// Topic returns the topic with exactly the given name.
func (v *View) Topic(name string) (partition.Topic, bool) {
	i, ok := slices.BinarySearchFunc(v.byName, name, compareName)
	if !ok {
		return partition.Topic{}, false
	}
	return *v.byName[i], true
}

// TopicByID returns the topic with the given ID.
func (v *View) TopicByID(id partition.UUID) (partition.Topic, bool) {
	i, ok := slices.BinarySearchFunc(v.byID, id, compareID)
	if !ok {
		return partition.Topic{}, false
	}
	return *v.byID[i], true
}

// Topics returns a new list of all topics, sorted by name.
func (v *View) Topics() []partition.Topic {
	topics := slices.Grow([]partition.Topic(nil), len(v.byName))
	for _, t := range v.byName {
		topics = append(topics, *t)
	}
	return topics
}

// Partition returns the state of a partition.
func (v *View) Partition(id partition.ID) (*partition.State, bool) {
	i, ok := slices.BinarySearchFunc(v.byID, id.Topic, compareID)
	if !ok || id.Partition < 0 || int(id.Partition) >= len(v.byID[i].Partitions) {
		return nil, false
	}
	return v.byID[i].Partitions[id.Partition], true
}

// Broker returns the broker registered under id.
func (v *View) Broker(id partition.BrokerID) (partition.Broker, bool) {
	for i := range v.Head.Brokers {
		if v.Head.Brokers[i].ID == id {
			return v.Head.Brokers[i], true
		}
	}
	return partition.Broker{}, false
}

// PinnedLeader is [partition.Table.PinnedLeader].
func (v *View) PinnedLeader(id partition.ID) partition.BrokerID {
	i, ok := search(v.Head.PinnedLeaders, id, idOfPin)
	if !ok {
		return partition.NoBroker
	}
	return v.Head.PinnedLeaders[i].Leader
}

// MinISRWaived is [partition.Table.MinISRWaived].
func (v *View) MinISRWaived(id partition.ID) bool {
	_, ok := search(v.Head.Recovery.MinISRWaived, id, idOfWaiver)
	return ok
}

// Mismatch is [partition.Table.Mismatch].
func (v *View) Mismatch(topic partition.Topic, want partition.TopicConfig) error {
	part := partition.Image{Resize: v.Head.Resize}
	if history, ok := v.Head.Replication[topic.ID]; ok {
		part.Replication = map[partition.UUID]partition.ReplicationHistory{topic.ID: history}
	}
	table, err := partition.Restore(part)
	if err != nil {
		return fmt.Errorf("topic %q: %w", topic.Config.Name, err)
	}
	return table.Mismatch(topic, want)
}

func idOfPin(pin partition.PinLeader) partition.ID { return pin.ID }

func idOfWaiver(id partition.ID) partition.ID { return id }

// search finds a partition in a list that is in the order of [partition.ID.Compare].
func search[E any](list []E, id partition.ID, idOf func(E) partition.ID) (int, bool) {
	return slices.BinarySearchFunc(list, id, func(e E, id partition.ID) int { return idOf(e).Compare(id) })
}
