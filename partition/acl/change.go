package acl

import "slices"

// These limits keep a whole policy within one entry of the metadata log, so that a restore is atomic.
const (
	MaxEntries    = 20_000
	MaxSuperUsers = 1000
	MaxNameLength = 4 << 10   // of a principal, host or resource name, in bytes
	MaxBytes      = 896 << 10 // of all entries and super users together
)

// A Change is an atomic and idempotent update of a policy. Removals come before additions.
type Change struct {
	Create, Delete                  []Entry
	AddSuperUsers, RemoveSuperUsers []string
	Enforce                         *bool // nil leaves the switch as it is
}

// Validate returns an error if c has an invalid entry or principal, or is larger than a policy may be.
func (c Change) Validate() error {
	entries, superUsers, size := slices.Concat(c.Create, c.Delete), slices.Concat(c.AddSuperUsers, c.RemoveSuperUsers), 0
	for _, e := range entries {
		if err := e.Validate(); err != nil {
			return err
		}
		size += e.size()
	}
	for _, principal := range superUsers {
		if err := validatePrincipal(principal); err != nil {
			return err
		}
		if principal == AnyUser || !isUser(principal) {
			return invalidf("a super user must be one user, in the form User:NAME, not %.300q", principal)
		}
		size += nameSize(principal)
	}
	return checkLimits(len(entries), len(superUsers), size)
}

// CreatesDenial reports whether c creates an ACL that denies.
func (c Change) CreatesDenial() bool {
	return slices.ContainsFunc(c.Create, func(e Entry) bool { return e.Deny })
}

// CheckLimits returns an error if p is larger than a request may make it.
func (p *Policy) CheckLimits() error {
	if p == nil {
		return nil
	}
	return checkLimits(p.count, len(p.superUsers), p.size)
}

func checkLimits(entries, superUsers, size int) error {
	const remedy = "delete unused ACLs, or cover many resources with one prefix"
	switch {
	case entries > MaxEntries:
		return invalidf("%d ACLs exceed the limit of %d; %s", entries, MaxEntries, remedy)
	case superUsers > MaxSuperUsers:
		return invalidf("%d super users exceed the limit of %d", superUsers, MaxSuperUsers)
	case size > MaxBytes:
		return invalidf("%d bytes of ACLs exceed the limit of %d; %s", size, MaxBytes, remedy)
	}
	return nil
}

// size and nameSize return upper bounds of the encoded size.
func (e *Entry) size() int {
	return nameSize(e.Principal) + nameSize(e.Host) + nameSize(e.Resource.Name) + 4
}

func nameSize(name string) int { return 2 + len(name) }

// Apply returns the policy that results from c, which is p itself if c changes nothing. It takes logarithmic
// time for each entry of c. It validates nothing, so that a stored change can always be replayed.
func (p *Policy) Apply(c Change) *Policy {
	var old Policy
	if p != nil {
		old = *p
	}
	next := old
	next.changeEntries(c.Create, c.Delete)
	next.changeSuperUsers(c.AddSuperUsers, c.RemoveSuperUsers)
	if c.Enforce != nil {
		next.enforced = *c.Enforce
	}
	if next.rules == old.rules && next.enforced == old.enforced && slices.Equal(next.superUsers, old.superUsers) {
		return p
	}
	return &next
}

func (p *Policy) changeEntries(add, remove []Entry) {
	removed := setOf(remove)
	for _, e := range add {
		delete(removed, e)
		if !p.rules.contains(e) {
			p.rules, p.count, p.size = p.rules.with(newRule(e)), p.count+1, p.size+e.size()
			if e.deniesTopicRead() {
				p.topicReadDenials = p.topicReadDenials.with(newRule(e))
			}
		}
	}
	for _, e := range remove {
		if removed[e] && p.rules.contains(e) {
			p.rules, p.count, p.size = p.rules.without(e), p.count-1, p.size-e.size()
			if e.deniesTopicRead() {
				p.topicReadDenials = p.topicReadDenials.without(e)
			}
		}
	}
}

func (p *Policy) changeSuperUsers(add, remove []string) {
	if len(add)+len(remove) == 0 {
		return
	}
	removed, users := setOf(remove), append([]string(nil), add...)
	for _, user := range p.superUsers {
		p.size -= nameSize(user)
		if !removed[user] {
			users = append(users, user)
		}
	}
	slices.Sort(users)
	p.superUsers = slices.Compact(users)
	for _, user := range p.superUsers {
		p.size += nameSize(user)
	}
}

func setOf[T comparable](list []T) map[T]bool {
	set := make(map[T]bool, len(list))
	for _, v := range list {
		set[v] = true
	}
	return set
}

// New returns the policy that c makes of the empty one. The result is never nil.
func New(c Change) *Policy { return new(Policy).Apply(c) }

// AsChange is the inverse of [New].
func (p *Policy) AsChange() Change {
	return Change{Create: p.Entries(), AddSuperUsers: p.SuperUsers(), Enforce: new(p.Enforced())}
}
