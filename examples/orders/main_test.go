package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain runs main instead of the tests if ORDERS=run, so that a test can run the example as a
// child process and check its output.
func TestMain(m *testing.M) {
	if os.Getenv("ORDERS") == "run" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestMailIsRetriedAndDeadLetterIsRequeued(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "ORDERS=run")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	text := string(out)
	require.Contains(t, text, "to ann: thank you for a lamp\n")
	others := strings.Replace(text, "to ann: thank you for a lamp\n", "", 1) // This line can appear at any position.
	require.Equal(t, `to bob: the mailbox is full
to bob: the mailbox is full
to bob: thank you for a chair
to bob: thank you for a desk
dead letter: {"Customer":"cyd","Item":"a table"} after 1 attempt: there is no such mailbox
to cyd: thank you for a table
`, others)
}
