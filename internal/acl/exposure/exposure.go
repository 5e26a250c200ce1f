// Package exposure finds the denials that a group's dead letters and retries defeat. Those are copies of a topic's
// records in topics that are named after the group, so an ACL for a prefix can allow them although it may not allow
// their source. The package does no I/O.
package exposure

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/acl"
	"github.com/samsalog/samsa/internal/acl/grant"
	"github.com/samsalog/samsa/internal/topics"
)

// A Group is an existing group of any kind.
type Group struct {
	Name    string
	Share   bool
	Sources []string // the topics that it reads
}

// An Exposure lets a principal read the records of a topic that a denial covers.
type Exposure struct {
	Principal string
	Host      string // of the denial
	Group     string
	Source    string
	Copies    []string // the topics that the principal may read; some are created only when they are needed
}

// HasDenials reports whether a policy denies reading any topic. Otherwise [Find] has no result.
func HasDenials(p *acl.Policy) bool { return len(readEntries(p, true)) > 0 }

// Find returns the exposures of a policy, whether or not it is enforced, sorted by principal, group and source. It
// covers the given groups, and the handlers that the policy's grants announce.
func Find(p *acl.Policy, groups []Group, topicExists func(name string) bool) []Exposure {
	f := finder{policy: p, denials: readEntries(p, true), allows: readEntries(p, false), found: make(map[subject][]string)}
	if len(f.denials) == 0 {
		return nil
	}
	for _, g := range groups {
		dead := topics.DeadLetterTopic(g.Name)
		if topics.Validate(dead) != nil || topics.IsPattern(dead) {
			continue
		}
		for _, source := range g.Sources {
			if g.Share {
				f.check(g.Name, source, func() []string { return []string{dead} })
			} else if topicExists(dead) { // plain consumers copy nothing
				f.checkHandlers(g.Name, source, topicExists)
			}
		}
	}
	for _, e := range p.Entries() {
		if g, ok := grant.FromMarker(e); ok && g.Activity == grant.Handle && !topics.IsPattern(g.Name) {
			f.checkHandlers(g.Group, g.Name, topicExists)
		}
	}
	return f.exposures()
}

// A subject is an [Exposure] without its copies.
type subject struct{ principal, host, group, source string }

type finder struct {
	policy          *acl.Policy
	denials, allows []acl.Entry
	found           map[subject][]string
}

func (f *finder) checkHandlers(group, source string, topicExists func(name string) bool) {
	if owner, role := topics.ParseName(source); owner == group && role.OfHandlers() {
		return // it has only copies
	}
	f.check(group, source, func() []string {
		copies := handlerCopies(group, source)
		if process := topics.ProcessOfGroup(group, topicExists); process != "" && group == topics.InputGroup(process) {
			inbox := topics.InboxTopic(process)
			copies = slices.Concat(copies, []string{inbox}, handlerCopies(process, inbox))
		}
		return copies
	})
}

// handlerCopies returns the topics to which a group's handlers may copy the records of a source.
func handlerCopies(group, source string) []string {
	all := slices.Concat(topics.SharedTopics(group), topics.SourceTopics(group, source))
	return slices.DeleteFunc(all, func(name string) bool { return name == topics.ControlTopic(group) })
}

// check calls copies only if the source is denied to anybody.
func (f *finder) check(group, source string, copies func() []string) {
	denials := covering(f.denials, source)
	if len(denials) == 0 {
		return
	}
	for _, name := range copies() {
		closed := covering(f.denials, name)
		for _, allow := range covering(f.allows, name) {
			for _, denial := range denials {
				readers, overlap := audienceOf(allow).intersect(audienceOf(denial))
				isClosed := slices.ContainsFunc(closed, func(e acl.Entry) bool { return audienceOf(e).contains(readers) })
				if overlap && !isClosed && !f.policy.IsSuperUser(readers.principal) {
					s := subject{readers.principal, denial.Host, group, source}
					f.found[s] = append(f.found[s], name)
				}
			}
		}
	}
}

func (f *finder) exposures() (all []Exposure) {
	subjects := slices.SortedFunc(maps.Keys(f.found), func(a, b subject) int {
		return cmp.Or(cmp.Compare(a.principal, b.principal), cmp.Compare(a.group, b.group), cmp.Compare(a.source, b.source), cmp.Compare(a.host, b.host))
	})
	for _, s := range subjects {
		copies := f.found[s]
		slices.Sort(copies)
		all = append(all, Exposure{Principal: s.principal, Host: s.host, Group: s.group, Source: s.source, Copies: slices.Compact(copies)})
	}
	return all
}

// readEntries returns the effective ACLs that deny, or allow, reading topics.
func readEntries(p *acl.Policy, deny bool) []acl.Entry {
	return slices.DeleteFunc(p.Entries(), func(e acl.Entry) bool {
		reads := e.Operation == acl.Read || e.Operation == acl.All
		return e.Deny != deny || e.Resource.Type != acl.Topic || !reads || e.CheckEffective() != nil
	})
}

func covering(entries []acl.Entry, topic string) (found []acl.Entry) {
	for _, e := range entries {
		name := e.Resource.Name
		if name == topic || name == acl.Wildcard || e.Prefixed && strings.HasPrefix(topic, name) {
			found = append(found, e)
		}
	}
	return found
}

// An audience is the set of callers to which an ACL applies.
type audience struct{ principal, host string }

func audienceOf(e acl.Entry) audience { return audience{e.Principal, e.Host} }

func (a audience) contains(b audience) bool {
	return containsPrincipal(a.principal, b.principal) && containsHost(a.host, b.host)
}

// intersect relies on two networks being either nested or disjoint.
func (a audience) intersect(b audience) (both audience, overlap bool) {
	both = a
	if containsPrincipal(a.principal, b.principal) {
		both.principal = b.principal
	}
	if containsHost(a.host, b.host) {
		both.host = b.host
	}
	return both, b.contains(both)
}

func containsPrincipal(a, b string) bool { return a == b || a == acl.AnyUser }

func containsHost(a, b string) bool {
	outer, inner := acl.ParseHost(a), acl.ParseHost(b)
	return a == acl.Wildcard || outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// Message describes e in a sentence without a final period.
func (e Exposure) Message() string {
	dead, example := topics.DeadLetterTopic(e.Group), e.Copies[0]
	if slices.Contains(e.Copies, dead) {
		example = dead
	}
	return fmt.Sprintf("%q is denied topic %s, but may read its records among the dead letters or retries of group %s, as in topic %s", e.Principal, e.Source, e.Group, example)
}

// Command returns the shell command that extends the denial to the copies.
func (e Exposure) Command() string {
	command := fmt.Sprintf("samsa acl deny %s read topic %s", principalArgument(e.Principal), strings.Join(e.Copies, ","))
	if e.Host != acl.Wildcard {
		command += " -host " + e.Host
	}
	return command
}

// principalArgument returns a placeholder for a name that would need escaping, which differs between shells.
func principalArgument(principal string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-:@/"
	switch {
	case strings.Trim(principal, plain) == "":
		return principal
	case strings.Trim(principal, plain+"*=, ") == "":
		return "'" + principal + "'"
	}
	return "PRINCIPAL"
}
