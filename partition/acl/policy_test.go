package acl

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

var alice = Caller{"User:alice", "10.0.0.1"}

// allow returns an entry for alice and a topic. A name that ends with "..." is a prefix.
func allow(op Operation, name string) Entry {
	name, prefixed := strings.CutSuffix(name, "...")
	return Entry{Principal: alice.Principal, Host: Wildcard, Resource: Resource{Topic, name}, Prefixed: prefixed, Operation: op}
}

func deny(op Operation, name string) Entry {
	e := allow(op, name)
	e.Deny = true
	return e
}

func (e Entry) to(principal string) Entry { e.Principal = principal; return e }
func (e Entry) from(host string) Entry    { e.Host = host; return e }
func (e Entry) on(t ResourceType) Entry   { e.Resource.Type = t; return e }

func enforce(entries ...Entry) *Policy { return New(Change{Create: entries, Enforce: new(true)}) }

func TestPolicyDecidesLikeStandardAuthorizer(t *testing.T) {
	for name, tt := range map[string]struct {
		policy *Policy
		op     Operation
		want   bool
	}{
		"no policy":                 {nil, Read, true},
		"not enforced":              {New(Change{Create: []Entry{deny(All, "*")}}), Read, true},
		"no ACL":                    {enforce(), Describe, false},
		"literal":                   {enforce(allow(Read, "rides")), Read, true},
		"literal is no prefix":      {enforce(allow(Read, "ride")), Read, false},
		"prefix behind other names": {enforce(allow(Read, "r..."), deny(Read, "ra..."), deny(Read, "ric...")), Read, true},
		"longer prefix":             {enforce(allow(Read, "rides2...")), Read, false},
		"wildcard":                  {enforce(allow(Read, "*")), Read, true},
		"prefix is no wildcard":     {enforce(allow(Read, "*...")), Read, false},
		"other type":                {enforce(allow(Read, "rides").on(Group)), Read, false},
		"other user":                {enforce(allow(Read, "rides").to("User:Alice")), Read, false},
		"any user":                  {enforce(allow(Read, "rides").to(AnyUser)), Read, true},
		"broad denial wins":         {enforce(allow(Read, "rides"), deny(All, "*").to(AnyUser)), Read, false},
		"super user":                {enforce(deny(All, "*")).Apply(Change{AddSuperUsers: []string{alice.Principal}}), Read, true},
		"Write implies Describe":    {enforce(allow(Write, "rides")), Describe, true},
		"Create implies nothing":    {enforce(allow(Create, "rides")), Describe, false},
		"denial implies nothing":    {enforce(allow(Read, "rides"), deny(Read, "rides")), Describe, true},
	} {
		require.Equal(t, tt.want, tt.policy.Allows(alice, tt.op, Resource{Topic, "rides"}), name)
	}
}

func TestHostsAreComparedAsAddresses(t *testing.T) {
	for _, tt := range []struct {
		entry, caller  string
		allows, denies bool
	}{
		{"10.0.0.1", "10.0.0.1", true, true},
		{"10.0.0.1", "10.0.0.2", false, false},
		{"10.0.0.1", "::ffff:10.0.0.1", true, true},
		{"0:0:0:0:0:0:0:1", "::1", true, true},
		{"fe80::1", "fe80::1%eth0", true, true},
		{"10.0.0.0/8", "10.9.9.9", true, true},
		{"10.0.0.0/8", "11.0.0.0", false, false},
		{"localhost", "127.0.0.1", false, false},
		{"10.0.0.1", "", false, true},
		{"10.0.0.1", "pipe", false, true},
	} {
		c, rides := Caller{alice.Principal, tt.caller}, Resource{Topic, "rides"}
		require.Equal(t, tt.allows, enforce(allow(Read, "*").from(tt.entry)).Allows(c, Read, rides), "%+v", tt)
		require.Equal(t, !tt.denies, enforce(allow(Read, "*"), deny(Read, "*").from(tt.entry)).Allows(c, Read, rides), "%+v", tt)
	}
}

func TestCheckNamesThePermissionAndTheDenial(t *testing.T) {
	p := enforce(allow(Read, "*"), deny(All, "pay...").from(alice.Host))
	require.NoError(t, p.Check(alice, Read, Resource{Topic, "rides"}))
	require.ErrorContains(t, p.CheckAll(alice, Read, Topic), `Read on topic "*", because of the ACL: deny User:alice All on topic prefix "pay"`)
	require.EqualError(t, p.Check(Caller{Principal: "User:a\nb"}, Alter, ClusterResource), `"User:a\nb" lacks the permission Alter on the cluster`)
	require.EqualError(t, p.Check(alice, Read, Resource{Topic, "payroll"}),
		`User:alice lacks the permission Read on topic "payroll", because of the ACL: deny User:alice All on topic prefix "pay" from 10.0.0.1`)
}

