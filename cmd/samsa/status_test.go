package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestStatusRecommendsRepairForCorruptReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := createStoppedBrokerDir(t)
		require.NoError(t, os.Remove(filepath.Join(orders, firstSegmentFile)))
		code, _, stderr := openLocalBroker(t, dir).run("status", "")
		require.Equal(t, 3, code)
		require.Contains(t, stderr, "run samsa repair): orders/0\n")
		require.NotContains(t, stderr, "start the brokers")
	})
}

func TestStatusDistinguishesCorruptFromStoppedReplicas(t *testing.T) {
	corrupt, stopped := samsa.TopicPartition{Topic: "corrupt"}, samsa.TopicPartition{Topic: "stopped"}
	err := clusterProblems(samsa.ClusterInfo{Offline: []samsa.TopicPartition{corrupt, stopped}}, map[samsa.TopicPartition]bool{corrupt: true})
	require.ErrorContains(t, err, "no leader (start the brokers): stopped/0\n")
	require.ErrorContains(t, err, "run samsa repair): corrupt/0")
}

func TestStatusReportsProblemWhileReplicaIsDown(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{SessionTimeout: time.Second}, tcp.Config{})
	second, _ := startBroker(t, samsa.Config{ID: 2, Voters: []samsa.Voter{{ID: 1, Addr: addr}}}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders")
	require.Regexp(t, `(?m)^1 .* live, controller +1 +1$`, s.mustRun("status"))
	require.NoError(t, second.Close())
	require.Eventually(t, func() bool {
		code, out, err := s.run("status")
		return code == 3 && strings.Contains(out, "away") && strings.Contains(err, "not in sync: orders/0")
	}, 10*time.Second, 50*time.Millisecond)
}
