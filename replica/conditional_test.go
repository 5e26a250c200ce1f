package replica

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestResolveConditionalAppendComparesBatchIDs(t *testing.T) {
	const expected = 10
	batch := func(first log.Offset, id int64, epoch int16, sequence int32) log.Batch {
		var b log.Builder
		b.Reset(nil)
		b.Append(0, nil, []byte("equal in all batches"), nil)
		b.Append(0, nil, nil, nil)
		if id >= 0 {
			b.Identify(id, epoch, sequence)
		}
		built := b.Build()
		built.Place(first, 1)
		return built
	}
	// compacted returns the header of b with a record count of zero, which is its last field.
	compacted := func(b log.Batch) log.Batch { return append(b[:log.BatchOverhead-4], 0, 0, 0, 0) }
	for name, c := range map[string]struct {
		stored log.Batch
		want   partition.AppendOutcome
	}{
		"the same batch":         {batch(expected, 7, 3, 0), partition.AppendStored},
		"its header":             {compacted(batch(expected, 7, 3, 0)), partition.AppendStored},
		"another producer":       {batch(expected, 8, 3, 0), partition.AppendLost},
		"another epoch":          {batch(expected, 7, 4, 0), partition.AppendLost},
		"another sequence":       {batch(expected, 7, 3, 2), partition.AppendLost},
		"another first offset":   {batch(expected-1, 7, 3, 0), partition.AppendLost},
		"no producer":            {batch(expected, -1, 0, 0), partition.AppendLost},
		"another batch's header": {compacted(batch(expected, 8, 3, 0)), partition.AppendLost},
		"a gap filler":           {compacted(batch(expected, -1, 0, 0)), partition.AppendUnverifiable},
	} {
		require.Equal(t, c.want, ResolveConditionalAppend(batch(0, 7, 3, 0), c.stored, expected), name)
	}
}
