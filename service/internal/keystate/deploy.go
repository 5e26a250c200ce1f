package keystate

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// descriptor omits the inputs of a process, of which a state knows only the inbox.
func (n Names) descriptor() deploy.Descriptor {
	if isProcess(n) {
		return deploy.Descriptor{Name: n.Group, Kind: deploy.Process, State: n.State}
	}
	return deploy.Descriptor{Name: n.Group, Kind: deploy.Handler, Inputs: []string{n.Input}, State: n.State}
}

func (c *claim) descriptor() deploy.Descriptor { return Names{c.Group, c.Input, c.State}.descriptor() }

// CheckOwner returns [ErrForeignClaim] if [Bind] would. It changes nothing.
func CheckOwner(ctx context.Context, client *samsa.Client, names Names) error {
	b := &Binding{client: client, router: unexported.Router(client)}
	var exists bool
	if b.owner, exists = b.router.View.Topic(topics.StateOwnerTopic(names.State)); !exists {
		return nil
	}
	c, _, err := b.readOwnerTopic(ctx, -1)
	if err != nil || c == nil {
		return err
	}
	return c.checkOwner(names)
}

// FormerState returns another state that the group has claimed, if the bound one has counted no record
// yet. It returns "" if the client can read no such claim.
func (b *Binding) FormerState(ctx context.Context) string {
	if len(b.marks) > 0 {
		return ""
	}
	for c, err := range claims(ctx, b.client) {
		if err == nil && c.Group == b.Group && c.State != b.State {
			return c.State
		}
	}
	return ""
}
