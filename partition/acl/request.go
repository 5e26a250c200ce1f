package acl

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
)

// A ChangeRequest asks the controller to change the cluster's policy.
type ChangeRequest struct {
	Seen   int64 // the newest metadata offset that the sender knows
	Change Change

	// Restore marks Change as a policy from a backup. It is ignored if the cluster has both a policy and topics,
	// so that a slow participant of a recovery cannot undo a later revocation.
	Restore bool

	// Sender is nil if the client is not subject to ACLs. Only that fact is encoded, and the broker fills in the
	// identity. It serves [ChangeRequest.CheckLockout], and plays no part in authorization.
	Sender *Caller
}

// CheckDenials returns an error if m creates a denial that the resulting policy would not enforce. A restore
// may do so, because it reproduces a policy as it was.
func (m *ChangeRequest) CheckDenials(next *Policy) error {
	if m.Restore || next.Enforced() || !m.Change.CreatesDenial() {
		return nil
	}
	return errors.New("a denial would have no effect, because ACLs are not enforced; run `samsa acl enforce on` first")
}

// CheckLockout returns an error if the step from old to next switches enforcement on, and leaves the sender
// unable to switch it off again or to finish its restore.
func (m *ChangeRequest) CheckLockout(old, next *Policy) error {
	if m.Sender == nil || old.Enforced() {
		return nil
	}
	err := next.Check(*m.Sender, Alter, ClusterResource)
	if err == nil && m.Restore {
		err = next.CheckAll(*m.Sender, Describe, Topic)
	}
	switch {
	case err == nil:
		return nil
	case m.Restore:
		return fmt.Errorf("the restored ACLs would lock this client out: %w; connect as one of their super users, or through a broker's admin socket", err)
	}
	return fmt.Errorf("enforcement would lock this client out: %w; make it a super user first, or connect through a broker's admin socket", err)
}

// Layout implements [wire.Message].
func (m *ChangeRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	m.Change.Layout(c)
	c.Bool(&m.Restore)
	c.HasValue(&m.Sender)
}
