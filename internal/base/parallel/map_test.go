package parallel

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMapKeepsOrderAndLimitsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		in := Numbers[int](2*MaxRequests + 1)
		out, err := Map(t.Context(), in, func(_ context.Context, n int) (int, error) {
			time.Sleep(time.Second)
			return n, nil
		})
		require.NoError(t, err)
		require.Equal(t, in, out)
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestFirstErrorOrMatchCancelsOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := errors.New("failed")
		test := func(outcome error) func(context.Context, int) (bool, error) {
			return func(ctx context.Context, n int) (bool, error) {
				switch n {
				case 0:
					return false, nil
				case 2:
					time.Sleep(time.Second)
					return true, outcome
				}
				<-ctx.Done()
				return false, ctx.Err()
			}
		}
		out, err := Map(t.Context(), Numbers[int](100), test(failed))
		require.Equal(t, failed, err)
		require.Len(t, out, 1)

		found, err := Any(t.Context(), Numbers[int](100), test(nil))
		require.NoError(t, err)
		require.True(t, found)
	})
}
