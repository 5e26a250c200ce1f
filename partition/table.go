package partition

import (
	"cmp"
	"slices"
	"sort"

	"github.com/samsalog/samsa/log"
)

// A Table holds the cluster metadata that results from applying the records of the metadata log,
// either from the beginning or on top of an [Image]. It is not safe for concurrent use, but the
// topics and states that it returns may be retained and shared.
type Table struct {
	lastAppliedOffset    log.Offset
	brokers              []Broker        // sorted by ID
	topics               map[UUID]*Topic // Topic.Partitions is copy-on-write
	topicIDsByName       map[string]UUID // keyed by foldTopicNameCase of the topic name
	topicIDsSortedByName []UUID          // topic IDs, sorted by topic name
	creationOffsets      partitionCreationOffsets
	pinnedLeaders        map[ID]BrokerID
	resize               Resize
	replication          map[UUID]ReplicationHistory
	metadataLevel        int32 // metadata level; 0 means 1

	cleanupSettingsEnabledAt log.Offset // offset of the entry that reached levelOfCleanupSettings; 0 until then

	recoveredAt  log.Offset // see Recovery
	minISRWaived map[ID]bool

	restored map[UUID]string // see Image.Restored

	placements     map[ID]Placement
	voterPlacement VoterPlacement
	replacing      bool // caches hasReplacementInProgress, which each fetch of a new replica needs

	deletionBacklogs map[BrokerID]deletionBacklog
	outages          map[ID]outage

	acls aclState
}

// Changes describes the effect of one metadata entry. The lists of IDs are sorted and contain no
// duplicates.
type Changes struct {
	Partitions []ID       // partitions that were created or deleted, or whose State changed
	Brokers    []BrokerID // brokers that were registered or removed, or whose status changed
	Topics     []UUID     // topics that were created, deleted, reconfigured or unmarked
	Applied    []bool     // one element per record of the entry; false if the record was skipped
	Level      bool       // whether the metadata level was raised
}

// NewTable returns an empty table.
func NewTable() *Table {
	return &Table{
		topics: make(map[UUID]*Topic), topicIDsByName: make(map[string]UUID),
		pinnedLeaders: make(map[ID]BrokerID), replication: make(map[UUID]ReplicationHistory), placements: make(map[ID]Placement),
		deletionBacklogs: make(map[BrokerID]deletionBacklog), outages: make(map[ID]outage),
	}
}

// Apply applies the records of the entry at the given offset, in order and as a single step. A
// record whose preconditions do not hold is skipped. An entry at or below [Table.Offset] has
// already been applied and is skipped entirely. The table retains the slices and states that the
// records refer to.
func (t *Table) Apply(offset log.Offset, recs []Record) Changes {
	a := recordApplier{
		Table:                      t,
		changedPartitions:          make(map[ID]bool),
		changedBrokers:             make(map[BrokerID]bool),
		changedTopics:              make(map[UUID]bool),
		topicsWithClonedPartitions: make(map[UUID]bool),
	}
	applied, level := make([]bool, len(recs)), t.metadataLevel
	if offset > t.lastAppliedOffset {
		t.lastAppliedOffset = offset
		for i, rec := range recs {
			applied[i] = a.apply(rec)
		}
		t.replacing = t.hasReplacementInProgress()
	}
	return Changes{
		Partitions: sortedKeys(a.changedPartitions, ID.Compare),
		Brokers:    sortedKeys(a.changedBrokers, cmp.Compare[BrokerID]),
		Topics:     sortedKeys(a.changedTopics, compareUUID),
		Applied:    applied,
		Level:      t.metadataLevel != level,
	}
}

// Offset returns the offset of the last applied entry, or 0 if there is none.
func (t *Table) Offset() log.Offset { return t.lastAppliedOffset }

// Broker returns the broker registered under id.
func (t *Table) Broker(id BrokerID) (Broker, bool) {
	i, ok := t.findBroker(id)
	if !ok {
		return Broker{}, false
	}
	return t.brokers[i], true
}

