package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/base/wire"
)

// A Policy is a set of ACLs and super users, and the switch that enforces them. It is immutable, and safe for
// concurrent use. A nil *Policy is empty and not enforced. [Policy.Apply] derives all others from it.
type Policy struct {
	enforced         bool
	superUsers       []string // sorted
	rules            *tree
	topicReadDenials *tree // a subset of rules
	count            int   // of rules
	size             int   // an upper bound of the encoded entries and super users, in bytes
}

// Enforced reports whether the policy restricts anybody.
func (p *Policy) Enforced() bool { return p != nil && p.enforced }

// IsEmpty reports whether the policy has neither ACLs nor super users.
func (p *Policy) IsEmpty() bool { return p == nil || p.count == 0 && len(p.superUsers) == 0 }

// SuperUsers returns the principals that may do anything, sorted.
func (p *Policy) SuperUsers() []string {
	if p == nil {
		return nil
	}
	return slices.Clone(p.superUsers)
}

// IsSuperUser reports whether principal is one of [Policy.SuperUsers].
func (p *Policy) IsSuperUser(principal string) bool {
	if p == nil {
		return false
	}
	_, found := slices.BinarySearch(p.superUsers, principal)
	return found
}

// Entries returns all ACLs, in the order of [Entry.Compare].
func (p *Policy) Entries() []Entry {
	if p == nil || p.count == 0 {
		return nil
	}
	entries := make([]Entry, 0, p.count)
	p.rules.ascend(&key{}, func(r *rule) bool {
		entries = append(entries, r.Entry)
		return true
	})
	return entries
}

// Contains reports whether e is one of [Policy.Entries].
func (p *Policy) Contains(e Entry) bool { return p != nil && p.rules.contains(e) }

// Allows reports whether c may perform op on a resource. It does not allocate.
func (p *Policy) Allows(c Caller, op Operation, resource Resource) bool {
	allowed, _ := p.decide(c, op, resource)
	return allowed
}

// Check is like [Policy.Allows], but returns an error that names the missing permission.
func (p *Policy) Check(c Caller, op Operation, resource Resource) error {
	allowed, denial := p.decide(c, op, resource)
	if allowed {
		return nil
	}
	return missingPermission(c, op, resource, denial)
}

// IsDenial reports whether the text of a response names a missing permission, as [Policy.Check] does.
func IsDenial(text string) bool { return strings.Contains(text, " lacks the permission ") }

func missingPermission(c Caller, op Operation, resource Resource, denial *rule) error {
	if denial != nil {
		return fmt.Errorf("%s lacks the permission %v on %v, because of the ACL: %v", quoteUnlessPlain(c.Principal), op, resource, denial.Entry)
	}
	return fmt.Errorf("%s lacks the permission %v on %v", quoteUnlessPlain(c.Principal), op, resource)
}

func (p *Policy) decide(c Caller, op Operation, resource Resource) (allowed bool, denial *rule) {
	if !p.restricts(c) {
		return true, nil
	}
	p.visitApplicable(c, op, resource, func(r *rule) {
		if r.Deny {
			denial = r
		} else {
			allowed = true
		}
	})
	return allowed && denial == nil, denial
}

func (p *Policy) restricts(c Caller) bool { return p.Enforced() && !p.IsSuperUser(c.Principal) }

// visitApplicable visits the rules that allow or deny c to perform op on a resource.
func (p *Policy) visitApplicable(c Caller, op Operation, resource Resource, visit func(*rule)) {
	for _, principal := range [...]string{c.Principal, AnyUser} {
		p.rules.visitCandidates(key{principal, resource}, func(r *rule) {
			if r.coversOperation(op) && r.coversName(resource.Name) && r.coversHost(c.Host) {
				visit(r)
			}
		})
	}
}

// AllowsAny reports whether c may perform op on some resource of type t, which need not exist. It is Kafka's
// authorizeByResourceType, except that implied operations count. Kafka uses it only for Write, which none implies.
func (p *Policy) AllowsAny(c Caller, op Operation, t ResourceType) bool {
	return !p.restricts(c) || p.rules.findRule(c, op, t, func(allow *rule) bool {
		if allow.Deny {
			return false
		}
		// A literal denial leaves the rest of a prefix, and only the wildcard overrides the wildcard.
		overridden := false
		p.visitApplicable(c, op, allow.Resource, func(r *rule) {
			overridden = overridden || r.Deny && (r.isWildcard() || !allow.isWildcard() && (r.Prefixed || !allow.Prefixed))
		})
		return !overridden
	}) != nil
}

