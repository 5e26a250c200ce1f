package main

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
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
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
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
	addrAsFlag  bool   // pass addr as -addr, because a parallel test cannot set SAMSA_ADDR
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
	args := append(strings.Fields(command), more...)
	if s.addrAsFlag {
		args = append(args, "-addr", s.addr)
	} else {
		s.t.Setenv("SAMSA_ADDR", s.addr)
	}
	code = run(ctx, args, cli.Console{In: strings.NewReader(s.stdin), Out: &stdout, Err: &stderr, Interactive: s.interactive})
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

func TestUsageErrorsAreExplained(t *testing.T) {
	sample.Heavy(t)
	s := &cliRunner{t: t}
	for command, wantStderr := range map[string]string{
		"":                               "",
		"statsu":                         `"statsu" is no command`,
		"topic":                          "samsa topic does one of these: list, show, create, alter, delete, delete-records; samsa help topic",
		"topic lst":                      "samsa topic does one of these: list, show",
		"topic show":                     "usage: samsa topic show TOPIC [flags]",
		"topic show a b":                 "usage: samsa topic show TOPIC",
		"status -adr x":                  "-adr; samsa status -help lists the flags",
		"status":                         "with -addr, or in SAMSA_ADDR",
		"status -addr ,":                 "with -addr, or in SAMSA_ADDR",
		"status -addr a:7070,b":          `-addr: "b" is no address such as host:7070`,
		"status -timeout 5":              `invalid value "5" for flag -timeout: give a number and a unit, such as 90s or 48h; samsa status -help`,
		"topic create a -partitions x":   `invalid value "x" for flag -partitions: give a whole number`,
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

// A localBroker has a directory and no network, so it can run on the fake clock of synctest.
type localBroker struct {
	*samsa.Broker
	t *testing.T
}

func openLocalBroker(t *testing.T, dir string) localBroker {
	t.Helper()
	b, err := samsa.Open(t.Context(), samsa.Config{Dir: dir, InMemory: dir == ""})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	time.Sleep(10 * time.Second) // Let the elections finish.
	return localBroker{b, t}
}

// run runs a command with the broker's own client.
func (b localBroker) run(line, input string) (code int, stdout, stderr string) {
	b.t.Helper()
	var out, errOut bytes.Buffer
	c := &invocation{In: strings.NewReader(input), Out: &out, Err: &errOut, interruptCtx: b.t.Context(), client: b.Client()}
	cmd, _, args := findCommand(strings.Fields(line))
	f, work := cmd.newFlagSet(c, new(cli.Dialer))
	var err error
	c.args, err = cmd.parseArgs(f, args)
	require.NoError(b.t, err)
	c.resetTimeout()
	defer func() { c.cancel() }()
	code = c.ReportError(work(c))
	return code, out.String(), errOut.String()
}

func (b localBroker) mustRun(line, input string) string {
	b.t.Helper()
	code, out, err := b.run(line, input)
	require.Equal(b.t, 0, code, "%s: %s", line, err)
	require.Empty(b.t, err, line)
	return out
}
