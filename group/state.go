package group

// A GroupEpoch increases whenever a group's members, subscriptions or topics change. The assignment
// epoch is the group epoch for which the current target assignment was computed.
type GroupEpoch int32

// A State is a member's progress towards its target assignment.
type State uint8

// The states of a member (KIP-848).
const (
	Stable     State = iota // the member has its whole target and nothing to revoke
	Unrevoked               // the member must revoke partitions first
	Unreleased              // other members have yet to revoke part of its target
)

// String returns the state's name.
func (s State) String() string {
	switch s {
	case Stable:
		return "stable"
	case Unrevoked:
		return "unrevoked"
	case Unreleased:
		return "unreleased"
	}
	return "unknown"
}

// A Status summarizes the state of a group.
type Status uint8

// The statuses of a group.
const (
	Empty       Status = iota // the group has no members
	Assigning                 // the target assignment is older than the group epoch
	Reconciling               // some member is not yet stable at the assignment epoch
	Settled                   // every member is stable at the assignment epoch
)

// String returns the status's name.
func (s Status) String() string {
	switch s {
	case Empty:
		return "empty"
	case Assigning:
		return "assigning"
	case Reconciling:
		return "reconciling"
	case Settled:
		return "stable"
	}
	return "unknown"
}
