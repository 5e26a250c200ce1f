package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/stretchr/testify/require"
)

func TestResizeShowsPlanAndOutlastsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 3)
		v.mustRun("topic create orders")
		for range 16 {
			v.withInput(strings.Repeat("x", 100<<10)).mustRun("produce orders")
		}
		require.Contains(t, v.mustRun("resize"), "no resize is in progress")
		v.requireExit(2, "which brokers?", "resize -plan")
		require.Contains(t, v.requireExit(0, "", "resize 1 -yes"), "the resize is complete; drained, and safe to stop: 2,3\n")
		require.Equal(t, []samsa.BrokerID{1}, v.partitionInfo("orders", 0).Replicas)

		plan := v.mustRun("resize 1, 2, 3 -plan -yes")
		require.Regexp(t, `(?s)orders +1 -> 3 +1 -> 2 +1 +3.1 MiB\n.*voters +1,2,3 \(adding 2,3\)`, plan)
		require.Equal(t, plan, v.requireExit(2, "resize the cluster to brokers 1,2,3? Add -yes", "resize 1 2 3"))
		require.Equal(t, []samsa.BrokerID{1}, v.partitionInfo("orders", 0).Replicas)

		v.interruptedAfter(1500*time.Millisecond).requireExit(4, "interrupted, but the resize continues\nsamsa: "+resizeHint, "resize 1,2,3 -rate 1KB/s -yes")
		v.requireExit(3, "resizing to brokers 1,2,3; left: 1 partition,", "status")
		v.requireExit(3, "partitions whose new replicas are not in sync yet: 1", "status")
		require.Equal(t, "the resize is cancelled\n", v.mustRun("resize -cancel -yes"))
		require.Equal(t, []samsa.BrokerID{1}, v.partitionInfo("orders", 0).Replicas)

		require.Contains(t, v.requireExit(0, "", "resize 1,2,3 -rate 50KB -yes -no-wait"), resizeHint)
		begun := time.Now()
		require.Equal(t, "the resize is complete\n", v.requireExit(0, "samsa: resizing to brokers 1,2,3; left: ", "resize -timeout 2s"))
		require.Greater(t, time.Since(begun), 10*time.Second)
		require.Len(t, v.partitionInfo("orders", 0).ISR, 3)
	})
}

func TestDrainMovesReplicasAndResizeReportsObstacle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, v := startVirtualCluster(t, 4)
		v.mustRun("topic create orders -partitions 4")
		require.Contains(t, v.requireExit(2, "drain broker 4? Add -yes", "broker drain 4"), "1,2,3 (draining 4)")
		require.Contains(t, v.requireExit(0, "", "broker drain 4 -yes"), "safe to stop: 4\n")
		b, err := findBroker(v.client.Cluster(), 4)
		require.NoError(t, err)
		require.Zero(t, b.Replicas)
		require.Regexp(t, `(?m)^4 .*, drained +0 +0 +no `, v.onTerminal().mustRun("status"))

		require.NoError(t, cluster.Broker(4).Shutdown(t.Context()))
		v.requireExit(4, "the resize has made no progress for 3s, but continues", "resize 1,2,3,4 -yes -timeout 3s")
	})
}

func TestRateIsInBytesPerSecond(t *testing.T) {
	for text, want := range map[string]int64{"50MB": 50e6, "50 MB/s": 50e6, "1GiB/s": 1 << 30, "50mb": 50e6, "0100": 100, "-1": -1} {
		got, err := cli.ParseRate(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"0", "-2", "", "50Mb/s", "50Mbit", "50mbps", "fast"} {
		_, err := cli.ParseRate(text)
		require.Error(t, err, text)
	}
}
