package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestRecoverShowsLossAsksAndKeepsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		survivor := filepath.Join(root, "1")
		cluster, err := samsatest.New(t.Context(), samsatest.Config{Dir: root})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		cli := virtualCLI{t: t, client: cluster.Client()}
		cli.mustRun("topic create orders")
		cli.mustRun("topic create single -replicas 1")
		cli.mustRun("partition reassign single/0 2 -yes")
		require.NoError(t, cluster.Broker(1).Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "single"})) // broker 1 has seen the move
		cli.withInput("one\ntwo\n").mustRun("produce orders")
		cli.requireExit(1, "stop the broker first", "recover -yes", survivor)
		require.NoError(t, cluster.KillAll())
		cli.requireExit(1, "is not a broker's data directory", "recover -yes", root)

		plan := cli.requireExit(0, "warning: partitions without a surviving replica: 1", "recover -plan -yes", survivor)
		require.Regexp(t, `(?s)founder\n.*these directories: 1 of 2\n.*single/0 +no surviving replica`, plan)
		require.Contains(t, cli.requireExit(0, "", "recover -plan -rejoining 2", survivor), "awaits broker")
		require.Equal(t, plan, cli.requireExit(2, "found a new cluster with broker 1 as its only voter", "recover", survivor))
		backup := filepath.Join(survivor, "__cluster.before-recovery-1")
		require.NoDirExists(t, backup)

		done := cli.requireExit(0, "", "recover -yes", survivor)
		require.Contains(t, done, backup)
		require.Regexp(t, `1\. Start broker 1 .*\n2\. Start brokers 2,3 with an empty directory.*\n3\. .*elect-unclean`, done)

		segments, err := filepath.Glob(filepath.Join(backup, "*", "*", "*.log"))
		require.NoError(t, err)
		require.Contains(t, cli.mustRun("verify", backup), backup)
		require.NoError(t, os.WriteFile(segments[0], []byte("garbage"), 0o600))
		require.NotContains(t, cli.mustRun("verify", survivor), backup, "the broker does not read the backup")

		// Restart would use the simulated disk, which has not seen the command move its files.
		voters := []samsa.Voter{{ID: 1, Addr: "broker-1"}, {ID: 2, Addr: "broker-2"}, {ID: 3, Addr: "broker-3"}}
		founder, err := samsa.Open(t.Context(), samsa.Config{ID: 1, Dir: survivor, Addr: "broker-1", Transport: transport.NewNetwork(), Voters: voters})
		require.NoError(t, err)
		defer func() { require.NoError(t, founder.Close()) }()
		cli.client = founder.Client()
		require.Equal(t, "one\ntwo\n", cli.mustRun("consume orders -last 5 -raw"))
	})
}
