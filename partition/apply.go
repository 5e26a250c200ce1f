package partition

import (
	"bytes"
	"maps"
	"slices"
)

// A recordApplier applies the records of one [Table.Apply] call and collects the changes.
type recordApplier struct {
	*Table
	changedPartitions          map[ID]bool
	changedBrokers             map[BrokerID]bool
	changedTopics              map[UUID]bool
	topicsWithClonedPartitions map[UUID]bool // topics whose Partitions slice this call has already copied
}

// apply applies one record. It returns false if the record's preconditions do not hold.
func (a *recordApplier) apply(rec Record) bool {
	switch r := rec.(type) {
	case RegisterBroker:
		return a.registerBroker(r)
	case ChangeBroker:
		return a.changeBroker(r)
	case CreateTopic:
		return a.createTopic(r)
	case ChangeTopic:
		return a.changeTopic(r)
	case ChangePartition:
		return a.changePartition(r)
	case DeleteTopic:
		return a.deleteTopic(r)
	case AddPartitions:
		return a.addPartitions(r)
	case SetLevel:
		return a.setMetadataLevel(r)
	case RemoveBroker:
		return a.removeBroker(r)
	case PinLeader:
		return a.pinLeader(r)
	case SetResize:
		return a.setResize(r)
	case RestoreTopic:
		return a.restoreTopic(r)
	case FinishRestore:
		return a.finishRestore(r)
	case SetPlacement:
		return a.setPlacement(r)
	case SetVoterPlacement:
		a.voterPlacement = r.Placement
		return true
	case ConfirmDeletions:
		a.confirmDeletions(r)
		return true
	case BeginOutage:
		return a.beginOutage(r)
	case EndOutages:
		a.endOutages(r)
		return true
	case ChangeACLs:
		return a.changeACLs(r)
	default:
		return false
	}
}

func (a *recordApplier) registerBroker(r RegisterBroker) bool {
	b := r.Broker
	b.Epoch, b.Fenced, b.Stopping, b.Full = BrokerEpoch(a.lastAppliedOffset), true, false, false
	i, known := a.findBroker(b.ID)
	switch {
	case b.ID < 1 || known && a.brokers[i].Epoch >= b.Epoch:
		return false
	case known:
		a.brokers[i] = b
	default:
		a.brokers = slices.Insert(a.brokers, i, b)
	}
	a.changedBrokers[b.ID] = true
	a.trackFencing(b)
	for _, id := range r.Suspect {
		s, ok := a.Partition(id)
		if ok && (slices.Contains(s.ISR, b.ID) || slices.Contains(s.ELR, b.ID)) {
			a.setPartitionState(id, s.withPossiblyIncompleteReplica(b.ID, a.MinISR(id)))
		}
	}
	return true
}

func (a *recordApplier) changeBroker(r ChangeBroker) bool {
	i, ok := a.findBroker(r.ID)
	if !ok || a.brokers[i].Epoch != r.Epoch {
		return false
	}
	b := &a.brokers[i]
	if b.Fenced != r.Fenced || b.Stopping != r.Stopping || b.Full != r.Full {
		b.Fenced, b.Stopping, b.Full = r.Fenced, r.Stopping, r.Full
		a.changedBrokers[r.ID] = true
		a.trackFencing(*b)
	}
	return true
}

func (a *recordApplier) removeBroker(r RemoveBroker) bool {
	i, ok := a.findBroker(r.ID)
	if !ok || a.brokers[i].Epoch != r.Epoch || !a.brokers[i].Fenced || len(a.PartitionsOf(r.ID)) > 0 {
		return false
	}
	a.brokers = slices.Delete(a.brokers, i, i+1)
	delete(a.deletionBacklogs, r.ID)
	a.changedBrokers[r.ID] = true
	return true
}

func (a *recordApplier) createTopic(r CreateTopic) bool {
	topic := r.Topic
	if _, taken := a.TopicLike(topic.Config.Name); taken || topic.Config.Name == "" {
		return false
	}
	if a.TopicIDUsed(topic.ID) || topic.ID == (UUID{}) {
		return false
	}
	if !a.validNewPartitions(topic.Partitions, r.Members) {
		return false
	}
	topic.Partitions = slices.Clone(topic.Partitions)
	a.addTopic(topic)
	a.recordTopicCreation(&topic)
	a.recordPartitionCreationOffsets(topic.ID, 0)
	a.waiveMinISROfNewPartitions(&topic, 0)
	a.changedTopics[topic.ID], a.topicsWithClonedPartitions[topic.ID] = true, true
	for i := range topic.Partitions {
		a.changedPartitions[ID{topic.ID, PartitionID(i)}] = true
	}
	return true
}

