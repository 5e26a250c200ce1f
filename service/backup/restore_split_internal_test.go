package backup

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestWholeBatchesWithin(t *testing.T) {
	var builder log.Builder
	builder.Reset(nil)
	builder.Append(1, nil, []byte("value"), nil)
	batch := builder.Compress(log.NoCompression)
	one := len(batch)
	three := bytes.Repeat(batch, 3)
	for name, tt := range map[string]struct {
		batches     []byte
		limit, want int
	}{
		"none":               {nil, one, 0},
		"first is too large": {three, one - 1, one},
		"just below two":     {three, 2*one - 1, one},
		"exactly two":        {three, 2 * one, 2 * one},
		"all":                {three, 10 * one, 3 * one},
		"truncated":          {three[:one+1], one, one + 1},
	} {
		require.Equal(t, tt.want, wholeBatchesWithin(tt.batches, tt.limit), name)
	}
}
