package partition

// A State is the replication state of one partition, as agreed by the controllers. It is immutable:
// a change produces a new State, and its slices are never modified.
type State struct {
	Replicas       []BrokerID // in order of preference; replicas being removed come last
	Origin         []BrokerID // replicas before the ongoing reassignment; nil if there is none
	Target         []BrokerID // replicas after the reassignment; nil if Origin is nil
	ISR            []BrokerID // in-sync replicas; sorted, like ELR and LastKnownELR
	ELR            []BrokerID // eligible leader replicas: not in sync, but hold all committed records
	LastKnownELR   []BrokerID // were last in the ISR or ELR, but may have lost records
	Leader         BrokerID   // NoBroker if the partition has no leader
	Epoch          Epoch      // leader epoch, incremented at every change of leader
	PartitionEpoch PartitionEpoch

	// Recovering is set from an unclean election, in which an operator chose a possibly incomplete
	// replica, until a leader reports that it has taken over. Meanwhile the ISR has at most one
	// member.
	Recovering bool

	// LossyEpoch is the leader epoch started by the most recent election that may have lost records
	// (see Balanced and Unclean in [Change]), or zero if there was none. It is Epoch+1 until the
	// leader of that epoch is elected.
	LossyEpoch Epoch
}

// Adding returns the replicas that the ongoing reassignment adds, in ascending order.
func (s State) Adding() []BrokerID { return setDifference(s.Target, s.Origin) }

// Removing returns the replicas that the ongoing reassignment removes once the added ones are in
// sync, in ascending order.
func (s State) Removing() []BrokerID {
	if s.Target == nil {
		return nil
	}
	return setDifference(s.Replicas, s.Target)
}

// A Broker is the registration of a broker in the cluster metadata.
type Broker struct {
	ID          BrokerID
	Epoch       BrokerEpoch
	Addr        string // address of the broker's transport
	Rack        string
	Directory   UUID // identifies the data directory
	Incarnation UUID // identifies the running process
	Fenced      bool // may neither be a leader nor be in an ISR
	Stopping    bool // in controlled shutdown
	Full        bool // disk is full; avoided as leader or ISR member while others are available
	VoterOnly   bool // hosts no partition replicas
}

// A Topic holds a topic's ID, its configuration with defaults applied, and the state of its
// partitions.
type Topic struct {
	ID         UUID
	Config     TopicConfig
	Partitions []*State // indexed by PartitionID; each State is immutable

	// KafkaConfigs lists the configs that Kafka clients have set, in a format of the Kafka listener.
	// Brokers only store it: the topic's behavior depends on Config alone.
	KafkaConfigs string

	// FormerlyCompacted is set once compaction has been turned off. See [Topic.EverCompacted].
	FormerlyCompacted bool
}

// EverCompacted reports whether compaction may have removed records of the topic. The rules that
// protect compacted logs still apply after compaction has been turned off.
func (t Topic) EverCompacted() bool { return t.Config.Compact || t.FormerlyCompacted }
