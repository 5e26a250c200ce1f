package keystate

import (
	"context"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/rename"
)

// FindClaimed returns a binding for [Binding.Rename] if the handlers with these names have the claim, or nil.
func FindClaimed(ctx context.Context, client *samsa.Client, names Names) (_ *Binding, err error) {
	b := &Binding{Names: names, client: client, router: unexported.Router(client)}
	if b.owner, err = b.router.Find(ctx, topics.StateOwnerTopic(b.State)); errors.Is(err, samsa.ErrUnknownTopic) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	c, _, err := b.readOwnerTopic(ctx, -1)
	if err != nil || c == nil || c.Group != b.Group {
		return nil, err
	}
	b.Partitions = c.Partitions
	return b, b.checkClaim(ctx, c)
}

// FindHolder returns the group that has the claim, if the named handlers may take that over, or "". They may if
// their own group or formerGroup has had the claim, whatever renames have followed.
func FindHolder(ctx context.Context, client *samsa.Client, names Names, formerGroup string) (_ string, err error) {
	b := &Binding{client: client, router: unexported.Router(client)}
	if b.owner, err = b.router.Find(ctx, topics.StateOwnerTopic(names.State)); errors.Is(err, samsa.ErrUnknownTopic) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	var c *claim
	related := false
	err = b.scan(ctx, b.owner, 0, -1, func(rec samsa.Record) {
		if c = nextClaim(c, rec.Value); c != nil {
			related = related || c.Group == names.Group || c.Group == formerGroup
		}
	})
	if err != nil || !related || c.Group == names.Group || c.Input != names.Input {
		return "", err
	}
	return c.Group, nil
}

// Rename moves the group's progress and its claim to another group, whose requeue topic must exist. It can be
// repeated after any step.
//
// The deletion of the group fails if a member has joined. A later one finds no offsets, and stops at
// [Binding.CheckProgress]. The marks stay, so the new group does not start without offsets either.
func (b *Binding) Rename(ctx context.Context, group string) error {
	if err := (rename.Handlers{Client: b.client, Group: group, Topics: []string{b.Input}}).MoveFrom(ctx, b.Group); err != nil {
		return err
	}
	_, err := b.appendRecord(ctx, claim{
		Group: group, FormerGroup: b.Group, Input: b.Input, State: b.State,
		Partitions: b.Partitions, StateID: b.state.ID.String(), OwnerID: b.owner.ID.String(),
	})
	return err
}
