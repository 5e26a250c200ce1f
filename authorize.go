package samsa

import (
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/transport"
)

// A Request is what a client wants to do. See [Config.Authorize].
type Request struct {
	// Peer is the client, as the transport has verified it. Peer.Name is the first name of its
	// certificate. The zero value means that the transport verifies no clients.
	Peer transport.Peer

	Operation Operation
	Topic     string // empty: the operation is not about one topic
	Group     string // empty: the operation is not about one group
}

// An Operation is a kind of [Request].
type Operation string

// The operations. A producer needs OpWrite. A consumer needs OpRead, and OpJoin if it has a group.
const (
	OpRead     Operation = "read"     // read the records of a topic
	OpWrite    Operation = "write"    // write records to a topic
	OpCreate   Operation = "create"   // create a topic
	OpAlter    Operation = "alter"    // change the configuration of a topic, or add partitions
	OpDelete   Operation = "delete"   // delete a topic, or its oldest records
	OpJoin     Operation = "join"     // be a member of a group, and commit for it
	OpDescribe Operation = "describe" // see the offsets of a topic, the members of a group, or the names of all groups
	OpOperate  Operation = "operate"  // move replicas, leadership and votes
)

// adaptAuthorize converts Config.Authorize to the form that internal packages use. It returns nil
// if authorize is nil.
func adaptAuthorize(authorize func(Request) error) cluster.AuthorizeFunc {
	if authorize == nil {
		return nil
	}
	return func(peer transport.Peer, op, topic, group string) error {
		return authorize(Request{Peer: peer, Operation: Operation(op), Topic: topic, Group: group})
	}
}
