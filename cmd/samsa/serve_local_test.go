package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startLocalCluster is startServe for brokers that stay in sync even if the machine stalls.
func startLocalCluster(t *testing.T, count int) *servedBroker {
	t.Helper()
	options, _, err := parseServeOptions(fmt.Sprint("-listen 0 -kafka 0 -page 0 -local-brokers ", count))
	require.NoError(t, err)
	options.Broker.SessionTimeout = time.Hour
	options.Broker.HeartbeatInterval = 500 * time.Millisecond
	return startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		con.JSON = true
		s := &server{serveOptions: *options}
		return con.ReportError(s.run(&invocation{Console: con, interruptCtx: ctx}))
	})
}

func TestLocalClusterShowsAllBrokersToItsFirstClient(t *testing.T) {
	for _, count := range []int{2, 3, 4} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			cluster := startLocalCluster(t, count)
			require.Len(t, cluster.Brokers, count)
			require.Equal(t, cluster.Brokers[0].Kafka, cluster.Kafka)
			for _, b := range cluster.Brokers {
				resp, err := dialKafka(t, b.Kafka, nil).metadata(fmt.Sprint("orders", b.ID))
				require.NoError(t, err)
				require.Len(t, resp.Brokers, count)
				for i, peer := range resp.Brokers {
					require.Equal(t, cluster.Brokers[i].Kafka, fmt.Sprint(peer.Host, ":", peer.Port))
				}
				require.Zero(t, resp.Topics[0].ErrorCode)
				require.Len(t, resp.Topics[0].Partitions[0].ISR, min(count, 3))
			}
			cluster.awaitReady()
			requireHTTP(t, 200, "orders", cluster.Page, nil, nil)
			requireHTTP(t, 200, "samsa_broker_replicas", cluster.Health+"/metrics", nil, nil)
			require.Zero(t, cluster.stop(), cluster)
		})
	}
}

func TestLocalClusterIsNotReadyWhileABrokerIsOutOfSync(t *testing.T) {
	sample.SkipInPlainRun(t)
	args := []string{"-json", "-local-brokers", "3", "-disable-self-healing", "-dir", t.TempDir()}
	cluster := startServe(t, args...).awaitReady()
	require.Zero(t, cluster.stop(), cluster)
	require.NoError(t, os.RemoveAll(cluster.Brokers[2].Dir)) // it will rejoin, but without its vote

	cluster = startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		ctx, interrupt := context.WithCancel(ctx)
		defer interrupt()
		con.Err = io.MultiWriter(con.Err, &interruptAtReady{interrupt: interrupt}) // "not ready yet"
		return run(ctx, slices.Concat(onFreePorts, args), con)
	})
	require.False(t, cluster.output.More(), "no ready line follows the addresses")
	require.Zero(t, cluster.exitCode(), cluster)
}

func TestLocalClusterPrintsAddressLists(t *testing.T) {
	clearServeVariables(t)
	t.Setenv("SAMSA_LOCAL_BROKERS", "3")
	t.Setenv("SAMSA_BROKERS", "a:7070,b:7070")
	for kafkaFlag, want := range map[string]string{"0": "ADDR,ADDR,ADDR", "off": "off"} {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		out := &interruptAtReady{interrupt: interrupt}
		stderr := new(strings.Builder)
		args := slices.Concat(onFreePorts, []string{"-kafka", kafkaFlag})
		require.Zero(t, run(ctx, args, cli.Console{Out: out, Err: stderr}), stderr)
		require.Regexp(t, strings.ReplaceAll(`^3 brokers, in memory; -dir keeps the data
  Samsa    ADDR,ADDR,ADDR
  Kafka    `+want+`
  page     http://ADDR
  metrics  http://ADDR/metrics
ready
$`, "ADDR", `127\.0\.0\.1:[1-9]\d*`), out.String())
	}
}

func TestLocalClusterKeepsRecordsAfterKillAndStop(t *testing.T) {
	sample.Heavy(t)
	dir := t.TempDir()
	args := []string{"-json", "-local-brokers", "3", "-dir", dir}
	cluster := startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		process := exec.CommandContext(ctx, os.Args[0], slices.Concat(onFreePorts, args)...)
		process.Env = append(os.Environ(), "SAMSA_TEST=run")
		process.Stdout = con.Out
		process.Stderr = con.Err
		return con.ReportError(process.Run())
	}).awaitReady()
	v := &cliRunner{t: t, stdin: "tea\n"}
	v.mustRun("topic create orders -partitions 1 -dir", dir)
	v.mustRun("produce orders -dir", dir)
	v.requireExit(1, "is locked by process", "verify", dir)
	require.NotZero(t, cluster.stop(), "the process is killed")

	for range 2 {
		cluster = startServe(t, args...).awaitReady() // on other ports
		require.Equal(t, dir, cluster.Dir)
		require.Equal(t, "tea\n", v.mustRun("consume orders -from start -n 1 -raw -addr", cluster.Addr))
		require.Zero(t, cluster.stop(), cluster)
		for _, name := range []string{"1-of-3", "2-of-3", "3-of-3"} {
			require.FileExists(t, filepath.Join(dir, "broker", name, "clean"))
		}
	}
}

