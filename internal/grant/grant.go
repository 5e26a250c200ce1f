// Package grant expands a grant, such as "may handle topic T as group G", into plain ACLs. Brokers know
// only those, so Kafka's tools show all permissions. The package does no I/O.
package grant

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

// The activities. They are stored in markers, and documented at samsa.Activity.
const (
	Send     = "send"
	Schedule = "schedule"
	Consume  = "consume"
	Handle   = "handle"
	State    = "state"
	Cron     = "cron"
	Outbox   = "outbox"
	Process  = "process"
	Trim     = "trim"
)

// Activities lists all activities.
var Activities = []string{Send, Schedule, Consume, Handle, State, Cron, Outbox, Process, Trim}

// AnySuffix ends a name that stands for all names with a prefix.
const AnySuffix = "**"

// A Grant is a samsa.Grant whose principal has the form "User:NAME".
type Grant struct{ Principal, Activity, Name, Group string }

// Validate returns an error that matches [acl.ErrInvalid] if g cannot be expanded.
func (g Grant) Validate() error {
	if err := cmp.Or(g.validateActivity(), g.validateName(), g.validateGroup()); err != nil {
		return fmt.Errorf("%w: %w", acl.ErrInvalid, err)
	}
	return cmp.Or(g.marker().Validate(), g.marker().CheckEffective())
}

func (g Grant) validateActivity() error {
	if !slices.Contains(Activities, g.Activity) {
		return fmt.Errorf("%.64q is no activity; use one of %s", g.Activity, strings.Join(Activities, ", "))
	}
	return nil
}

func (g Grant) validateName() error {
	switch err := topics.Validate(g.Name); {
	case err != nil:
		return fmt.Errorf("name %w", err)
	case !topics.IsPattern(g.Name):
	case g.Activity != Send && g.Activity != Consume && g.Activity != Handle:
		return fmt.Errorf("the grant %q needs one name, not the pattern %q", g.Activity, g.Name)
	case topics.IsPattern(strings.TrimSuffix(g.Name, AnySuffix)):
		prefix, _, _ := strings.Cut(g.Name, "*")
		return fmt.Errorf("ACLs match only names and prefixes, not %q; use %q", g.Name, prefix+AnySuffix)
	}
	return nil
}

func (g Grant) validateGroup() error {
	switch {
	case g.Group == "" && g.Activity == Handle:
		return errors.New(`the grant "handle" needs a group`)
	case g.Group == "":
	case g.Activity != Handle && g.Activity != Consume:
		return fmt.Errorf("the grant %q takes no group", g.Activity)
	case topics.IsPattern(g.Group):
		return fmt.Errorf("a grant needs one group, not the pattern %.300q", g.Group)
	case g.Activity == Handle && topics.Validate(topics.RequeueTopic(g.Group)) != nil:
		return fmt.Errorf("group %.300q cannot have handlers; use a short name of a-z A-Z 0-9 . _ -", g.Group)
	}
	return nil
}

// Entries returns the ACLs of a valid grant, including its marker.
func (g Grant) Entries() []acl.Entry {
	b := &builder{principal: g.Principal, entries: []acl.Entry{g.marker()}}
	switch g.Activity {
	case Send:
		b.send(g.Name)
	case Schedule:
		b.schedule(g.Name)
	case Consume:
		b.allow(acl.Topic, g.Name, acl.Read, acl.DescribeConfigs)
		if !topics.IsPattern(g.Name) {
			b.allow(acl.Topic, topics.StateOwnerTopic(g.Name), acl.Read) // distinguishes a deleted state from a new one
		}
		if g.Group != "" {
			b.allow(acl.Group, g.Group, acl.Read)
		}
	case Handle:
		b.handle(g.Name, g.Group)
	case State:
		b.ownTopics(g.Name, topics.StateOwnerTopic(g.Name))
	case Cron:
		slots := topics.CronTopic(g.Name)
		b.handle(slots, g.Name)
		b.ownTopics(slots)
		b.allow(acl.TransactionalID, slots, acl.Write)
	case Outbox:
		b.ownTopics(topics.ReceiptTopic(g.Name))
		b.allow(acl.TransactionalID, g.Name+".outbox-"+AnySuffix, acl.Write) // the suffix identifies the database
	case Process:
		inbox, timers := topics.InboxTopic(g.Name), topics.TimerTopic(g.Name)
		b.handle(inbox, g.Name)
		b.handle(timers, topics.TimerGroup(g.Name))
		b.schedule(timers)
		b.ownTopics(inbox, timers)
	case Trim:
		b.allow(acl.Topic, g.Name, acl.Read, acl.Delete, acl.DescribeConfigs)
		b.allow(acl.Cluster, acl.ClusterName, acl.Describe) // any group may read the topic
		b.allow(acl.Group, AnySuffix, acl.Describe)
	}
	return b.entries
}

// A builder collects the ACLs of one grant.
type builder struct {
	principal string
	entries   []acl.Entry
}

// allow permits operations on a name, which may end in AnySuffix.
func (b *builder) allow(t acl.ResourceType, name string, operations ...acl.Operation) {
	name, prefixed := strings.CutSuffix(name, AnySuffix)
	if name == "" {
		name, prefixed = acl.Wildcard, false
	}
	for _, op := range operations {
		b.entries = append(b.entries, acl.Entry{Principal: b.principal, Host: acl.Wildcard, Resource: acl.Resource{Type: t, Name: name}, Prefixed: prefixed, Operation: op})
	}
}

func (b *builder) ownTopics(names ...string) {
	for _, name := range names {
		b.allow(acl.Topic, name, acl.All)
	}
}

func (b *builder) generatedTransactions() {
	b.allow(acl.TransactionalID, txn.RandomNamePrefix+AnySuffix, acl.Write)
}

func (b *builder) send(topic string) {
	b.allow(acl.Topic, topic, acl.Write, acl.Create, acl.DescribeConfigs)
	b.generatedTransactions()
}

func (b *builder) schedule(topic string) {
	b.send(topic)
	b.ownTopics(topics.JobCommandTopic(topic), topics.JobTableTopic(topic))
	b.allow(acl.Group, topics.SchedulerGroup(topic), acl.Read)
}

// handle uses exact names where it can, because the prefix "mail." would cover the group "mail.eu" too.
func (b *builder) handle(source, group string) {
	b.allow(acl.Topic, source, acl.Read, acl.DescribeConfigs)
	b.allow(acl.Group, group, acl.Read, acl.Delete) // the renaming of a state's group deletes the former one
	b.generatedTransactions()
	b.ownTopics(topics.SharedTopics(group)...)
	if topics.IsPattern(source) {
		for _, prefix := range topics.SourceTopicPrefixes(group) {
			b.ownTopics(prefix + AnySuffix)
		}
		return
	}
	b.allow(acl.Topic, source, acl.Create)                     // an App creates its topics, and may start before the sender
	b.allow(acl.Topic, topics.JobTableTopic(source), acl.Read) // to list the scheduled jobs, and to notice overdue ones
	b.ownTopics(topics.SourceTopics(group, source)...)
}
