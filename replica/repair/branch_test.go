package repair

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func batchOf(timestamp int64, key, value string) log.Batch {
	var b log.Builder
	b.Append(timestamp, []byte(key), []byte(value), nil)
	return b.Build()
}

func TestHashRecordCoversTheContentOfAnIntactRecord(t *testing.T) {
	b := batchOf(1, "key", "value")
	for _, other := range []log.Batch{batchOf(2, "key", "value"), batchOf(1, "other", "value"), batchOf(1, "key", "other")} {
		require.NotEqual(t, HashRecord(b, 0), HashRecord(other, 0))
	}
	require.Zero(t, HashRecord(b, 1))
	b[len(b)-2]++
	require.Zero(t, HashRecord(b, 0))
}

func TestSameBranchNeedsTheLastRecordAndTheEpochOfTheDamage(t *testing.T) {
	l, _, err := log.Open(log.NewMemFS(), "d", log.Config{})
	require.NoError(t, err)
	defer l.Close()
	for _, epoch := range []log.Epoch{1, 1, 2} {
		_, err := l.Append(epoch, batchOf(1, "key", "value"))
		require.NoError(t, err)
	}
	same := HashRecord(batchOf(1, "key", "value"), 0)
	for name, tc := range map[string]struct {
		hash      uint64
		damageEnd log.Offset
		checkedIn log.Epoch
		want      bool
	}{
		"same record":                  {hash: same, damageEnd: 2, want: true},
		"writer of an earlier release": {damageEnd: 2, want: true},
		"other record":                 {hash: same + 2, damageEnd: 2, checkedIn: 2},
		"damage in a later epoch":      {hash: same, damageEnd: 3},
		"compared in that epoch":       {hash: same, damageEnd: 3, checkedIn: 2, want: true},
	} {
		req := Request{Damage: log.DamagedRange{Next: tc.damageEnd}, History: History{CheckedIn: tc.checkedIn, LastEpoch: 1, LastHash: tc.hash}}
		require.Equal(t, tc.want, HasSameBranch(req, l, 2), name)
	}
}
