package cluster

import (
	"context"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/transport"
)

// Otherwise every broker would send the same update again, and the view would never advance.
func TestMetadataPollAsksForEverythingAfterUpdateThatDoesNotFit(t *testing.T) {
	version := delta.Version{Lineage: 1, Scope: 2}
	net := transport.NewNetwork()
	server, err := net.Join("a", func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
		poll, err := protocol.MetadataPoll.DecodeRequest(f.Head)
		u := delta.Update{Image: partition.Image{Cluster: partition.UUID{1}, Offset: poll.After + 10, Controller: 1}, Version: version}
		if poll.Version == version {
			u.Partial = true
			u.After = poll.After
			u.Deleted = []partition.UUID{{7}}
		}
		return protocol.MetadataPoll.ResponseFrame(u, nil), err
	})
	require.NoError(t, err)
	defer server.Close()
	client, err := net.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	v := newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler))
	for range 2 {
		require.NoError(t, v.pollMetadata(t.Context(), "a", 0))
		require.ErrorContains(t, v.pollMetadata(t.Context(), "a", 0), "deletion of the unknown topic")
	}
	require.EqualValues(t, 19, v.Image().Offset)
}
