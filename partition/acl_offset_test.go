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
	d := decoder{Reader: *wire.NewReader(w.Bytes())}
	d.readACLState()
	require.ErrorIs(t, d.Done(), wire.ErrMalformed)
}

func TestImageOmitsTheACLSummaryUntilACLsChange(t *testing.T) {
	var w wire.Writer
	new(Image).encodeACLSummary(&w)
	require.Empty(t, w.Bytes())
}
