package kafka

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Clients close their fetch session with such a request.
func TestFetchWithoutPartitionsReturnsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer broker.Close()
		require.NoError(t, broker.Ready(t.Context()))
		c := &conn{listener: &Listener{router: unexported.Router(broker.Client())}}
		start := time.Now()
		c.readPartitions(t.Context(), nil, partition.ReadRequest{}, 500*time.Millisecond)
		require.Zero(t, time.Since(start))
	})
}
