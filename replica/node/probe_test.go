package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// On a busy machine the heartbeat of the controller's own broker may be late. A single broker has
// no address at which it could be probed.
func TestControllerDoesNotFenceItsOwnBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.Addr = "" })
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.leader(id)
		before, ok := n.State(id)
		require.True(t, ok)
		own, ok := n.Broker(n.self)
		require.True(t, ok)
		n.probe(own)
		time.Sleep(time.Second)
		after, _ := n.State(id)
		require.Equal(t, before, after)
	})
}
