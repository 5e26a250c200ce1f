package health

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// A keyState is the result of checking one state of handlers.
type keyState struct {
	ownerTopic string
	names      keystate.Names
	err        error
}

// collectStates repeats the checks that handlers make before they join their group. While one of those
// fails, there is no heartbeat that could report it.
func (c *collector) collectStates(ctx context.Context) {
	if c.GroupsError != "" || slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.Restoring }) {
		return
	}
	for _, t := range c.Topics {
		if _, role := topics.ParseName(t.Config.Name); role == topics.StateOwner && t.Records > 0 {
			c.states = append(c.states, keyState{ownerTopic: t.Config.Name})
		}
	}
	forEachConcurrently(len(c.states), func(i int) {
		s := &c.states[i]
		s.names, s.err = keystate.Verify(ctx, c.client, s.ownerTopic)
	})
	c.states = slices.DeleteFunc(c.states, func(s keyState) bool { return c.isExpectedDenial(s.err) })
}
