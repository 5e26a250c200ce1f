package s3

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestConnectionFailsOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		go io.Copy(io.Discard, server)
		conn, start := stallConn{client}, time.Now()
		go func() { // a slow upload, during which net/http already waits for the response
			for range 4 {
				time.Sleep(stallTimeout / 2)
				conn.Write([]byte("x"))
			}
		}()
		_, err := conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.Equal(t, 3*stallTimeout, time.Since(start))
	})
}

func TestReleasedBodyDoesNotReadBuffer(t *testing.T) {
	body := &uploadBody{data: []byte("data")}
	body.release()
	got, err := io.ReadAll(body)
	require.Error(t, err)
	require.Empty(t, got)
}
