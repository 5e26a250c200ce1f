package samsa

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestMemberThatIsRevokingATopicStillReadsIt(t *testing.T) {
	id := partition.ID{Topic: partition.UUID{1}}
	members := []group.MemberInfo{{ID: "x", Revoking: []partition.ID{id}}}
	ps := []Position{{Topic: "orders", Offset: -1}}
	err := checkUnassigned(members, ps, []offsets.PartitionCommit{{ID: id, Offset: -1}})
	require.EqualError(t, err, `x reads topic "orders"`)
}
