// Package denial turns a denial by the ACLs, which names one permission, into the grant that includes it.
package denial

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

const grantCommand = "samsa acl grant"

// pattern matches the text with which the brokers of all releases name a missing permission.
var pattern = regexp.MustCompile(`(?:User:([\w.@:/-]+)|\S+) lacks the permission ([A-Z]\w+) on (topic|group|transactional ID) "([^"]+)"(, because of the ACL)?`)

// A permission is the content of a denial.
type permission struct{ principal, operation, resourceType, name string }

// parse returns ok == false unless err names a permission that a grant could give, and no grant yet.
func parse(err error) (p permission, ok bool) {
	if !errors.Is(err, samsa.ErrDenied) {
		return p, false
	}
	text := err.Error()
	m := pattern.FindStringSubmatch(text)
	if m == nil || m[5] != "" || strings.Contains(text, grantCommand) { // no grant overrides an ACL that denies
		return p, false
	}
	if m[1] == "" { // the name would need quotes in a shell
		m[1] = "PRINCIPAL"
	}
	return permission{m[1], m[2], m[3], m[4]}, true
}

// Is reports whether err matches [samsa.ErrDenied], or quotes a denial by the ACLs without wrapping it.
func Is(err error) bool {
	return err != nil && (errors.Is(err, samsa.ErrDenied) || pattern.MatchString(err.Error()))
}

// Explain adds the command that gives a grant, if err is a denial by the ACLs that names none yet. It
// returns any other error unchanged, as it does under Config.Authorize, which knows no grants.
func Explain(err error, may samsa.Activity, name string) error {
	p, ok := parse(err)
	if !ok {
		return err
	}
	return p.explain(err, samsa.Grant{May: may, Name: name})
}

func (p permission) explain(err error, g samsa.Grant) error {
	if process, role := topics.ParseName(g.Name); role.OfProcess() {
		g = samsa.Grant{May: samsa.MayRunProcess, Name: process}
	}
	if prefix, _, isPattern := strings.Cut(g.Name, "*"); isPattern {
		g.Name = "'" + prefix + "**'"
	}
	if g.Group != "" {
		g.Name += " -group " + g.Group
	}
	return fmt.Errorf("%w; run `%s %s %s %s`", err, grantCommand, p.principal, g.May, g.Name)
}

// A Handler describes the handlers of a group.
type Handler struct {
	Group  string
	Topics []string // names or patterns; not empty
	State  string   // empty without state
}

// Explain is like the function [Explain], but infers the grant from the denied resource.
func (h Handler) Explain(err error) error {
	p, ok := parse(err)
	switch {
	case !ok:
		return err
	case p.resourceType == "topic":
		return p.explain(err, h.grantForTopic(p))
	case p.resourceType == "group":
		if topic, ok := topics.ParseSchedulerGroup(p.name); ok {
			return p.explain(err, samsa.Grant{May: samsa.MaySchedule, Name: topic})
		}
		return p.explain(err, h.grantForGroup(p.name, p.name))
	case strings.HasPrefix(p.name, "__"), p.name == topics.CronTopic(h.Group): // a generated ID, or that of a cron job
		return p.explain(err, h.grantForGroup(h.Group, p.name))
	}
	return err
}

func (h Handler) grantForTopic(p permission) samsa.Grant {
	switch owner, role := topics.ParseName(p.name); {
	case h.State != "" && (p.name == h.State || p.name == topics.StateOwnerTopic(h.State)):
		return samsa.Grant{May: samsa.MayKeepState, Name: h.State}
	case role == topics.StateOwner:
		return samsa.Grant{May: samsa.MayConsume, Name: owner}
	case role.OfScheduler():
		return samsa.Grant{May: samsa.MaySchedule, Name: owner}
	case role.OfHandlers(), role == topics.Cron:
		return h.grantForGroup(owner, p.name)
	case p.operation != "Write" && topics.MatchAny(h.Topics, p.name):
		return h.grantForGroup(h.Group, p.name)
	case p.operation == "Read":
		return samsa.Grant{May: samsa.MayConsume, Name: p.name}
	}
	return samsa.Grant{May: samsa.MaySend, Name: p.name}
}

// grantForGroup returns the grant for running the handlers as a group, which may be their former one. It is
// for the source that resource belongs to, or else for the first.
func (h Handler) grantForGroup(group, resource string) samsa.Grant {
	if h.Topics[0] == topics.CronTopic(h.Group) {
		return samsa.Grant{May: samsa.MayRunCron, Name: group}
	}
	g := samsa.Grant{May: samsa.MayHandle, Name: h.Topics[0], Group: group}
	for _, source := range h.Topics {
		if topics.MatchAny([]string{source}, resource) || resource == topics.WaitTopic(group, source) || resource == topics.ForwardTopic(group, source) {
			g.Name = source
		}
	}
	return g
}
