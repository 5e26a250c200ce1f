package handle_test

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

func TestStateIsWrittenInSmallBatches(t *testing.T) {
	withFixture(t, func(f *fixture) {
		var recs []samsa.Record
		for n := range 200 {
			recs = append(recs, keyed(strconv.Itoa(n), "500"))
		}
		f.produce(recs...)
		startState(f, handle.Config{}, samsa.JSON[string]("totals"), func(_ context.Context, size int, value *string) error {
			*value = strings.Repeat("x", size)
			return nil
		})
		f.cluster.WaitIdle(f.T)

		router := unexported.Router(f.client)
		id, _, end, err := router.Bounds(f.Context(), "totals", 0)
		require.NoError(f, err)
		largest := 0
		for offset := samsa.Offset(0); offset < end; {
			batches, err := router.FetchBatches(f.Context(), "totals", id, offset, 1)
			require.NoError(f, err)
			largest = max(largest, len(batches[0]))
			offset = batches[0].Next()
		}
		require.Greater(f, end, samsa.Offset(len(recs)))
		require.LessOrEqual(f, largest, 8<<10)
	})
}
