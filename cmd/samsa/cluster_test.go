package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A virtualCLI runs commands with an existing client, so that it works on the fake clock of synctest.
type virtualCLI struct {
	t              *testing.T
	client         *samsa.Client
	stdin          string
	stdinStaysOpen bool          // a read after the end of stdin blocks
	interactive    bool          // standard input is a terminal
	terminal       bool          // standard output is a terminal
	interruptAfter time.Duration // 0 for no interrupt
}

func startVirtualCluster(t *testing.T, brokers int) (*samsatest.Cluster, virtualCLI) {
	t.Helper()
	cluster, err := samsatest.New(t.Context(), samsatest.Config{Brokers: brokers})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cluster.Close()) })
	return cluster, virtualCLI{t: t, client: cluster.Client()}
}

func (v virtualCLI) withInput(stdin string) virtualCLI { v.stdin = stdin; return v }

func (v virtualCLI) onTerminal() virtualCLI { v.terminal = true; return v }

func (v virtualCLI) interruptedAfter(d time.Duration) virtualCLI { v.interruptAfter = d; return v }

func (v virtualCLI) run(line string, more ...string) (code int, stdout, stderr string) {
	v.t.Helper()
	ctx, interrupt := context.WithCancel(v.t.Context())
	defer interrupt()
	if v.interruptAfter > 0 {
		defer time.AfterFunc(v.interruptAfter, interrupt).Stop()
	}
	var out, errOut bytes.Buffer
	con := cli.Console{In: strings.NewReader(v.stdin), Out: &out, Err: &errOut, Interactive: v.interactive, CanClearScreen: v.terminal}
	if v.stdinStaysOpen {
		rest, writer := io.Pipe()
		defer func() { require.NoError(v.t, writer.Close()) }()
		con.In = io.MultiReader(con.In, rest)
	}
	c := &invocation{Console: con, interruptCtx: ctx, client: v.client}
	cmd, _, args := findCommand(append(strings.Fields(line), more...))
	require.NotNil(v.t, cmd, line)
	f, action := cmd.newFlagSet(c, new(cli.Dialer))
	var err error
	if c.args, err = cmd.parseArgs(f, args); err == nil {
		c.resetTimeout()
		defer func() { c.cancel() }()
		err = action(c)
	}
	return c.ReportError(err), out.String(), errOut.String()
}

// mustRun runs a command that must succeed without warnings, and returns its output.
func (v virtualCLI) mustRun(line string, more ...string) string {
	v.t.Helper()
	code, out, stderr := v.run(line, more...)
	require.Zero(v.t, code, "%s: %s", line, stderr)
	require.Empty(v.t, stderr, line)
	return out
}

// requireExit runs a command that must exit with the given code and write wantStderr to standard
// error. It returns the standard output.
func (v virtualCLI) requireExit(code int, wantStderr, line string, more ...string) string {
	v.t.Helper()
	got, out, stderr := v.run(line, more...)
	require.Equal(v.t, code, got, "%s: %s%s", line, out, stderr)
	require.Contains(v.t, stderr, wantStderr, line)
	return out
}

func (v virtualCLI) partitionInfo(topic string, p samsa.PartitionID) samsa.PartitionInfo {
	v.t.Helper()
	info, err := v.client.Topic(topic).Partition(p).Info(v.t.Context())
	require.NoError(v.t, err)
	return info
}
