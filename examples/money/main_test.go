package main

import (
	"flag"
	"os"
	"os/exec"
	"testing"

	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

// TestMain runs main instead of the tests if MONEY=run, so that a test can run the example as a
// child process and check its output.
func TestMain(m *testing.M) {
	if os.Getenv("MONEY") == "run" {
		main()
		return
	}
	if step := os.Getenv("MONEY_HANG"); step != "" {
		flag.Parse()
		serve(*dir, *dbFile, hangingStore{backup.Dir(*archive), step}, *interval)
		return
	}
	os.Exit(m.Run())
}

// The example makes 100 transfers of 0 to 99 cents, rotating among three accounts.
func TestEachTransferIsAppliedExactlyOnce(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "MONEY=run")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, `^failures of the worker: \d+
account 0: 67 entries, -33 cents
account 1: 67 entries, 66 cents
account 2: 66 entries, -33 cents
$`, string(out))
}
