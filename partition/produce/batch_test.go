package produce

import (
	"context"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A builtRecordingCluster records the Built field and the batch size of each attempt.
type builtRecordingCluster struct {
	*fakeCluster
	built []int
	sizes []int
}

func (c *builtRecordingCluster) Produce(ctx context.Context, req partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	c.built, c.sizes = append(c.built, req.Built), append(c.sizes, len(b))
	return c.fakeCluster.Produce(ctx, req, b)
}

// The leader may skip validation only on the first attempt. On a retry, a transport has had access
// to the bytes.
func TestOnlyFirstAttemptSetsBuilt(t *testing.T) {
	f := newFake()
	f.fault = func(_ context.Context, n int) attemptResult {
		if n < 3 {
			return attemptResult{code: partition.NotLeader}
		}
		return attemptResult{}
	}
	c := &builtRecordingCluster{fakeCluster: f}
	p, err := New(Config{}, c)
	require.NoError(t, err)
	for range 2 { // the second batch reuses the memory of the first
		_, err = p.SendSync(t.Context(), newRecord("a"))
		require.NoError(t, err)
	}
	require.NoError(t, p.Close(t.Context()))
	require.Equal(t, []int{c.sizes[0], 0, 0, c.sizes[3]}, c.built)
}

func TestBatchEncodesAnyNumberOfHeaders(t *testing.T) {
	for _, n := range []int{0, 1, 8, 9, 100} {
		var want []log.Header
		for i := range n {
			want = append(want, log.Header{Key: strconv.Itoa(i), Value: []byte{byte(i)}})
		}
		var b batch
		b.add(t.Context(), &Record{Timestamp: 1000, Headers: want}, 0, nil)
		data := b.builder.Build()
		require.NoError(t, data.CheckRecords())
		for rec, err := range data.Records() {
			require.NoError(t, err)
			require.Equal(t, want, rec.Headers)
		}
	}
}
