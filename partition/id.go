package partition

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/samsalog/samsa/log"
)

// A BrokerID identifies a broker and stays the same across restarts. Valid IDs start at 1.
type BrokerID int32

// NoBroker is the zero BrokerID. It means "no broker", as in the Leader field of a leaderless
// partition.
const NoBroker BrokerID = 0

// A BrokerEpoch identifies one incarnation of a broker. It is the metadata log offset of the record
// that registered the incarnation, so it increases with every registration.
type BrokerEpoch int64

// UnknownBrokerEpoch is used in a proposed ISR for a member whose broker epoch the leader does not
// know yet.
const UnknownBrokerEpoch BrokerEpoch = -1

// Epoch is a partition's leader epoch.
type Epoch = log.Epoch

// A PartitionEpoch is the version of a partition's [State]. It increases with every change.
type PartitionEpoch int32

// A UUID permanently identifies a topic, a data directory, a broker incarnation or a cluster. The
// zero UUID means "none".
type UUID [16]byte

func (u UUID) String() string { return hex.EncodeToString(u[:]) }

// WithStartCount returns the incarnation ID u with its last eight bytes replaced by n, the number
// of times that a broker has been started in its data directory (from 1). The count orders
// incarnations: a message from a dead process may arrive after its successor has registered, and
// must be recognized as stale.
func (u UUID) WithStartCount(n uint64) UUID {
	binary.BigEndian.PutUint64(u[8:], n)
	return u
}

// StartCount returns the count that [UUID.WithStartCount] stored in u.
func (u UUID) StartCount() uint64 { return binary.BigEndian.Uint64(u[8:]) }

// Before reports whether u is an earlier incarnation than other, which must be from the same data
// directory. It returns false if u has no start count.
func (u UUID) Before(other UUID) bool {
	return u.StartCount() != 0 && u.StartCount() < other.StartCount()
}

// A PartitionID is the index of a partition within its topic, starting at 0.
type PartitionID int32

// An ID permanently identifies a partition. A topic that is deleted and created again under the
// same name has a different Topic UUID.
type ID struct {
	Topic     UUID
	Partition PartitionID
}

// Compare orders IDs by topic, then by partition. It returns a negative number, zero or a positive
// number if id is less than, equal to or greater than other.
func (id ID) Compare(other ID) int {
	if id.Topic == other.Topic {
		return cmp.Compare(id.Partition, other.Partition)
	}
	return bytes.Compare(id.Topic[:], other.Topic[:])
}

func (id ID) String() string { return fmt.Sprintf("%s/%d", id.Topic, id.Partition) }
