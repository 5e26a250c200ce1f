package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/grant"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
)

const (
	aclsEnforced    = "enforced"
	aclsNotEnforced = "not enforced"
)

// aclStatus returns aclsEnforced or aclsNotEnforced, or "" if the cluster has never had a policy. It needs no
// permission and no controller.
func (c *invocation) aclStatus() string {
	switch image := unexported.Router(c.client).Image(); {
	case image.ACLsEnforced:
		return aclsEnforced
	case image.ACLsChangedAt != 0:
		return aclsNotEnforced
	}
	return ""
}

// policyJSON is the JSON output of "acl list". ACLs includes those of the grants.
type policyJSON struct {
	samsa.Permissions
	Grants []samsa.Grant
}

func listACLs(f *flagSet) func(*invocation) error {
	all := f.Bool("all", false, "also list the ACLs that the grants stand for")
	return func(c *invocation) error {
		p, err := c.readPermissions()
		if err != nil {
			return err
		}
		if !p.Enforced && len(p.ACLs) > 0 {
			c.Warn(notEnforcedWarning)
		}
		if len(c.args) > 0 {
			principal, err := cli.ParsePrincipal(c.args[0])
			if err != nil {
				return err
			}
			p.ACLs = slices.DeleteFunc(p.ACLs, func(a samsa.ACL) bool { return a.Principal != principal && a.Principal != acl.AnyUser })
		}
		p.SuperUsers, p.ACLs = append([]string{}, p.SuperUsers...), append([]samsa.ACL{}, p.ACLs...) // not null in JSON
		policy := policyJSON{p, append([]samsa.Grant{}, p.Grants()...)}
		if granted := c.expandGrants(policy); !*all && !c.JSON {
			policy.ACLs = notIn(granted, p.ACLs)
		}
		return c.PrintJSONOrTable(policy, policy.writeTables)
	}
}

// expandGrants returns the ACLs of all grants, and warns of those that have been removed.
func (c *invocation) expandGrants(p policyJSON) (granted []samsa.ACL) {
	for _, g := range p.Grants {
		acls, _ := g.ACLs() // stored grants are valid
		granted = append(granted, acls...)
	}
	for _, a := range notIn(p.ACLs, granted) {
		c.Warn("a grant lacks its ACL %s; repeat or revoke the grant", formatACL(a))
	}
	return granted
}

func (p policyJSON) writeTables(row func(...any)) {
	status := aclsNotEnforced
	if p.Enforced {
		status = aclsEnforced
	}
	row(fmt.Sprintf("ACLs are %s. Super users: %s", status, cmp.Or(strings.Join(p.SuperUsers, ", "), "none")))
	if len(p.Grants) > 0 {
		row()
		row("PRINCIPAL", "GRANT", "NAME", "GROUP")
	}
	for _, g := range p.Grants {
		row(g.Principal, string(g.May), g.Name, cmp.Or(g.Group, "-"))
	}
	if len(p.ACLs) > 0 {
		row()
		row("PRINCIPAL", "ACL", "OPERATION", "RESOURCE", "NAME", "HOST")
	}
	for _, a := range p.ACLs {
		row(a.Principal, formatPermission(a), string(a.Operation), string(a.Resource), formatResourceName(a), a.Host)
	}
}

func formatPermission(a samsa.ACL) string {
	if a.Deny {
		return "deny"
	}
	return "allow"
}

// formatResourceName quotes a literal name that would read as a prefix or a list.
func formatResourceName(a samsa.ACL) string {
	switch {
	case a.Prefixed:
		return a.Name + grant.AnySuffix
	case a.Name != acl.Wildcard && strings.ContainsAny(a.Name, "*, "):
		return strconv.Quote(a.Name)
	}
	return a.Name
}

func formatACL(a samsa.ACL) string {
	text := fmt.Sprintf("%s %s %s %s %s", formatPermission(a), a.Principal, a.Operation, a.Resource, formatResourceName(a))
	if a.Host != acl.Wildcard {
		text += " from " + a.Host
	}
	return text
}

func formatGrant(g samsa.Grant) string {
	text := fmt.Sprintf("%s %s %s", g.Principal, g.May, g.Name)
	if g.Group != "" {
		text += " as group " + g.Group
	}
	return text
}

func formatEach[T any](items []T, format func(T) string) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = format(item)
	}
	return strings.Join(texts, "; ")
}
