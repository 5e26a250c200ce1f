package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestStatusRecommendsRepairForCorruptReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := stoppedBroker(t)
		require.NoError(t, os.Remove(filepath.Join(orders, firstSegment)))
		code, _, stderr := openLocal(t, dir).run("status", "")
		require.Equal(t, 3, code)
		require.Contains(t, stderr, "run samsa repair): orders/0\n")
		require.NotContains(t, stderr, "start the brokers")
	})
}

func TestClusterProblemsSeparatesCorruptFromStoppedReplicas(t *testing.T) {
	corrupt, stopped := samsa.TopicPartition{Topic: "corrupt"}, samsa.TopicPartition{Topic: "stopped"}
	err := clusterProblems(samsa.ClusterInfo{Offline: []samsa.TopicPartition{corrupt, stopped}}, map[samsa.TopicPartition]bool{corrupt: true})
	require.ErrorContains(t, err, "no leader (start the brokers): stopped/0\n")
	require.ErrorContains(t, err, "run samsa repair): corrupt/0")
}
