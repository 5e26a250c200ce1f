package grant

import (
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition/acl"
)

// Grants overlap, so their ACLs do not show which were given: whoever consumes a as group x, and b as group y,
// also has all ACLs to consume a as y. Each grant therefore includes a marker, an ACL without effect that allows
// Describe on the transactional ID "__grant/ACTIVITY/NAME/GROUP". Only GROUP can contain a slash, or be empty.
const markerPrefix = "__grant/"

func (g Grant) marker() acl.Entry {
	name := markerPrefix + g.Activity + "/" + g.Name + "/" + g.Group
	return acl.Entry{Principal: g.Principal, Host: acl.Wildcard, Resource: acl.Resource{Type: acl.TransactionalID, Name: name}, Operation: acl.Describe}
}

// FromMarker returns the valid grant whose marker is e, if there is one.
func FromMarker(e acl.Entry) (g Grant, ok bool) {
	rest, ok := strings.CutPrefix(e.Resource.Name, markerPrefix)
	if !ok {
		return g, false
	}
	g.Principal = e.Principal
	g.Activity, rest, _ = strings.Cut(rest, "/")
	g.Name, g.Group, _ = strings.Cut(rest, "/")
	return g, g.marker() == e && g.Validate() == nil
}

// A Revocation removes grants, but keeps the ACLs that other grants need.
//
// Changes of the policy are unconditional, so another client may give or revoke an overlapping grant between the
// read and the write. The caller therefore repeats both until [Revocation.Step] finds nothing to correct.
type Revocation struct {
	grants  []Grant
	deleted map[acl.Entry]bool
}

// NewRevocation ignores the grants that p lacks, whose ACLs may have been created one by one.
func NewRevocation(p *acl.Policy, grants []Grant) *Revocation {
	given := slices.DeleteFunc(slices.Clone(grants), func(g Grant) bool { return !p.Contains(g.marker()) })
	return &Revocation{grants: given, deleted: make(map[acl.Entry]bool)}
}

// Step returns the next change to the current policy p, unless the revocation is done.
func (r *Revocation) Step(p *acl.Policy) (c acl.Change, done bool) {
	needed := make(map[acl.Entry]bool)
	for _, e := range p.Entries() {
		if g, ok := FromMarker(e); ok && !slices.Contains(r.grants, g) {
			for _, e := range g.Entries() {
				needed[e] = true
			}
		}
	}
	for _, g := range r.grants {
		for _, e := range g.Entries() {
			switch stored := p.Contains(e); {
			case stored && !needed[e]:
				c.Delete, r.deleted[e] = append(c.Delete, e), true
			case !stored && needed[e] && r.deleted[e]:
				c.Create = append(c.Create, e)
			}
		}
	}
	return c, len(c.Create)+len(c.Delete) == 0
}
