package partition

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

func TestSnapshotRejectsACLsThatChangedAtOffsetZero(t *testing.T) {
	table := NewTable()
	table.Apply(7, sampleACLRecords())
	var w wire.Writer
	aclState{policy: table.acls.policy}.encode(&w)
	r := wire.NewReader(w.Bytes())
	readACLState(r)
	require.ErrorIs(t, r.Done(), wire.ErrMalformed)
}

func TestImageOmitsTheACLSummaryUntilACLsChange(t *testing.T) {
	plain := wire.Encode(new(Image))
	require.Equal(t, plain, wire.Encode(&Image{ACLsEnforced: true}))
	require.NotEqual(t, plain, wire.Encode(&Image{ACLsChangedAt: 1}))
}
