package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestStatusRecommendsRepairForCorruptReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, orders := createStoppedBrokerDir(t)
		require.NoError(t, os.Remove(filepath.Join(orders, firstSegmentFile)))
		code, _, stderr := openLocalBroker(t, dir).run("status", "")
		require.Equal(t, 3, code)
		require.Contains(t, stderr, "every replica is corrupt, in 1 partition: orders/0.")
		require.Regexp(t, "run `samsa backup restore ARCHIVE -dir DIR -adopt`.*run `samsa repair`", stderr)
		require.NotContains(t, stderr, "Start broker")
	})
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
		return code == 3 && strings.Contains(out, "away") && strings.Contains(err, "in 1 partition: orders/0")
	}, 10*time.Second, 50*time.Millisecond)
}

func TestStatusShowsHealthAndKeepsScriptOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, v := startVirtualCluster(t, 3)
		v.mustRun("topic create orders")
		v.withInput("a\nb\n").mustRun("produce orders")
		require.Regexp(t, `^BROKER +ADDRESS +STATE +LEADS +REPLICAS\n(\d +broker-\d +live(, controller)? +\d +1\n){3}$`, v.mustRun("status"))
		report := v.onTerminal().mustRun("status")
		require.Regexp(t, `(?s)VOTE +DISK\n1 [^\n]* yes .*Brokers that may fail now: 1\..*No problems`, report)
		require.Equal(t, report, v.mustRun("status -wide"))
		var released samsa.ClusterInfo
		require.NoError(t, json.Unmarshal([]byte(v.onTerminal().mustRun("status -json")), &released))
		require.Equal(t, v.client.Cluster(), released)
		require.Equal(t, "orders\n", v.mustRun("topic list"))
		require.Regexp(t, `(?m)^orders +1 +3 +2 +\d+ B +7d$`, v.onTerminal().mustRun("topic list"))

		v.mustRun("topic create single -replicas 1")
		v.requireExit(0, "advice: The loss of one disk", "status")
		v.requireExit(3, "advice: The loss of one disk", "status -fail-on advice")
		v.mustRun("topic delete single -yes")

		require.NoError(t, cluster.Broker(3).Shutdown(t.Context()))
		time.Sleep(time.Second)
		out := v.requireExit(3, "degraded: A replica is not in sync", "status")
		require.Equal(t, 4, strings.Count(out, "\n"), out)
		v.requireExit(0, "Brokers that may fail now: 0.", "status -fail-on critical")
		code, out, stderr := v.onTerminal().run("status")
		require.Equal(t, 3, code)
		require.Empty(t, stderr)
		require.Regexp(t, `(?s)away, stopping +0 +1 +unknown +unknown\n.*DEGRADED +A replica is not in sync[^\n]*\n +Start broker 3`, out)
	})
}

func TestStatusSucceedsForClientThatMayNotDescribeGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		denyGroups := func(req samsa.Request) error {
			if req.Group != "" {
				return errors.New("no groups")
			}
			return nil
		}
		cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: denyGroups}})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		own := virtualCLI{t: t, client: cluster.Broker(1).Client()}
		own.mustRun("topic create orders")
		own.requireExit(0, "", "group reset mail orders -to start -yes")
		v := virtualCLI{t: t, client: cluster.Client()}
		require.Contains(t, v.requireExit(0, "", "status"), "live, controller")
		v.mustRun("status -skip-groups")
	})
}

func TestStatusExitCodeFollowsSeverity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		for kind, want := range map[health.Kind]int{health.LostVote: 3, health.Damaged: 3, health.StalledGroup: 0, health.DeadLetters: 0, health.Unchecked: 0} {
			var stderr strings.Builder
			c := &invocation{Out: io.Discard, Err: &stderr, ctx: t.Context(), client: v.client}
			problem := health.Problem{Kind: kind, Severity: kind.Severity(), Message: "Message\x1b.", Remedy: "Remedy."}
			require.Equal(t, want, c.ReportError(c.printStatus(health.Report{Problems: []health.Problem{problem}}, health.Degraded)), kind)
			require.Contains(t, stderr.String(), `Message\x1b. Remedy.`, kind)
		}
	})
}

func TestStatusShowsBackupsButKeepsScriptOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		script := v.mustRun("status")
		require.NotContains(t, v.mustRun("status -json"), "Backups")
		report := protocol.BackupReport{Archive: "/backups", Complete: true, Point: 7, Age: time.Minute, Error: "no \x1bspace"}
		require.NoError(t, unexported.Router(v.client).Backups().Report(t.Context(), report))
		require.Equal(t, script, v.mustRun("status"))
		require.Contains(t, v.onTerminal().mustRun("status"), `Backup to /backups: point 7, up to date 1m0s ago. Last error: no \x1bspace.`)
		require.Contains(t, v.mustRun("status -json"), "/backups")
	})
}
