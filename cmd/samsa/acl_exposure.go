package main

import (
	"cmp"
	"context"
	"time"

	"github.com/samsalog/samsa/internal/acl"
	"github.com/samsalog/samsa/internal/acl/exposure"
	"github.com/samsalog/samsa/internal/unexported"
)

// exposureCheckTimeout keeps the acl commands usable while a group coordinator is unavailable.
const exposureCheckTimeout = 3 * time.Second

// warnOfDefeatedDenials warns of each denial that a group's dead letters or retries defeat. Unless principal is
// empty, it omits the warnings that concern only others.
func (c *invocation) warnOfDefeatedDenials(principal string) {
	ctx, cancel := context.WithTimeout(c.ctx, exposureCheckTimeout)
	defer cancel()
	router := unexported.Router(c.client)
	policy, _, err := router.CachedACLs(ctx)
	if err != nil || !exposure.HasDenials(policy) { // a change may have locked this client out
		return
	}
	subscriptions, err := router.Subscriptions(ctx)
	var groups []exposure.Group
	for _, s := range subscriptions {
		groups = append(groups, exposure.Group{Name: s.Group, Share: s.Share, Sources: s.Topics})
		err = cmp.Or(err, s.Err)
	}
	topicExists := func(name string) bool {
		_, ok := router.View.Topic(name)
		return ok
	}
	for _, e := range exposure.Find(policy, groups, topicExists) {
		if principal == "" || e.Principal == principal || e.Principal == acl.AnyUser {
			c.Warn("%s; run `%s`", e.Message(), e.Command())
		}
	}
	if err = cmp.Or(err, router.CheckNoTopicHidden()); err != nil {
		c.Warn("cannot check all groups for dead letters or retries that defeat a denial: %v", err)
	}
}
