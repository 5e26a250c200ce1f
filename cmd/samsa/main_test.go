package main

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// startBroker starts a broker on the loopback interface and returns it with its address.
func startBroker(t *testing.T, cfg samsa.Config, net tcp.Config) (*samsa.Broker, string) {
	t.Helper()
	net.Listener = listen(t)
	if cfg.Addr == "" {
		cfg.Addr = net.Listener.Addr().String()
	}
	var err error
	cfg.Transport, err = tcp.New(net)
	require.NoError(t, err)
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	require.NoError(t, broker.Ready(ctx))
	return broker, cfg.Addr
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

// A cliRunner runs commands in-process against one cluster.
type cliRunner struct {
	t           *testing.T
	addr        string
	stdin       string // standard input of the following commands
	interactive bool   // treat stdin as a terminal that can confirm changes
}

// run runs a command line, which is split at spaces and followed by more. It returns the exit code,
// standard output and standard error.
func (s *cliRunner) run(command string, more ...string) (code int, out, err string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	var stdout, stderr bytes.Buffer
	s.t.Setenv("SAMSA_ADDR", s.addr)
	code = run(ctx, append(strings.Fields(command), more...), console{in: strings.NewReader(s.stdin), out: &stdout, err: &stderr, interactive: s.interactive})
	return code, stdout.String(), stderr.String()
}

// mustRun runs a command that must succeed without warnings, and returns its output.
func (s *cliRunner) mustRun(command string, more ...string) string {
	s.t.Helper()
	code, out, err := s.run(command, more...)
	require.Equal(s.t, 0, code, "%s: %s", command, err)
	require.Empty(s.t, err, command)
	return out
}

// requireExit runs a command that must exit with the given code and write wantStderr to standard
// error.
func (s *cliRunner) requireExit(code int, wantStderr, command string, more ...string) {
	s.t.Helper()
	got, out, err := s.run(command, more...)
	require.Equal(s.t, code, got, "%s: %s%s", command, out, err)
	require.Contains(s.t, err, wantStderr, command)
}

func TestTopicsAreCreatedShownAndDeleted(t *testing.T) {
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	require.Empty(t, s.mustRun("topic list"))
	require.Equal(t, "topic orders is ready\n", s.mustRun("topic create orders -partitions 2 -retention 48h"))
	require.Equal(t, "orders\n", s.mustRun("topic list"))
	require.Equal(t, `{"Name":"orders"}`+"\n", s.mustRun("topic list -json"))
	shown := s.mustRun("topic show orders")
	require.Contains(t, shown, "samsa topic create orders -partitions 2 -replicas 1 -min-isr 1 -retention 48h0m0s")
	require.Regexp(t, `(?m)^1 +1 +1 +1 +0 +0`, shown)
	require.Contains(t, s.mustRun("topic show orders -json"), `"HighWatermark":0`)

	s.requireExit(1, "Partitions is 2, not 3", "topic create orders -partitions 3")
	s.requireExit(1, "samsa topic alter changes a topic", "topic create orders -partitions 3")
	s.requireExit(2, "what shall change?", "topic alter orders")
	s.requireExit(2, "change topic orders to -partitions 3 -retention 1h0m0s? Add -yes", "topic alter orders -retention 1h -partitions 3")
	require.Equal(t, "topic orders is changed\n", s.mustRun("topic alter orders -yes -partitions 3 -retention 1h -retention-bytes 5000000 -max-batch-bytes 2000000"))
	require.Equal(t, "topic orders is changed\n", s.mustRun("topic alter orders -yes -partitions 4"))
	require.Contains(t, s.mustRun("topic show orders"), "samsa topic create orders -partitions 4 -replicas 1 -min-isr 1 -retention 1h0m0s -retention-bytes 5000000 -max-batch-bytes 2000000\n")
	s.requireExit(1, "has 4 partitions, and they cannot be taken away\nsamsa: all other changes are made", "topic alter orders -yes -partitions 1 -retention 2h")
	s.requireExit(1, `topic "oders" does not exist`, "topic alter oders -yes -partitions 9")
	s.requireExit(1, `topic "none" does not exist`, "topic show none")
	s.requireExit(4, "samsa: the change may or may not have happened", "topic create wide -replicas 3 -timeout 300ms")
	s.requireExit(4, "the cluster did not answer within 300ms; samsa status shows", "topic create wide -replicas 3 -timeout 300ms")
	s.requireExit(2, "Add -yes", "topic delete orders")
	s.interactive, s.stdin = true, "n\n"
	s.requireExit(1, "delete topic orders with all its records? [y/N] samsa: nothing was changed", "topic delete orders")
	s.stdin = "y\n"
	code, out, _ := s.run("topic delete orders")
	require.Equal(t, 0, code)
	require.Equal(t, "topic orders is deleted\n", out)
	s.requireExit(1, `topic "orders" does not exist`, "topic delete orders -yes")
}

func TestTopicLifecycleSettingsRoundTrip(t *testing.T) {
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create a -compact -segment-age 1h -min-compaction-lag 2h")
	s.mustRun("topic alter a -yes -max-compaction-lag 1w -tombstone-retention -1")
	s.mustRun("topic alter a -yes -compact-and-delete")
	shown, _, _ := strings.Cut(s.mustRun("topic show a"), "\n")
	s.mustRun(strings.Replace(shown, "samsa topic create a", "topic create b", 1))
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{
		Name: "b", SegmentAge: time.Hour, MinCompactionLag: 2 * time.Hour, MaxCompactionLag: 7 * day, TombstoneRetention: -1, CompactAndDelete: true,
	}), "CreateTopic fails if a setting differs")
	s.requireExit(0, "warning: -compact=false leaves the setting as it is", "topic alter a -yes -compact=false -retention 1d")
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