func TestAllowsDoesNotAllocate(t *testing.T) {
	p := enforce(allow(Read, "r...").from(alice.Host), deny(Read, "rides"))
	require.Zero(t, testing.AllocsPerRun(100, func() { p.Allows(alice, Read, Resource{Topic, "rides"}) }))
}

func TestSortedChangesKeepTheTreeShallow(t *testing.T) {
	var depth func(*tree) int
	depth = func(t *tree) int {
		if t == nil {
			return 0
		}
		return 1 + max(depth(t.left), depth(t.right))
	}
	var p *Policy
	for i := range 4096 {
		p = p.Apply(Change{Create: []Entry{allow(Read, fmt.Sprintf("%05d", i))}})
	}
	require.Less(t, depth(p.rules), 40)
}

// naiveAllows applies Kafka's rules to each entry in turn.
func naiveAllows(entries []Entry, op Operation, name string) (allowed bool) {
	implying := map[Operation][]Operation{Describe: {Read, Write, Delete, Alter}, DescribeConfigs: {AlterConfigs}}
	for _, e := range entries {
		pattern := e.Resource.Name
		switch {
		case e.Principal != alice.Principal && e.Principal != "User:*", e.Host != alice.Host && e.Host != "*", e.Resource.Type != Topic:
		case e.Prefixed && !strings.HasPrefix(name, pattern), !e.Prefixed && pattern != name && pattern != "*":
		case e.Deny && (e.Operation == op || e.Operation == All):
			return false
		case !e.Deny && (e.Operation == op || e.Operation == All || slices.Contains(implying[op], e.Operation)):
			allowed = true
		}
	}
	return allowed
}

func TestPolicyAgreesWithNaiveOracle(t *testing.T) {
	names := []string{"*", "a", "aa", "ab", "aab", "aba", "abb", "b", "ba"}
	probes := []string{"", "z"} // one name for each case that the entries can tell apart
	for _, name := range names {
		probes = append(probes, name, name+"z")
	}
	ops := []Operation{All, Read, Describe, Write, Create, Delete, Alter, DescribeConfigs, AlterConfigs}
	entry := rapid.Custom(func(t *rapid.T) Entry {
		return Entry{
			Principal: rapid.SampledFrom([]string{alice.Principal, AnyUser, "User:al"}).Draw(t, "principal"),
			Host:      rapid.SampledFrom([]string{Wildcard, alice.Host, "10.0.0.2"}).Draw(t, "host"),
			Resource:  Resource{rapid.SampledFrom([]ResourceType{Topic, Topic, Group}).Draw(t, "type"), rapid.SampledFrom(names).Draw(t, "name")},
			Prefixed:  rapid.Bool().Draw(t, "prefixed"), Operation: rapid.SampledFrom(ops).Draw(t, "operation"), Deny: rapid.Bool().Draw(t, "deny"),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		some := rapid.SliceOf(rapid.SampledFrom(rapid.SliceOfN(entry, 10, 40).Draw(t, "pool")))
		p, model := enforce(), make(map[Entry]bool)
		for range 5 {
			change := Change{Create: some.Draw(t, "create"), Delete: some.Draw(t, "delete")}
			maps.DeleteFunc(model, func(e Entry, _ bool) bool { return slices.Contains(change.Delete, e) })
			maps.Copy(model, setOf(change.Create))
			old, oldEntries, entries := p, p.Entries(), slices.SortedFunc(maps.Keys(model), Entry.Compare)
			p = p.Apply(change)
			require.Equal(t, entries, p.Entries())
			require.Equal(t, oldEntries, old.Entries(), "a policy is immutable")
			require.Same(t, p, p.Apply(change), "a change is idempotent")
			require.Equal(t, enforce(entries...), p, "the history leaves no trace")
			for _, op := range ops[1:] {
				var results []bool
				for _, name := range probes {
					want := naiveAllows(entries, op, name)
					if p.Allows(alice, op, Resource{Topic, name}) != want {
						t.Fatalf("%v on %q: want %v with %v", op, name, want, entries)
					}
					results = append(results, want)
				}
				require.Equal(t, slices.Contains(results, true), p.AllowsAny(alice, op, Topic), "AllowsAny %v with %v", op, entries)
				require.Equal(t, !slices.Contains(results, false), p.AllowsAll(alice, op, Topic), "AllowsAll %v with %v", op, entries)
			}
		}
	})
}
