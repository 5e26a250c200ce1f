package cluster

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// Each broker says whether it has an open listener. One of an earlier release does not know.
func TestListening(t *testing.T) {
	v := newRemoteView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
	_, err := v.take(partition.Image{Cluster: partition.UUID{9}, Offset: 4, Brokers: []partition.Broker{{ID: 1}, {ID: 2, Fenced: true}}})
	require.NoError(t, err)
	var answer func() ([]byte, error)
	r := New(v, func(_ context.Context, _ partition.Broker, f transport.Frame) (transport.Frame, error) {
		head, err := answer()
		return transport.Frame{Kind: f.Kind, Head: head}, err
	}, v.logger)
	defer r.Close()
	pong := func() []byte {
		return protocol.Ping.ResponseFrame(protocol.PingResponse{Listening: r.HasOpenListener()}, nil).Head
	}
	asked := func() bool {
		open, err := r.Listening(t.Context(), 1)
		require.NoError(t, err)
		return open
	}
	answer = func() ([]byte, error) { return pong(), nil }
	require.False(t, asked())
	first, second := r.Listens(), r.Listens()
	require.True(t, asked())
	first()
	first()
	require.True(t, asked())
	second()
	require.False(t, asked())
	require.Equal(t, []byte{1, 1, 0}, pong(), "releases must agree on it")

	answer = func() ([]byte, error) { return nil, nil }
	require.True(t, asked(), "an earlier release")
	answer = func() ([]byte, error) { return nil, errors.New("gone") }
	_, err = r.Listening(t.Context(), 1)
	require.ErrorContains(t, err, "gone")
	_, err = r.Listening(t.Context(), 2)
	require.ErrorIs(t, err, errMoved)
}
