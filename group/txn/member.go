package txn

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// This file has rule T18.

// memberOwnerPrefix distinguishes the token of a member from a random one. Tokens are stored, so neither it
// nor the digest in [MemberOwner] may change.
const memberOwnerPrefix = "member\x00"

// MemberOwner returns the [InitRequest.Owner] that makes a member of a group the owner of a generated ID.
// The ID must be in the group's partition (rule T15), and the member must repeat aborted transactions.
func MemberOwner(group, member string) (owner partition.UUID) {
	digest := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(group), group, member))
	n := copy(owner[:], memberOwnerPrefix)
	copy(owner[n:], digest[:])
	return owner
}

// IsMemberOwner reports whether an owner's token comes from [MemberOwner].
func IsMemberOwner(owner partition.UUID) bool {
	return bytes.HasPrefix(owner[:], []byte(memberOwnerPrefix))
}

// Owner returns the token of the latest Init.
func (c *Coordinator) Owner() partition.UUID { return c.owner }

// WatchesBrokers reports whether [BrokersChanged] can have an effect.
func (c *Coordinator) WatchesBrokers() bool { return c.Unfinished() || c.abortedForFence }

// mayAbortOnSuspicion reports whether there is a transaction without a verdict that its owner would repeat.
func (c *Coordinator) mayAbortOnSuspicion() bool { return c.phase == Open && IsMemberOwner(c.owner) }

func (c *Coordinator) handleMemberAbsent() {
	if c.mayAbortOnSuspicion() {
		c.forceAbort("its owner is no longer a member of its group")
	}
}

// handleBrokersChanged aborts only one transaction for each fence, because a fenced broker's process may
// keep its partitions, and must then be able to commit.
func (c *Coordinator) handleBrokersChanged(brokers []partition.Broker) {
	switch {
	case c.phase == Open && c.home.ProcessExited(brokers):
		c.forceAbort("the process of its owner has ended")
	case !c.home.isFenced(brokers):
		c.abortedForFence = false
	case c.mayAbortOnSuspicion() && !c.abortedForFence:
		c.abortedForFence = true
		c.forceAbort("the broker in its owner's process is fenced")
	}
}

// isFenced reports whether the process has a broker that is fenced.
func (h Home) isFenced(brokers []partition.Broker) bool {
	return slices.ContainsFunc(brokers, func(b partition.Broker) bool {
		return b.Fenced && h == Home{Broker: b.ID, Directory: b.Directory, Incarnation: b.Incarnation}
	})
}
