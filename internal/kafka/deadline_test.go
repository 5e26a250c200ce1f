package kafka

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRequestContextIsReusedUntilTimeoutExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l reusableDeadline
		parent, cancel := context.WithCancel(t.Context())
		first := l.start(parent, time.Second)
		time.Sleep(900 * time.Millisecond)
		l.stop()
		time.Sleep(time.Second)
		require.NoError(t, first.Err())
		require.Equal(t, first, l.start(parent, time.Second), "the context is used again")
		synctest.Sleep(time.Second)
		require.ErrorIs(t, context.Cause(first), context.DeadlineExceeded)
		l.stop()
		second := l.start(parent, time.Second)
		require.NoError(t, second.Err())
		cancel()
		require.Error(t, second.Err())
		l.stop()
	})
}
