package cluster

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/grant"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

// readPolicy returns ACLs for ann. A name may end in "**", and a leading "!" denies it.
func readPolicy(names ...string) *acl.Policy {
	change := acl.Change{Enforce: new(true), AddSuperUsers: []string{"User:root"}}
	for _, name := range names {
		e := acl.Entry{Principal: "User:ann", Host: acl.Wildcard, Operation: acl.Read, Resource: acl.Resource{Type: acl.Topic}}
		name, e.Deny = strings.CutPrefix(name, "!")
		e.Resource.Name, e.Prefixed = strings.CutSuffix(name, "**")
		change.Create = append(change.Create, e)
	}
	return acl.New(change)
}

func TestPatternReadsJobsOnlyWithTheirTopic(t *testing.T) {
	for _, length := range []int{10, topics.MaxScheduledNameBytes, topics.MaxScheduledNameBytes + 1, 227, 228, 249} {
		target := "shop." + strings.Repeat("c", length-5)
		for _, name := range []string{topics.JobCommandTopic(target), topics.JobTableTopic(target)} {
			for _, c := range []struct {
				acls    []string
				allowed bool
			}{
				{[]string{"shop.**"}, true},
				{[]string{"*"}, true},
				{[]string{"shop.**", "!shop.other", "!shop.x**"}, true},
				{[]string{name}, true},
				{[]string{"shop.**", name, "!" + target}, true},
				{[]string{"shop.**", "!" + target}, false},
				{[]string{"*", "!" + target}, false},
				{[]string{"*", "!" + target + "**"}, false},
				{[]string{name + "**"}, false},
				{[]string{name[:len(name)-16] + "**", "other**"}, false},
				{[]string{"shop.**", "!" + name}, false},
				{[]string{target}, false},
			} {
				p, r := readPolicy(c.acls...), acl.Resource{Type: acl.Topic, Name: name}
				err := CheckACLs(p, acl.Caller{Principal: "User:ann"}, acl.Read, r)
				require.Equal(t, c.allowed, err == nil, "%s with %v: %v", name, c.acls, err)
				require.NoError(t, CheckACLs(p, acl.Caller{Principal: "User:root"}, acl.Read, r))
			}
		}
	}
}

func TestDenialOfATopicLeavesOtherNamesReadable(t *testing.T) {
	p, ann := readPolicy("shop.**", "!shop.cards"), acl.Caller{Principal: "User:ann"}
	long := "shop.cards" + strings.Repeat("x", 217) + ".jobs-"
	for _, name := range []string{
		"shop.deadline", "shop.mail.wait-1", topics.ControlTopic("shop.mail"), "shop.cards.jobs-0123456789abcdef", long + strings.Repeat("z", 16),
	} {
		require.NoError(t, CheckACLs(p, ann, acl.Read, acl.Resource{Type: acl.Topic, Name: name}), name)
	}
	jobs := acl.Resource{Type: acl.Topic, Name: topics.JobTableTopic("shop.cards")}
	require.NoError(t, CheckACLs(p, ann, acl.Describe, jobs))
	require.ErrorContains(t, CheckACLs(p, ann, acl.Read, jobs), `lacks the permission Read on topic "shop.cards", because`)
	require.ErrorContains(t, CheckACLs(readPolicy(), ann, acl.Read, jobs), jobs.Name)
}

func TestPrincipalWithDenialReadsCopiesOnlyByName(t *testing.T) {
	ann := acl.Caller{Principal: "User:ann"}
	for name, stem := range map[string]string{
		topics.DeadLetterTopic("shop.pay"):            "shop.pay.dead",
		topics.RequeueTopic("shop.pay"):               "shop.pay.again",
		topics.ForwardTopic("shop.pay", "shop.cards"): "shop.pay.again-",
		topics.WaitTopic("shop.pay", "shop.cards"):    "shop.pay.wait-",
		topics.InboxTopic("shop.pay"):                 "shop.pay.inbox-",
	} {
		r := acl.Resource{Type: acl.Topic, Name: name}
		for _, c := range []struct {
			acls []string
			want string // in the error
		}{
			{[]string{"shop.**"}, ""},
			{[]string{"*"}, ""},
			{[]string{"shop.**", "!shop.cards"}, "allow it by name"},
			{[]string{"*", "!other**"}, "allow it by name"},
			{[]string{stem[:len(stem)-1] + "**", "!other"}, "allow it by name"},
			{[]string{stem + "**", "!other"}, ""},
			{[]string{name, "!other"}, ""},
			{[]string{"*", name, "!other"}, ""},
			{[]string{name, "!shop.**"}, "because of the ACL"},
		} {
			p := readPolicy(c.acls...)
			if err := CheckACLs(p, ann, acl.Read, r); c.want == "" {
				require.NoError(t, err, c.acls)
			} else {
				require.ErrorContains(t, err, c.want, "%s with %v", name, c.acls)
				require.True(t, acl.IsDenial(err.Error()))
			}
			require.NoError(t, CheckACLs(p, ann, acl.Describe, r))
			require.NoError(t, CheckACLs(p, acl.Caller{Principal: "User:root"}, acl.Read, r))
		}
	}
}

func TestOnlyApplicableDenialOfReadingATopicProtectsCopies(t *testing.T) {
	ann, dead := acl.Caller{Principal: "User:ann", Host: "10.0.0.1"}, acl.Resource{Type: acl.Topic, Name: "pay.dead"}
	for name, c := range map[string]struct {
		change  func(*acl.Entry)
		allowed bool
	}{
		"all operations":  {func(e *acl.Entry) { e.Operation = acl.All }, false},
		"everybody":       {func(e *acl.Entry) { e.Principal = acl.AnyUser }, false},
		"own network":     {func(e *acl.Entry) { e.Host = "10.0.0.0/8" }, false},
		"other network":   {func(e *acl.Entry) { e.Host = "11.0.0.0/8" }, true},
		"other principal": {func(e *acl.Entry) { e.Principal = "User:bob" }, true},
		"writing":         {func(e *acl.Entry) { e.Operation = acl.Write }, true},
		"group":           {func(e *acl.Entry) { e.Resource.Type = acl.Group }, true},
	} {
		denials := readPolicy("!cards").Entries()
		c.change(&denials[0])
		p := readPolicy("*").Apply(acl.Change{Create: denials})
		require.Equal(t, c.allowed, CheckACLs(p, ann, acl.Read, dead) == nil, name)
		require.NoError(t, CheckACLs(p.Apply(acl.Change{Delete: denials}), ann, acl.Read, dead), name)
	}
}

func TestGrantsNameTheCopiesOfTheirGroups(t *testing.T) {
	ann, inbox := acl.Caller{Principal: "User:ann"}, topics.InboxTopic("pay")
	for g, names := range map[grant.Grant][]string{
		{Activity: grant.Handle, Name: "orders", Group: "pay"}: topics.SourceTopics("pay", "orders"),
		{Activity: grant.Handle, Name: "ord**", Group: "pay"}:  topics.SourceTopics("pay", "orders"),
		{Activity: grant.Process, Name: "pay"}:                 append(topics.SourceTopics("pay", inbox), inbox),
	} {
		g.Principal = ann.Principal
		p := readPolicy("!cards").Apply(acl.Change{Create: g.Entries()})
		for _, name := range append(names, topics.SharedTopics("pay")...) {
			require.NoError(t, CheckACLs(p, ann, acl.Read, acl.Resource{Type: acl.Topic, Name: name}), g)
		}
	}
}
