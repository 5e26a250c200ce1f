package remote

import (
	"math"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestSequencerAdmitsBatchOnlyAfterItsPredecessor(t *testing.T) {
	batch := func(producer int64, epoch int16, first int32) log.Batch { // of two records
		var b log.Builder
		b.Append(0, nil, nil, nil)
		b.Append(0, nil, nil, nil)
		b.Identify(producer, epoch, first)
		return b.Build()
	}
	type batches = []log.Batch
	for _, tt := range []struct {
		name         string
		acknowledged batches
		next         log.Batch
		want         bool
	}{
		{"not idempotent", nil, batch(0, 0, 0), true},
		{"first", nil, batch(1, 0, 0), true},
		{"second before first", nil, batch(1, 0, 2), false},
		{"second", batches{batch(1, 0, 0)}, batch(1, 0, 2), true},
		{"third before second", batches{batch(1, 0, 0)}, batch(1, 0, 4), false},
		{"other producer", batches{batch(1, 0, 0)}, batch(2, 0, 2), false},
		{"retry", batches{batch(1, 0, 0), batch(1, 0, 2)}, batch(1, 0, 2), true},
		{"after a late acknowledgement", batches{batch(1, 0, 2), batch(1, 0, 0)}, batch(1, 0, 4), true},
		{"first of a new epoch", batches{batch(1, 0, 0)}, batch(1, 1, 0), true},
		{"second of a new epoch before first", batches{batch(1, 0, 0)}, batch(1, 1, 2), false},
		{"second of a new epoch", batches{batch(1, 0, 8), batch(1, 1, 0)}, batch(1, 1, 2), true},
		{"wraparound", batches{batch(1, 0, math.MaxInt32)}, batch(1, 0, 1), true},
		{"wraparound too early", batches{batch(1, 0, math.MaxInt32-3)}, batch(1, 0, 0), false},
	} {
		var s sequencer
		for _, b := range tt.acknowledged {
			s.acknowledge(time.Time{}, partition.ID{}, b)
		}
		require.Equal(t, tt.want, s.admit(time.Time{}, partition.ID{}, tt.next), tt.name)
	}
}