func TestServeRefusesDirectoryOfAnotherBrokerCount(t *testing.T) {
	v := &cliRunner{t: t}
	serve := strings.Join(onFreePorts, " ")
	one := t.TempDir()
	require.Zero(t, startServe(t, "-dir", one).stop())
	v.requireExit(1, "one broker, not 3; leave out -local-brokers", serve+" -local-brokers 3 -dir", one)

	three := t.TempDir()
	require.Zero(t, startServe(t, "-local-brokers", "3", "-dir", three).stop())
	require.NoError(t, os.RemoveAll(cli.LocalBrokerDir(three, 1, 3))) // the others have the count too
	for _, count := range []string{"1", "2", "5"} {
		want := "3 brokers, not " + count + "; give -local-brokers 3"
		v.requireExit(1, want, serve, "-local-brokers", count, "-dir", three)
	}
	v.requireExit(1, "has the data of several brokers", "backup once", t.TempDir(), "-dir", three)
	_, err := samsa.Open(t.Context(), samsa.Config{Dir: three})
	require.ErrorContains(t, err, filepath.Join(three, "broker"))
}

func TestLocalClusterClosesOpenBrokersIfAnotherCannotOpen(t *testing.T) {
	clearServeVariables(t)
	dir := t.TempDir()
	other, err := samsa.Open(t.Context(), samsa.Config{Dir: cli.LocalBrokerDir(dir, 2, 3)})
	require.NoError(t, err)
	defer other.Close()
	v := &cliRunner{t: t}
	for range 2 { // a leaked broker 1 would fail the second start earlier
		v.requireExit(1, "2-of-3 is locked", strings.Join(onFreePorts, " ")+" -local-brokers 3 -dir", dir)
	}
}

func TestLocalClusterFailsWithAnyBroker(t *testing.T) {
	sample.Heavy(t)
	args := slices.Concat(onFreePorts, []string{"-json", "-local-brokers", "3", "-dir", t.TempDir()})
	cluster := startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		code := run(ctx, args, con)
		assert.NoError(t, ctx.Err(), "the command ends without an interrupt")
		return code
	}).awaitReady()
	conn := dialKafka(t, cluster.Kafka, nil)
	dir := cluster.Brokers[2].Dir
	require.NoError(t, os.Rename(dir, dir+".moved"))
	_, _ = conn.metadata("orders") // a write makes the broker check its directory
	require.Equal(t, 1, cluster.exitCode(), cluster)
	require.Contains(t, cluster.String(), "samsa: broker 3 stopped")
}

func TestLocalBrokersTakeConsecutivePorts(t *testing.T) {
	for args, want := range map[string]string{ // broker 3's -listen, -kafka and -kafka-advertise
		"-health 8080":              "127.0.0.1:7072 127.0.0.1:9094 127.0.0.1:9094",
		"-listen 0 -kafka [::1]:10": "127.0.0.1:0 [::1]:12 [::1]:12",
		"-listen 65533 -kafka off":  "127.0.0.1:65535  ",

		"-insecure -kafka :10 -kafka-advertise a:20": "127.0.0.1:7072 :12 a:22",
	} {
		o, _, err := parseServeOptions("-local-brokers 3 " + args)
		require.NoError(t, err, args)
		b := o.forLocalBroker(3)
		require.Equal(t, want, b.Native.Listen+" "+b.kafka.Listen+" "+b.kafka.Advertise, args)
	}
}

func TestLocalBrokersShareOnlyDefaultLimits(t *testing.T) {
	config := func(args string) samsa.Config {
		o, _, err := parseServeOptions(args)
		require.NoError(t, err)
		return o.forLocalBroker(1).Broker
	}
	two := config("-local-brokers 2")
	four := config("-local-brokers 4")
	require.Less(t, four.MemoryLimit, two.MemoryLimit)
	require.Less(t, four.OpenFiles, two.OpenFiles)
	require.EqualValues(t, 64<<20, config("-local-brokers 2 -memory-bytes 64MiB").MemoryLimit)
}

func TestLocalBrokersRefuseFlagsWithARemedy(t *testing.T) {
	for args, want := range map[string]string{
		"0":                        "-local-brokers is 0; give a number from 1 to 9",
		"-3":                       "give a number from 1 to 9",
		"10":                       "give a number from 1 to 9",
		"a:9092,b:9092":            "give a whole number",
		"3 -id 2":                  "-id configures one broker of a cluster; leave out one of them",
		"3 -voters 1=[::1]:1":      "-voters configures one broker",
		"3 -voter-only":            "-voter-only configures one broker",
		"3 -kafka-peers 1=[::1]:1": "-kafka-peers configures one broker",
		"3 -backup b":              "start samsa backup run",
		"3 -kafka 65534":           "-kafka would reach 65536; give a lower port",
		"3 -listen 9090":           "-listen and -kafka would both use 127.0.0.1:9092",
		"3 -page 9093":             "give ports at least 3 apart",
		"3 -kafka :9092":           "needs TLS and logins",
	} {
		_, _, err := parseServeOptions("-local-brokers " + args)
		require.ErrorAs(t, err, new(cli.UsageError), args)
		require.ErrorContains(t, err, want, args)
	}
}
