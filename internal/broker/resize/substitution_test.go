package resize

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestInRackOfCountsOnlyOtherMembersOfANamedRack(t *testing.T) {
	named := substitution{Cluster: newLossModel(t, "aab").cluster()}
	require.Equal(t, 1, named.inRackOf(1, ids{1, 2, 3}))
	unnamed := substitution{Cluster: fixture{}.cluster(t)}
	require.Zero(t, unnamed.inRackOf(1, ids{1, 2, 3}))
}

func TestReturningBrokerReplacesTheStandInOfItsRack(t *testing.T) {
	m := newLossModel(t, "abcbc")
	m.startAll()
	s := substitution{
		Cluster: m.cluster(), home: ids{1, 2, 3}, current: ids{1, 4, 5}, returned: ids{2},
		fits: func(partition.BrokerID) bool { return true }, prefer: cmp.Compare[partition.BrokerID],
	}
	require.Equal(t, ids{1, 2, 5}, s.members())
}
