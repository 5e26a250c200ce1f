package acl

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckCopiesRejectsOnlyBroadACLOfPrincipalWithDenial(t *testing.T) {
	read := func(name string, prefixed bool) Entry {
		return Entry{Principal: "User:ann", Host: Wildcard, Resource: Resource{Topic, name}, Prefixed: prefixed, Operation: Read}
	}
	check := func(p *Policy) error { return p.CheckCopies(Caller{Principal: "User:ann"}, "pay.wait-01", "pay.wait-") }
	denial := read("cards", false)
	denial.Deny = true
	deny := Change{Create: []Entry{denial}}

	broad := New(Change{Enforce: new(true), Create: []Entry{read("pay.wait", true)}})
	require.NoError(t, check(broad))
	denied := broad.Apply(deny)
	require.ErrorContains(t, check(denied), "allow it by name")
	require.NotContains(t, check(denied).Error(), "cards", "the denied topic may be hidden")
	for name, change := range map[string]Change{
		"exact name":     {Create: []Entry{read("pay.wait-01", false)}},
		"stem":           {Create: []Entry{read("pay.wait-", true)}},
		"denial deleted": {Delete: deny.Create},
		"no ACL at all":  {Delete: broad.Entries()},
		"super user":     {AddSuperUsers: []string{"User:ann"}},
		"not enforced":   {Enforce: new(false)},
	} {
		require.NoError(t, check(denied.Apply(change)), name)
	}
	require.NoError(t, check(nil))
}
