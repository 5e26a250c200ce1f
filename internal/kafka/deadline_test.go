package kafka

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limit
		conn, cancel := context.WithCancel(t.Context())
		first := l.begin(conn, time.Second)
		time.Sleep(900 * time.Millisecond)
		l.end()
		time.Sleep(time.Second)
		require.NoError(t, first.Err())
		require.Equal(t, first, l.begin(conn, time.Second), "the context is used again")
		time.Sleep(time.Second)
		synctest.Wait()
		require.ErrorIs(t, context.Cause(first), context.DeadlineExceeded)
		l.end()
		second := l.begin(conn, time.Second)
		require.NoError(t, second.Err())
		cancel()
		require.Error(t, second.Err())
		l.end()
	})
}
