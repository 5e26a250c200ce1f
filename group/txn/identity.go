package txn

import (
	"math"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
)

// An Identity is the producer ID and epoch under which the owner of a transactional ID writes. The
// zero Identity means none, because a coordinator never issues ID 0.
type Identity struct {
	ID    int64
	Epoch int16
}

// ProducerID turns a random number into a positive producer ID for a coordinator in the given
// partition of the offsets topic (rule T1).
func ProducerID(random uint64, p partition.PartitionID, partitions int) int64 {
	n := uint64(max(partitions, 1))
	return int64((1+random%(math.MaxInt64/n-1))*n + uint64(p))
}

// PartitionOfProducer returns the partition of the offsets topic that has issued a producer ID.
func PartitionOfProducer(id int64, partitions int) partition.PartitionID {
	return partition.PartitionID(uint64(id) % uint64(max(partitions, 1)))
}

// RandomNamePrefix begins the transactional IDs that clients generate. They expire sooner than
// those that an application has chosen, and all need the same permission.
const RandomNamePrefix = "__random-"

// IsRandomName reports whether a client has generated a transactional ID.
func IsRandomName(name string) bool { return strings.HasPrefix(name, RandomNamePrefix) }

// ValidName reports whether name can be a transactional ID.
func ValidName(name string) bool { return name != "" && len(name) <= partition.MaxTransactionalID }

// A Participant is a partition that a transaction writes to or, if Group is set, a group whose
// offsets it commits.
type Participant struct {
	Partition partition.ID
	Group     string
}

// A Home identifies the broker process in which a client is embedded, like group.Home. It is zero
// for a remote client, unless it holds the [Principals] of a generated ID.
type Home struct {
	Broker      partition.BrokerID
	Directory   partition.UUID
	Incarnation partition.UUID
}

// ProcessExited reports whether the process has certainly ended. That is the case once a later
// incarnation has registered with the same directory, because only one process at a time can have a
// directory open.
//
// Nothing weaker is proof. A fenced broker may be alive but unreachable, and its clients may still
// be working. A broker with another directory may be running at the same time.
func (h Home) ProcessExited(brokers []partition.Broker) bool {
	i := slices.IndexFunc(brokers, func(b partition.Broker) bool { return b.ID == h.Broker })
	return i >= 0 && h.Directory == brokers[i].Directory && h.Incarnation.Before(brokers[i].Incarnation)
}
