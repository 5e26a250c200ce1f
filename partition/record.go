package partition

import "github.com/samsalog/samsa/log"

// A Record is one change to the cluster metadata, as agreed by the controllers. All record types
// are defined in this package. A record describes a result rather than a command, so applying it to
// a [Table] is deterministic. A record whose preconditions no longer hold is skipped.
type Record interface{ record() }

type (
	// RegisterBroker registers Broker as fenced, replacing any registration with the same ID.
	// Broker.Epoch is ignored: the epoch is the offset of the entry that contains the record. In
	// each partition listed in Suspect, the broker may have lost records, so it leaves the ISR and
	// ELR and is kept only in LastKnownELR. If it was the leader of such a partition, the partition
	// becomes leaderless. The record is skipped if the same entry has already registered the
	// broker.
	RegisterBroker struct {
		Broker  Broker
		Suspect []ID
	}

	// ChangeBroker sets the status flags of one incarnation of a broker. It is skipped if the
	// broker is not registered with Epoch.
	ChangeBroker struct {
		ID       BrokerID
		Epoch    BrokerEpoch
		Fenced   bool
		Stopping bool
		Full     bool
	}

	// CreateTopic creates a topic and its partitions. It is skipped if the ID has been used (see
	// [Table.TopicIDUsed]), if the name (ignoring case) is taken, if a member is not registered with
	// the given epoch, if a replica is not registered, or if an ISR member is fenced or missing from
	// Members.
	CreateTopic struct {
		Topic   Topic
		Members []Member // the brokers of all replicas
	}

	// RestoreTopic creates a topic with a restore mark; see restore.go. It is skipped under the
	// conditions of CreateTopic, or if Mark is empty.
	RestoreTopic struct {
		CreateTopic
		Mark string
	}

	// FinishRestore removes a restore mark from all topics that have it. It is skipped if there are
	// none.
	FinishRestore struct{ Mark string }

	// ChangeTopic replaces a topic's configuration. The name, number of partitions, durability and
	// key hash must stay the same, and KeyHistory must stay on. If MinISR changes, the ELR of each
	// partition is cleared, and its members move to LastKnownELR unless the ISR satisfies the new value.
	// Each partition epoch is then incremented too, so a broker that knows the new epoch also knows the
	// new MinISR.
	//
	// The record is skipped if the topic does not exist, if Expect and ExpectKafkaConfigs are not
	// its current configuration, or if MinISR would be raised above the ISR size of any partition.
	ChangeTopic struct {
		Topic  UUID
		Expect TopicConfig
		Config TopicConfig

		ExpectKafkaConfigs, KafkaConfigs string // see Topic.KafkaConfigs
	}

	// DeleteTopic removes a topic and its partitions. The topic ID is never reused. The record is
	// skipped if the topic does not exist.
	DeleteTopic struct{ Topic UUID }

	// AddPartitions appends partitions to a topic that has Expect partitions. It is skipped if the
	// topic does not exist, has KeyHistory or a different number of partitions, or if the new
	// partitions fail the checks of [CreateTopic].
	AddPartitions struct {
		Topic      UUID
		Expect     int
		Partitions []*State
		Members    []Member // the brokers of all replicas
	}

	// RemoveBroker unregisters a broker that has left permanently. It is skipped if the broker is
	// not registered with Epoch, is not fenced, or is still a replica of a partition.
	RemoveBroker struct {
		ID    BrokerID
		Epoch BrokerEpoch
	}

	// PinLeader records that an operator has chosen Leader for a partition, so that automatic
	// balancing does not move the leadership elsewhere. NoBroker removes the pin. The record is
	// skipped if the partition does not exist, if it changes nothing, or if Leader is a broker that
	// does not lead the partition.
	PinLeader struct {
		ID     ID
		Leader BrokerID
	}

	// SetResize replaces the cluster's [Resize]. If that is running, the record also starts a
	// [ReplicationHistory] for each topic that has none. It is skipped unless Resize.Version is the
	// current version plus one.
	SetResize struct{ Resize Resize }

	// SetPlacement replaces a partition's [Placement]. It is skipped if the partition does not exist.
	SetPlacement struct {
		ID        ID
		Placement Placement
	}

	// SetVoterPlacement replaces the cluster's [VoterPlacement].
	SetVoterPlacement struct{ Placement VoterPlacement }

	// ConfirmDeletions records that a broker has removed its replicas of the topics that were deleted
	// up to the offset Through; see deletions.go.
	ConfirmDeletions struct {
		Broker  BrokerID
		Through log.Offset
	}

	// BeginOutage records that a broker has failed while it was in sync, in each Synced partition with
	// three or more replicas that has it in the ISR; see outage.go. It is skipped if the broker is not
	// registered with that epoch.
	BeginOutage struct{ Broker Member }

	// EndOutages records that a broker has outlived the failures in the partitions that it leads with
	// at least MinISR replicas in sync.
	EndOutages struct{ Leader BrokerID }

	// SetLevel raises the metadata level; see [NewestLevel]. It is skipped if the table is already
	// at or above that level.
	SetLevel struct{ Level int32 }

	// ChangePartition replaces a partition's state. It is skipped unless all of the following hold:
	//   - The current partition epoch is State.PartitionEpoch-1.
	//   - Every broker in Members is unfenced and registered with the given epoch.
	//   - Members includes every broker that the change adds to the ISR or elects.
	//   - State is valid, and its leader epoch is the current one plus one, or unchanged if the
	//     leader is unchanged.
	ChangePartition struct {
		ID      ID
		State   State
		Members []Member // the brokers that the change adds to the ISR or elects
	}
)

func (RegisterBroker) record()  {}
func (ChangeBroker) record()    {}
func (CreateTopic) record()     {}
func (ChangeTopic) record()     {}
func (ChangePartition) record() {}
func (DeleteTopic) record()     {}
func (AddPartitions) record()   {}
func (SetLevel) record()        {}
func (RemoveBroker) record()    {}
func (PinLeader) record()       {}
func (SetResize) record()       {}
func (RestoreTopic) record()    {}
func (FinishRestore) record()   {}

func (SetPlacement) record()      {}
func (SetVoterPlacement) record() {}
func (BeginOutage) record()       {}
func (EndOutages) record()        {}
func (ConfirmDeletions) record()  {}

// A Member identifies one incarnation of a broker.
type Member struct {
	ID    BrokerID
	Epoch BrokerEpoch
}
