package exposure

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/acl"
	"github.com/samsalog/samsa/internal/acl/grant"
	"github.com/samsalog/samsa/internal/topics"
)

// entry parses "allow|deny PRINCIPAL TOPIC [HOST]".
func entry(op acl.Operation, text string) acl.Entry {
	words := append(strings.Fields(text), acl.Wildcard)
	name, prefixed := strings.CutSuffix(words[2], "**")
	return acl.Entry{
		Deny: words[0] == "deny", Principal: acl.User(words[1]), Host: words[3], Operation: op,
		Resource: acl.Resource{Type: acl.Topic, Name: name}, Prefixed: prefixed,
	}
}

func reads(texts ...string) (all []acl.Entry) {
	for _, text := range texts {
		all = append(all, entry(acl.Read, text))
	}
	return all
}

func TestFindReportsReadableCopiesOfDeniedTopics(t *testing.T) {
	const cards = "shop.cards"
	copiesOf := func(group, source string) []string {
		forward := topics.ForwardTopic(group, source)
		return []string{group + ".dead", group + ".again", topics.WaitTopic(group, group+".again"), topics.WaitTopic(group, source), forward, topics.WaitTopic(group, forward)}
	}
	of := func(principal, host, group string, copies ...string) []Exposure {
		return []Exposure{{acl.User(principal), host, group, cards, slices.Sorted(slices.Values(copies))}}
	}
	inbox := topics.InboxTopic("shop.flow")
	existing := []string{"shop.pay.dead", "pay.dead", "shop.flow.inputs.dead", inbox}
	shop := reads("allow ann shop.**", "deny ann shop.cards")
	handlers := []Group{{Name: "shop.pay", Sources: []string{cards, "shop.orders", "shop.pay.again"}}}
	share := []Group{{Name: "shop.mail", Share: true, Sources: []string{cards}}}
	shared := of("ann", "*", "shop.mail", "shop.mail.dead")
	for name, tt := range map[string]struct {
		acls   []acl.Entry
		groups []Group
		want   []Exposure
	}{
		"handlers":                        {shop, handlers, of("ann", "*", "shop.pay", copiesOf("shop.pay", cards)...)},
		"share group without dead letter": {shop, share, shared},
		"plain consumers":                 {shop, []Group{{Name: "shop.audit", Sources: []string{cards}}}, nil},
		"group outside the prefix":        {shop, []Group{{Name: "pay", Sources: []string{cards}}}, nil},
		"group of another topic":          {shop, []Group{{Name: "shop.pay", Sources: []string{"shop.orders"}}}, nil},
		"name that fits no topic":         {shop, []Group{{Name: "shop.a b", Share: true, Sources: []string{cards}}}, nil},
		"process": {shop, []Group{{Name: "shop.flow.inputs", Sources: []string{cards}}},
			of("ann", "*", "shop.flow.inputs", slices.Concat(copiesOf("shop.flow.inputs", cards), []string{inbox}, copiesOf("shop.flow", inbox))...)},
		"granted handlers that have not run": {
			slices.Concat(shop, grant.Grant{Principal: "User:pay", Activity: grant.Handle, Name: cards, Group: "shop.new"}.Entries()), nil,
			of("ann", "*", "shop.new", copiesOf("shop.new", cards)...)},
		"only the dead letters are denied": {slices.Concat(shop, reads("deny ann shop.pay.dead")), handlers, of("ann", "*", "shop.pay", copiesOf("shop.pay", cards)[1:]...)},
		"the group's prefix is denied":     {slices.Concat(shop, reads("deny ann shop.pay.**")), handlers, nil},
		"no denial":                        {reads("allow ann shop.mail.dead"), share, nil},
		"wildcard and denied prefix":       {reads("allow ann *", "deny ann shop.c**"), share, shared},
		"exact name":                       {reads("allow ann shop.mail.dead", "deny ann shop.cards"), share, shared},
		"all operations":                   {[]acl.Entry{entry(acl.All, "allow ann shop.**"), entry(acl.All, "deny ann shop.cards")}, share, shared},
		"denied write":                     {[]acl.Entry{shop[0], entry(acl.Write, "deny ann shop.cards")}, share, nil},
		"allowed write":                    {[]acl.Entry{entry(acl.Write, "allow ann shop.**"), shop[1]}, share, nil},
		"everybody is allowed":             {reads("allow * shop.**", "deny ann shop.cards"), share, shared},
		"everybody is denied":              {reads("allow ann shop.**", "deny * shop.cards"), share, shared},
		"both for everybody":               {reads("allow * shop.**", "deny * shop.cards", "deny ann shop.mail.dead"), share, of("*", "*", "shop.mail", "shop.mail.dead")},
		"closed for everybody":             {slices.Concat(shop, reads("deny * shop.mail.dead")), share, nil},
		"different principals":             {reads("allow bob shop.**", "deny ann shop.cards"), share, nil},
		"super user":                       {reads("allow root shop.**", "deny root shop.cards"), share, nil},
		"denied network":                   {reads("allow ann shop.**", "deny ann shop.cards 10.0.0.0/8"), share, of("ann", "10.0.0.0/8", "shop.mail", "shop.mail.dead")},
		"allowed host in that network":     {reads("allow ann shop.** 10.1.1.1", "deny ann shop.cards 10.0.0.0/8"), share, of("ann", "10.0.0.0/8", "shop.mail", "shop.mail.dead")},
		"disjoint networks":                {reads("allow ann shop.** 11.0.0.0/8", "deny ann shop.cards 10.0.0.0/8"), share, nil},
		"closed for one host":              {slices.Concat(shop, reads("deny ann shop.mail.dead 10.1.1.1")), share, shared},
	} {
		t.Run(name, func(t *testing.T) {
			exists := func(name string) bool { return slices.Contains(existing, name) }
			p := (*acl.Policy)(nil).Apply(acl.Change{Create: tt.acls, AddSuperUsers: []string{"User:root"}, Enforce: new(true)})
			require.Equal(t, tt.want, Find(p, tt.groups, exists))
			for _, e := range tt.want {
				caller := acl.Caller{Principal: e.Principal, Host: "10.1.1.1"}
				require.False(t, p.Allows(caller, acl.Read, acl.Resource{Type: acl.Topic, Name: e.Source}))
				for _, name := range e.Copies {
					denial := acl.Entry{Principal: e.Principal, Host: e.Host, Resource: acl.Resource{Type: acl.Topic, Name: name}, Operation: acl.Read, Deny: true}
					p = p.Apply(acl.Change{Create: []acl.Entry{denial}})
				}
			}
			require.Empty(t, Find(p, tt.groups, exists), "after the remedy")
		})
	}
}

func TestCommandIsSafeInAShell(t *testing.T) {
	for principal, want := range map[string]string{"User:ann": "User:ann", "User:*": "'User:*'", "User:CN=a b": "'User:CN=a b'", "User:o'hara": "PRINCIPAL"} {
		e := Exposure{Principal: principal, Host: "10.0.0.0/8", Copies: []string{"a.again", "a.dead"}}
		require.Equal(t, "samsa acl deny "+want+" read topic a.again,a.dead -host 10.0.0.0/8", e.Command())
	}
}