// Brokers returns all registered brokers, including fenced ones, sorted by ID.
func (t *Table) Brokers() []Broker { return slices.Clone(t.brokers) }

// Topic returns the topic with exactly the given name.
func (t *Table) Topic(name string) (Topic, bool) {
	topic, ok := t.TopicLike(name)
	if !ok || topic.Config.Name != name {
		return Topic{}, false
	}
	return topic, true
}

// TopicLike returns the topic with the given name, ignoring case.
func (t *Table) TopicLike(name string) (Topic, bool) {
	id, ok := t.topicIDsByName[foldTopicNameCase(name)]
	if !ok {
		return Topic{}, false
	}
	return *t.topics[id], true
}

// TopicByID returns the topic with the given ID.
func (t *Table) TopicByID(id UUID) (Topic, bool) {
	topic, ok := t.topics[id]
	if !ok {
		return Topic{}, false
	}
	return *topic, true
}

// Topics returns all topics, sorted by name.
func (t *Table) Topics() []Topic {
	topics := make([]Topic, len(t.topicIDsSortedByName))
	for i, id := range t.topicIDsSortedByName {
		topics[i] = *t.topics[id]
	}
	return topics
}

// Partition returns the state of a partition. The returned State is immutable: later changes
// replace it in the table.
func (t *Table) Partition(id ID) (*State, bool) {
	topic, ok := t.topics[id.Topic]
	if !ok || id.Partition < 0 || int(id.Partition) >= len(topic.Partitions) {
		return nil, false
	}
	return topic.Partitions[id.Partition], true
}

// MinISR returns the minimum number of in-sync replicas needed to commit a record in the partition:
// the topic's MinISR, capped at the number of replicas. It returns 0 if the partition does not
// exist, and 1 while a [Recovery] has waived its MinISR.
func (t *Table) MinISR(id ID) int {
	s, ok := t.Partition(id)
	if !ok {
		return 0
	}
	if t.minISRWaived[id] {
		return 1
	}
	return s.effectiveMinISR(t.topics[id.Topic].Config.MinISR)
}

// PartitionsOf returns the partitions that have the broker as a replica, in the
// order of [ID.Compare].
func (t *Table) PartitionsOf(broker BrokerID) []ID {
	var ids []ID
	for id, s := range t.All() {
		if slices.Contains(s.Replicas, broker) {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, ID.Compare)
	return ids
}

func (t *Table) findBroker(id BrokerID) (int, bool) {
	i := sort.Search(len(t.brokers), func(i int) bool { return t.brokers[i].ID >= id }) // sort.Search avoids copying each Broker
	return i, i < len(t.brokers) && t.brokers[i].ID == id
}

// addTopic adds a topic whose name and ID are not in use.
func (t *Table) addTopic(topic Topic) {
	name := topic.Config.Name
	t.topics[topic.ID] = &topic
	t.topicIDsByName[foldTopicNameCase(name)] = topic.ID
	i, _ := slices.BinarySearchFunc(t.topicIDsSortedByName, name, func(id UUID, name string) int {
		return cmp.Compare(t.topics[id].Config.Name, name)
	})
	t.topicIDsSortedByName = slices.Insert(t.topicIDsSortedByName, i, topic.ID)
}

// removeTopic removes an existing topic.
func (t *Table) removeTopic(topic *Topic) {
	delete(t.topics, topic.ID)
	delete(t.creationOffsets, topic.ID)
	delete(t.replication, topic.ID)
	if t.restored[topic.ID] != "" {
		t.restored[topic.ID] = ""
	}
	for n := range topic.Partitions {
		delete(t.pinnedLeaders, ID{topic.ID, PartitionID(n)})
		delete(t.placements, ID{topic.ID, PartitionID(n)})
		delete(t.outages, ID{topic.ID, PartitionID(n)})
		delete(t.minISRWaived, ID{topic.ID, PartitionID(n)})
	}
	delete(t.topicIDsByName, foldTopicNameCase(topic.Config.Name))
	t.topicIDsSortedByName = slices.DeleteFunc(t.topicIDsSortedByName, func(id UUID) bool { return id == topic.ID })
}
