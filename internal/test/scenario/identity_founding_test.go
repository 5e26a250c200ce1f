package scenario

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestClientFollowsRestartedClusterAtOnceOnlyIfFoundedAfterLoss(t *testing.T) {
	for _, afterLoss := range []bool{true, false} {
		withNamedNetwork(t, func(t *testing.T, n *namedNetwork) {
			own := n.startSite("own", 1, 1)
			client := own.dial(own.addr(1))
			if afterLoss {
				own.stop(1)
			}
			time.Sleep(time.Second)
			seeded := n.startSite("seeded", 1, 1)
			seeded.stop(1)
			time.Sleep(10 * time.Second)
			own.stop(1)

			time.Sleep(time.Second)
			seeded.start(1)
			n.point(own.addr(1), seeded.addr(1))
			time.Sleep(time.Second)
			require.Equal(t, afterLoss, client.Cluster().ID == seeded.client(1).Cluster().ID)
		})
	}
}
