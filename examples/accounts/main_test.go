package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain runs main instead of the tests if ACCOUNTS=run, so that a test can check its output.
func TestMain(m *testing.M) {
	if os.Getenv("ACCOUNTS") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestConcurrentWithdrawalsDoNotOverdraw(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "ACCOUNTS=run")
	out, err := cmd.Output()
	require.NoError(t, err, "%s", out)
	require.ElementsMatch(t, []string{
		"deposit of 100: <nil>",
		"withdrawal of 40: <nil>",
		"withdrawal of 40: <nil>",
		"withdrawal of 40: insufficient funds",
	}, strings.Split(strings.TrimSpace(string(out)), "\n"))
}
