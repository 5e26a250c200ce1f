package archive

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition/acl"
)

func TestPointsStoreACLsOnlyWhenTheyChange(t *testing.T) {
	first := acl.New(acl.Change{Create: []acl.Entry{{Principal: "User:alice", Host: "*", Resource: acl.ClusterResource, Operation: acl.Alter}}})
	second := first.Apply(acl.Change{AddSuperUsers: []string{"User:root"}, Enforce: new(true)})
	previous, _ := examplePoints()
	var headers []Header
	var objects [][]byte
	for i, policy := range []*acl.Policy{first, second, second} {
		p := previous.Clone()
		p.ACLs = ACLsOf(policy)
		p.Follow(previous.Header, i == 0)
		data, err := p.Encode(previous)
		require.NoError(t, err)
		previous, _, err = decode(p.Number, data, previous)
		require.NoError(t, err)
		require.Equal(t, p, previous)
		require.Equal(t, policy, previous.ACLs.Policy())
		headers, objects = append(headers, p.Header), append(objects, data)
	}
	require.NotContains(t, string(objects[2]), "User:")

	if *update {
		require.NoError(t, os.WriteFile("testdata/acls-v3", objects[0], 0o644))
	}
	golden, err := os.ReadFile("testdata/acls-v3")
	require.NoError(t, err)
	require.Equal(t, golden, objects[0])

	for skipped, want := range []*acl.Policy{second, first.Apply(acl.Change{Enforce: new(true)})} {
		var s Salvage
		require.NoError(t, s.Apply(headers[1-skipped], objects[1-skipped]))
		require.NoError(t, s.Apply(headers[2], objects[2]))
		require.Equal(t, want, s.Point.ACLs.Policy(), "a salvage keeps the enforcement")
		require.Equal(t, want != second, s.Point.ACLs.Outdated)
	}
}
