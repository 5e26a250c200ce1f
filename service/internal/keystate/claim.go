package keystate

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/partition/topics"
)

// ErrConflict means that the program's declaration does not fit the existing state topic.
var ErrConflict = errors.New("conflicting state")

// ErrForeignClaim is the [ErrConflict] of a state that belongs to another group or input.
var ErrForeignClaim = fmt.Errorf("%w", ErrConflict)

// ErrDeleted means that a state topic was deleted after it had been claimed.
var ErrDeleted = errors.New("the state topic was deleted")

var errTooFewPartitions = errors.New("too few partitions")

// NeedsOperator reports whether err keeps handlers from using a state until a person acts.
func NeedsOperator(err error) bool {
	return errors.Is(err, ErrConflict) || errors.Is(err, ErrDeleted) || errors.Is(err, ErrProgressLost) ||
		errors.Is(err, ErrInputReplaced) || errors.Is(err, errTooFewPartitions)
}

// A claim is a record of a state's owner topic. That is a separate topic so that it survives the
// deletion of the state, and so that the state's readers see only values.
type claim struct {
	Group      string `json:"group"`
	Input      string `json:"input"`
	State      string `json:"state"`      // the name of the owner topic may have only its beginning
	Partitions int    `json:"partitions"` // over which the keys are spread, however many are added later
	StateID    string `json:"state_id"`
	OwnerID    string `json:"owner_id"` // of the owner topic; outdated after a restore with new IDs

	FormerGroup string `json:"former_group,omitempty"` // whose claim this one replaces
}

// nextClaim returns the claim that holds after a further record of the owner topic. The first claim for
// each ID of that topic wins, until its group is renamed. nil means that there is none.
func nextClaim(current *claim, record []byte) *claim {
	var c claim
	if json.Unmarshal(record, &c) != nil || c.Partitions < 1 || current != nil && current.OwnerID == c.OwnerID && (c.FormerGroup == "" || c.FormerGroup != current.Group) {
		return current
	}
	return &c
}

// check returns an error unless the claim lets the handlers use the topics with the given IDs. stateID
// is empty if the state topic does not exist.
func (c *claim) check(n Names, stateID, ownerID string) error {
	if err := c.checkOwner(n); err != nil {
		return err
	}
	recreated := stateID != c.StateID && ownerID == c.OwnerID
	switch {
	case stateID != "" && !recreated:
		return nil
	case isProcess(n):
		return fmt.Errorf("%w, so the values and timers of %q are gone; %s", ErrDeleted, n.State, deploy.StartOver(n.descriptor()))
	}
	return fmt.Errorf("%w, so the values of %q no longer match the progress of group %q; restore the whole service from a backup, or compute them again, which repeats the output: delete topic %[2]q if it exists, reset the group to the start, and then delete topic %[4]q",
		ErrDeleted, n.State, n.Group, topics.StateOwnerTopic(n.State))
}

// checkOwner returns [ErrForeignClaim] if the claim is that of other handlers.
func (c *claim) checkOwner(n Names) error {
	if c.Group == n.Group && c.Input == n.Input {
		return nil
	}
	change := deploy.Change{Former: c.descriptor(), Current: n.descriptor(), Claim: deploy.SameState}
	return fmt.Errorf("%w: %w", ErrForeignClaim, change.Check())
}
