package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition/acl"
)

func TestUsableIDsAreBoundedAndNeverAllowAnInit(t *testing.T) {
	var cache usableIDs
	now, init := time.Unix(1e9, 0), IDUse{Name: "a", Principal: "User:ann", Init: true}
	use := IDUse{Name: "a", Principal: "User:ann"}
	require.False(t, cache.contains(use, now))
	cache.add(init, now)
	require.True(t, cache.contains(use, now.Add(usableIDLifetime-1)))
	require.False(t, cache.contains(init, now))
	require.False(t, cache.contains(IDUse{Name: "a", Principal: "User:bob"}, now))
	now = now.Add(usableIDLifetime)
	require.False(t, cache.contains(use, now))
	cache.add(IDUse{Name: "b"}, now)
	require.False(t, cache.contains(use, now))
	for i := range maxUsableIDs + 1 {
		cache.add(IDUse{Name: fmt.Sprint(i)}, now)
	}
	require.LessOrEqual(t, len(cache.hashes), maxUsableIDs)
}

func TestUnclaimedIDIsListedOnlyToClientsThatGainNothing(t *testing.T) {
	ann, name := acl.Caller{Principal: "User:ann"}, txn.RandomNamePrefix+"x"
	allow := func(op acl.Operation, r acl.Resource) acl.Entry {
		return acl.Entry{Principal: ann.Principal, Host: acl.Wildcard, Operation: op, Resource: r}
	}
	id := acl.Resource{Type: acl.TransactionalID, Name: name}
	write, describe := allow(acl.Write, id), allow(acl.Describe, id)
	monitor, operate := allow(acl.Describe, acl.ClusterResource), allow(acl.Alter, acl.ClusterResource)
	for _, c := range []struct {
		acls               []acl.Entry
		claimed, unclaimed bool
	}{
		{[]acl.Entry{write}, false, false},
		{[]acl.Entry{operate}, false, false},
		{[]acl.Entry{write, monitor}, true, false},
		{[]acl.Entry{describe, monitor}, true, true},
		{[]acl.Entry{write, operate}, true, true},
	} {
		p := acl.New(acl.Change{Create: c.acls, Enforce: new(true)})
		require.Equal(t, c.claimed, MayListID(p, ann, &txn.Info{Name: name, Claim: txn.Principals{Sender: txn.DigestOf("User:bob")}.Home()}), c.acls)
		require.Equal(t, c.unclaimed, MayListID(p, ann, &txn.Info{Name: name}), c.acls)
	}
}
