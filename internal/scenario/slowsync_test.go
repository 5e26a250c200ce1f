package scenario

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

var slowSyncDelays = []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second}

// All disks become slow under traffic. The application keeps making progress at the speed of the
// disks.
func TestTrafficContinuesWhenAllDisksBecomeSlow(t *testing.T) {
	for _, sync := range slowSyncDelays {
		t.Run(sync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				tr := startTraffic(t, cluster, 100, 100*time.Millisecond)
				setSyncDelay(cluster, sync)
				defer setSyncDelay(cluster, 0)
				tr.waitForMore(10, 100*sync)
				setSyncDelay(cluster, 0)
				tr.finish(time.Minute)
			})
		})
	}
}

// A broker dies while all disks are slow. The other brokers take over, and it catches up after its
// restart.
func TestFailoverWorksWhileDisksAreSlow(t *testing.T) {
	for _, sync := range slowSyncDelays {
		t.Run(sync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := samsatest.Start(t, 3)
				tr := startTraffic(t, cluster, 100, 100*time.Millisecond)
				setSyncDelay(cluster, sync)
				defer setSyncDelay(cluster, 0)
				victim := cluster.Client().Cluster().Controller%3 + 1
				require.NoError(t, cluster.Kill(victim))
				tr.waitForMore(3, 100*sync)
				require.NoError(t, cluster.Restart(t.Context(), victim))
				tr.waitInSync(trafficTopic, 100*sync)
				setSyncDelay(cluster, 0)
				tr.finish(time.Minute)
			})
		})
	}
}

func setSyncDelay(cluster *samsatest.Cluster, sync time.Duration) {
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(sync)
	}
}