// Without a controller, the remaining broker does not learn that a leader is down.
func TestTopicShowPrintsPartialResultWhileLeaderIsDown(t *testing.T) {
	first, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	second, addr := startBroker(t, samsa.Config{ID: 2, Voters: []samsa.Voter{{ID: 1, Addr: addr}}}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders -partitions 2 -replicas 1")
	_, err := second.Client().Topic("orders").Info(t.Context()) // ensures that the second broker knows the topic
	require.NoError(t, err)
	require.NoError(t, first.Close())
	code, out, stderr := s.run("topic show orders -timeout 1500ms")
	require.Equal(t, 3, code, out+stderr)
	require.Regexp(t, `(?m)^\d +2 +2 +2 +0 +0 *$`, out)
	require.Regexp(t, `(?m)^\d +1, no answer +1 +1 +- +- *$`, out)
	require.Contains(t, stderr, "partitions without a leader that answers: 1; samsa status shows which brokers are away")
}

func TestUsageErrorsAreExplained(t *testing.T) {
	s := &cliRunner{t: t}
	for command, wantStderr := range map[string]string{
		"":                               "",
		"statsu":                         `"statsu" is no command`,
		"topic":                          "samsa topic does one of these: list, show, create, alter, delete; samsa help",
		"topic lst":                      "samsa topic does one of these: list, show",
		"topic show":                     "usage: samsa topic show TOPIC [flags]",
		"topic show a b":                 "usage: samsa topic show TOPIC",
		"status -adr x":                  "-adr; samsa status -help lists the flags",
		"status":                         "with -addr, or in SAMSA_ADDR",
		"status -addr ,":                 "with -addr, or in SAMSA_ADDR",
		"status -addr a:7070,b":          `-addr: "b" is no address such as host:7070`,
		"status -timeout 5":              `invalid value "5" for flag -timeout: give a number and a unit, such as 90s or 48h; samsa status -help`,
		"topic create a -partitions x":   `invalid value "x" for flag -partitions: parse error`,
		"topic create orders -json=what": "invalid boolean value",
	} {
		code, out, err := s.run(command)
		if command == "" {
			require.Equal(t, 0, code)
			require.Contains(t, out, "group reset GROUP [TOPIC...]")
			continue
		}
		require.Equal(t, 2, code, command)
		require.Contains(t, err, wantStderr, command)
	}
	code, out, _ := s.run("consume -help")
	require.Equal(t, 0, code)
	require.Contains(t, out, "-until place")

	silent := listen(t)
	s.addr = silent.Addr().String()
	s.requireExit(1, "no broker answers; check -addr", "status -timeout 300ms")
	require.NoError(t, silent.Close())
	s.requireExit(1, "the connection is refused; start the brokers, or check -addr", "status -timeout 300ms")
	s.requireExit(1, "ca.crt", "status -tls", t.TempDir())
}