// validNewPartitions reports whether the states of new partitions are valid and their brokers meet
// the preconditions of [CreateTopic].
func (a *recordApplier) validNewPartitions(states []*State, members []Member) bool {
	for _, m := range members {
		if b, ok := a.Broker(m.ID); !ok || b.Epoch != m.Epoch {
			return false
		}
	}
	for _, s := range states {
		if s == nil || s.Validate() != nil {
			return false
		}
		for _, id := range s.Replicas {
			b, ok := a.Broker(id)
			if !ok || slices.Contains(s.ISR, id) && (b.Fenced || !hasMember(members, id)) {
				return false
			}
		}
	}
	return true
}

func (a *recordApplier) deleteTopic(r DeleteTopic) bool {
	topic, ok := a.topics[r.Topic]
	if !ok {
		return false
	}
	a.trackDeletion(r.Topic)
	a.removeTopic(topic)
	a.changedTopics[r.Topic] = true
	for i := range topic.Partitions {
		a.changedPartitions[ID{r.Topic, PartitionID(i)}] = true
	}
	return true
}

func (a *recordApplier) addPartitions(r AddPartitions) bool {
	topic, ok := a.topics[r.Topic]
	if !ok || topic.Config.KeyHistory || len(topic.Partitions) != r.Expect || len(r.Partitions) == 0 || !a.validNewPartitions(r.Partitions, r.Members) {
		return false
	}
	changed := *topic
	changed.Partitions = slices.Concat(topic.Partitions, r.Partitions)
	changed.Config.Partitions = len(changed.Partitions)
	a.topics[r.Topic] = &changed
	a.recordPartitionCreationOffsets(r.Topic, r.Expect)
	a.waiveMinISROfNewPartitions(&changed, r.Expect)
	a.changedTopics[r.Topic], a.topicsWithClonedPartitions[r.Topic] = true, true
	for i := r.Expect; i < len(changed.Partitions); i++ {
		a.changedPartitions[ID{r.Topic, PartitionID(i)}] = true
	}
	return true
}

func (a *recordApplier) changeTopic(r ChangeTopic) bool {
	topic, ok := a.topics[r.Topic]
	if !ok || topic.Config != r.Expect || topic.KafkaConfigs != r.ExpectKafkaConfigs {
		return false
	}
	unchanged := r.Config == r.Expect && r.KafkaConfigs == r.ExpectKafkaConfigs
	if unchanged || r.Config.MinISR < 1 || !r.Config.canReplace(r.Expect) {
		return false
	}
	newMinISR, oldMinISR := r.Config.MinISR, r.Expect.MinISR
	for _, s := range topic.Partitions {
		if newMinISR > oldMinISR && newMinISR > len(s.ISR) {
			return false
		}
	}
	changed := *topic
	changed.Config, changed.KafkaConfigs = r.Config, r.KafkaConfigs
	changed.FormerlyCompacted = topic.EverCompacted() && !r.Config.Compact
	a.recordTopicChange(r)
	a.topics[r.Topic] = &changed
	a.changedTopics[r.Topic] = true
	for i, s := range topic.Partitions {
		if newMinISR != oldMinISR {
			a.setPartitionState(ID{r.Topic, PartitionID(i)}, s.withMinISR(newMinISR))
		}
	}
	return true
}

func (a *recordApplier) changePartition(r ChangePartition) bool {
	s, ok := a.Partition(r.ID)
	if !ok || !r.State.isValidSuccessorOf(*s) {
		return false
	}
	for _, m := range r.Members {
		b, ok := a.Broker(m.ID)
		switch {
		case !ok || b.Epoch != m.Epoch || b.Fenced:
			return false
		}
	}
	for _, id := range r.State.newISRMembersAndLeader(*s) {
		if !hasMember(r.Members, id) {
			return false
		}
	}
	a.updatePlacement(r.ID, s, &r.State)
	a.setPartitionState(r.ID, r.State)
	a.updateOutage(r.ID, s, &r.State)
	return true
}

// setPartitionState replaces the state of an existing partition, without modifying any value that
// the table has returned earlier.
func (a *recordApplier) setPartitionState(id ID, s State) {
	topic := a.topics[id.Topic]
	if !a.topicsWithClonedPartitions[id.Topic] {
		topic.Partitions = slices.Clone(topic.Partitions)
		a.topicsWithClonedPartitions[id.Topic] = true
	}
	topic.Partitions[id.Partition] = &s
	a.endMinISRWaiverIfSatisfied(id, &s)
	a.changedPartitions[id] = true
}

func hasMember(members []Member, id BrokerID) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return m.ID == id })
}

func sortedKeys[T comparable](set map[T]bool, compare func(a, b T) int) []T {
	return slices.SortedFunc(maps.Keys(set), compare)
}

func compareUUID(a, b UUID) int { return bytes.Compare(a[:], b[:]) }
