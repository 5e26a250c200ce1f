package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// TestMain runs main instead of the tests if CLUSTER=run, so that the test binary can start itself
// as a broker or as the service.
func TestMain(m *testing.M) {
	if os.Getenv("CLUSTER") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

// clusterCommand returns a command that runs the example with the given arguments.
func clusterCommand(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), "CLUSTER=run")
	// Interrupt the program instead of killing it, so that it can stop its child processes.
	if runtime.GOOS != "windows" { // it can only kill a process
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	}
	return cmd
}

// randomAddrs returns three comma-separated loopback addresses whose ports are unlikely to be in
// use.
func randomAddrs() string {
	port := 10_000 + rand.N(20_000)
	return fmt.Sprintf("127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", port, port+1, port+2)
}

func TestDemoLosesNoRidesWhenBrokerIsKilled(t *testing.T) {
	sample.SkipInPlainRun(t)
	t.Parallel()
	output, err := clusterCommand(t, "-rides", "5000", "-brokers", randomAddrs()).CombinedOutput()
	require.NoError(t, err, string(output))
	require.Contains(t, string(output), "broker 2 was ended by kill -9")
	for _, group := range []string{"matching", "payment", "analytics"} {
		require.Regexp(t, `(?m)^`+group+` +5000 +0 +\d+ +0$`, string(output))
	}
}

func TestBrokersAndServiceRunAsSeparateProcesses(t *testing.T) {
	sample.SkipInPlainRun(t)
	t.Parallel()
	dir, brokers := t.TempDir(), randomAddrs()
	certs := filepath.Join(dir, "certs")
	output, err := clusterCommand(t, "certificates", "-certs", certs).CombinedOutput()
	require.NoError(t, err, string(output))
	var running []*exec.Cmd
	for id := 1; id <= 3; id++ {
		broker := clusterCommand(t, "broker")
		broker.Env = append(broker.Env, "SAMSA_BROKERS="+brokers, fmt.Sprint("SAMSA_ID=", id),
			"SAMSA_CERTS="+filepath.Join(certs, "broker"), "SAMSA_DATA="+filepath.Join(dir, fmt.Sprint(id)))
		require.NoError(t, broker.Start())
		t.Cleanup(func() { _ = broker.Wait() }) // The process must exit before its directory is removed.
		running = append(running, broker)
	}
	for _, role := range []string{"service", "operator"} { // The second run resumes from the committed offsets.
		output, err = clusterCommand(t, "service", "-brokers", brokers, "-certs", filepath.Join(certs, role), "-rides", "100").CombinedOutput()
		require.NoError(t, err, string(output))
		require.Regexp(t, `(?m)^payment +100 +0 +0 +0$`, string(output))
	}
	if runtime.GOOS == "windows" { // it has no SIGTERM
		return
	}
	require.NoError(t, running[0].Process.Signal(syscall.SIGTERM))
	require.NoError(t, running[0].Wait(), "a broker must shut down cleanly on SIGTERM")
}

func TestUsageErrorsPrintOneLineAndExit1(t *testing.T) {
	for want, args := range map[string][]string{
		"usage: cluster":                         {"brokr"},
		"-id is 4, and -brokers has 3 addresses": {"broker", "-id", "4"},
		"ca.crt: no such file":                   {"broker", "-brokers", randomAddrs(), "-certs", t.TempDir(), "-data", t.TempDir()},
	} {
		output, err := clusterCommand(t, args...).CombinedOutput()
		require.ErrorContains(t, err, "exit status 1")
		require.Contains(t, string(output), want)
		require.Equal(t, 1, strings.Count(string(output), "\n"), string(output))
	}
}