// AllowsAll reports whether c may perform op on every resource of type t, whatever its name.
func (p *Policy) AllowsAll(c Caller, op Operation, t ResourceType) bool {
	return !p.restricts(c) || p.rules.findRule(c, op, t, (*rule).isWildcard) != nil && p.rules.findRule(c, op, t, (*rule).denies) == nil
}

// CheckAll is like [Policy.AllowsAll], but returns an error that names the missing permission.
func (p *Policy) CheckAll(c Caller, op Operation, t ResourceType) error {
	if p.AllowsAll(c, op, t) {
		return nil
	}
	return missingPermission(c, op, Resource{t, Wildcard}, p.rules.findRule(c, op, t, (*rule).denies))
}

// NamesExactly reports whether an ACL with neither a prefix nor the wildcard allows c to perform op on a resource.
// Another ACL may still deny that.
func (p *Policy) NamesExactly(c Caller, op Operation, resource Resource) (found bool) {
	if p != nil {
		p.visitApplicable(c, op, resource, func(r *rule) { found = found || !r.Deny && !r.Prefixed && !r.isWildcard() })
	}
	return found
}

// CheckCopies protects a topic that holds copies of other topics' records. Its name does not reveal their
// source, so a caller that is denied reading any topic may read it only by an ACL that names it: exactly, or
// with a prefix that includes stem. CheckCopies returns an error if only a broader ACL allows the read.
func (p *Policy) CheckCopies(c Caller, topic, stem string) error {
	resource := Resource{Topic, topic}
	if !p.restricts(c) || p.topicReadDenials.findRule(c, Read, Topic, (*rule).denies) == nil || !p.Allows(c, Read, resource) {
		return nil
	}
	named := false
	p.visitApplicable(c, Read, resource, func(r *rule) {
		named = named || strings.HasPrefix(r.Resource.Name, stem)
	})
	if named {
		return nil
	}
	// The error omits the denial, whose topic may be hidden from the caller.
	return fmt.Errorf("%w: the topic holds copies of other topics' records, and the principal has a denial of reading a topic, "+
		"so a prefix or %q does not cover it; allow it by name", missingPermission(c, Read, resource, nil), Wildcard)
}

// CheckPrefix returns an error unless c may perform op on every resource whose name begins with that of prefix.
func (p *Policy) CheckPrefix(c Caller, op Operation, prefix Resource) error {
	if !p.restricts(c) {
		return nil
	}
	coversAll := func(r *rule) bool { return (r.Prefixed || r.isWildcard()) && r.coversName(prefix.Name) }
	denial := p.rules.findRule(c, op, prefix.Type, func(r *rule) bool {
		return r.Deny && (coversAll(r) || strings.HasPrefix(r.Resource.Name, prefix.Name))
	})
	if denial == nil && p.rules.findRule(c, op, prefix.Type, coversAll) != nil {
		return nil
	}
	return missingPermission(c, op, Resource{prefix.Type, prefix.Name + "**"}, denial)
}

// AppendRules appends to w everything that decides for which resources of type t c may perform op.
// The ACLs of other principals do not affect the result.
func (p *Policy) AppendRules(w *wire.Writer, c Caller, op Operation, t ResourceType) {
	w.Bool(p.restricts(c))
	if !p.restricts(c) {
		return
	}
	p.rules.findRule(c, op, t, func(r *rule) bool {
		r.layout(w.Codec())
		return false
	})
}

func (r *rule) denies() bool { return r.Deny }

// findRule returns a rule for c, op and some resource of a type that satisfies a predicate, or nil.
func (t *tree) findRule(c Caller, op Operation, resourceType ResourceType, predicate func(*rule) bool) (found *rule) {
	for _, principal := range [...]string{c.Principal, AnyUser} {
		t.ascend(&key{principal, Resource{Type: resourceType}}, func(r *rule) bool {
			if found != nil || r.Principal != principal || r.Resource.Type != resourceType {
				return false
			}
			if r.coversOperation(op) && r.coversHost(c.Host) && predicate(r) {
				found = r
			}
			return true
		})
	}
	return found
}
