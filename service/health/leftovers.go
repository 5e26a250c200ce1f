package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/partition/topics"
)

// keptLeftovers names the topics of deleted groups and sources that the brokers do not remove.
type keptLeftovers struct {
	occupied []string
	unsigned []string
	unread   []string // they may be empty
}

// collectLeftovers must follow collectGroups.
func (c *collector) collectLeftovers(ctx context.Context) {
	if c.GroupsError != "" || c.router.CheckNoTopicHidden() != nil || slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.Restoring }) {
		return
	}
	all := c.findLeftovers(ctx)
	occupied, errs := make([]string, len(all)), make([]error, len(all))
	forEachConcurrently(len(all), func(i int) {
		if all[i].IsSigned() {
			occupied[i], errs[i] = leftover.Occupied(ctx, c.router, all[i])
		}
	})
	for i, l := range all {
		switch _, exists := c.router.View.TopicByID(l.Topics[0].ID); {
		case !exists: // removed during the check
		case !l.IsSigned():
			c.leftovers.unsigned = append(c.leftovers.unsigned, l.Names()...)
		case errs[i] != nil:
			c.leftovers.unread = append(c.leftovers.unread, l.Names()...)
		case occupied[i] != "":
			c.leftovers.occupied = append(c.leftovers.occupied, occupied[i])
		}
	}
}

// findLeftovers sends a request only for the groups that have no source in the snapshot. One that cannot
// be described counts as existing.
func (c *collector) findLeftovers(ctx context.Context) []topics.Leftover {
	consumed := make(map[string][]string)
	for _, g := range c.Groups {
		for _, l := range g.Lags {
			if owner, _ := topics.ParseName(l.Topic); owner != g.Name {
				consumed[g.Name] = append(consumed[g.Name], l.Topic)
			}
		}
	}
	inv := topics.NewInventory(c.router.View.Topics())
	groups := inv.Groups()
	found := make([][]topics.Leftover, len(groups))
	forEachConcurrently(len(groups), func(i int) {
		if sources, exists := consumed[groups[i]]; exists {
			found[i] = inv.OfDeletedSources(groups[i], sources)
		} else {
			found[i], _ = leftover.Find(ctx, c.router, inv, groups[i])
		}
	})
	return slices.Concat(found...)
}

func (s *snapshot) evaluateLeftovers() {
	var all, clauses []string
	describe := func(names []string, reason string) {
		if len(names) > 0 {
			all = append(all, names...)
			clauses = append(clauses, fmt.Sprintf("%s %s (%s)", textfmt.Plural(len(names), "topic"), reason, formatList(names, func(name string) string { return name })))
		}
	}
	describe(s.leftovers.occupied, "with jobs, dead letters or an open transaction")
	describe(s.leftovers.unsigned, "that an earlier release or an application has created")
	describe(s.leftovers.unread, "that this check could not read")
	if len(all) == 0 {
		return
	}
	p := Problem{
		Kind: LeftoverTopics, Message: "Deleted groups or source topics have left handler topics behind: " + strings.Join(clauses, "; ") + ".",
		Remedy: "Review dead letters with `samsa dead list GROUP`. If the records are no longer needed, run `samsa topic delete TOPIC`.",
	}
	if len(all) == 1 {
		p.Topic = all[0]
	}
	s.add(p)
}
