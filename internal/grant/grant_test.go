package grant

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
)

const ann = "User:ann"

var overlapping = []Grant{
	{ann, Send, "a", ""}, {ann, Schedule, "a", ""}, {ann, Consume, "a", ""}, {ann, Consume, "a", "x"}, {ann, Consume, "b", "y/z"},
	{ann, Handle, "a", "x"}, {ann, Handle, "b**", "x"}, {ann, Cron, "x", ""}, {"User:bob", Handle, "a", "x"},
}

func policyOf(grants ...Grant) *acl.Policy {
	p := acl.New(acl.Change{Enforce: new(true)})
	for _, g := range grants {
		p = p.Apply(acl.Change{Create: g.Entries()})
	}
	return p
}

func finish(r *Revocation, p *acl.Policy) *acl.Policy {
	for c, done := r.Step(p); !done; c, done = r.Step(p) {
		p = p.Apply(c)
	}
	return p
}

func TestHandleCoversNothingOfOtherGroupsOrTopics(t *testing.T) {
	caller := acl.Caller{Principal: ann}
	for source, others := range map[string][]string{
		"orders":   {"mai", "mail2", "mail.eu", "mail.dead", "mail.wait-list", "mail.again-later"},
		"orders**": {"mai", "mail2", "mail.eu", "mail.dead"},
	} {
		p := policyOf(Grant{ann, Handle, source, "mail"})
		for _, group := range append(others, "mail") {
			require.Equal(t, group == "mail", p.Allows(caller, acl.Describe, acl.Resource{Type: acl.Group, Name: group}), group)
			for _, name := range append(topics.SharedTopics(group), topics.SourceTopics(group, "orders")...) {
				require.Equal(t, group == "mail", p.Allows(caller, acl.Describe, acl.Resource{Type: acl.Topic, Name: name}), name)
			}
		}
		require.False(t, p.Allows(caller, acl.Write, acl.Resource{Type: acl.Topic, Name: "orders"}))
		require.False(t, p.Allows(caller, acl.Describe, acl.Resource{Type: acl.TransactionalID, Name: "mail"}))
		require.False(t, p.Allows(caller, acl.Describe, acl.ClusterResource))
	}
}

func TestRevocationLeavesExactlyTheOtherGrants(t *testing.T) {
	all := policyOf(overlapping...)
	for i, g := range overlapping {
		rest := slices.Delete(slices.Clone(overlapping), i, i+1)
		require.Equal(t, policyOf(rest...).Entries(), finish(NewRevocation(all, []Grant{g}), all).Entries(), g)
	}
	require.Empty(t, finish(NewRevocation(all, overlapping), all).Entries())

	unmarked := acl.New(acl.Change{Create: overlapping[0].Entries()[1:]})
	require.Same(t, unmarked, finish(NewRevocation(unmarked, overlapping), unmarked))
}

func TestRevocationCorrectsConcurrentChanges(t *testing.T) {
	revoke := func(g Grant, read, changed *acl.Policy) []acl.Entry {
		r := NewRevocation(read, []Grant{g})
		c, _ := r.Step(read)
		return finish(r, changed.Apply(c)).Entries()
	}
	for _, g := range overlapping {
		for _, other := range overlapping {
			if g != other {
				require.Equal(t, policyOf(other).Entries(), revoke(g, policyOf(g), policyOf(g, other)))
				require.Empty(t, revoke(g, policyOf(g, other), policyOf(g)))
			}
		}
	}
}

func TestValidateNamesTheCause(t *testing.T) {
	for g, want := range map[Grant]string{
		{ann, "eat", "a", ""}:                          "use one of send, schedule",
		{ann, Send, "", ""}:                            "use 1 to 249",
		{ann, Send, "a.*", ""}:                         `use "a.**"`,
		{ann, Send, "a", "x"}:                          "takes no group",
		{ann, State, "a**", ""}:                        "needs one name",
		{ann, Handle, "a", ""}:                         "needs a group",
		{ann, Handle, "a", "x y"}:                      "cannot have handlers",
		{ann, Consume, "a", "*"}:                       "needs one group",
		{ann, Consume, "a", strings.Repeat("x", 5000)}: "the limit is",
	} {
		require.ErrorIs(t, g.Validate(), acl.ErrInvalid)
		require.ErrorContains(t, g.Validate(), want)
	}
}

func TestMarkerFormatIsStable(t *testing.T) {
	require.Equal(t, "__grant/handle/orders/mail", Grant{ann, Handle, "orders", "mail"}.marker().Resource.Name)
}

func FuzzMarker(f *testing.F) {
	for _, g := range overlapping {
		f.Add(g.Activity, g.Name, g.Group)
	}
	f.Fuzz(func(t *testing.T, activity, name, group string) {
		g := Grant{ann, activity, name, group}
		parsed, ok := FromMarker(g.marker())
		require.Equal(t, g.Validate() == nil, ok && parsed == g)
		if ok {
			require.NoError(t, acl.Change{Create: parsed.Entries()}.Validate())
		}
	})
}
