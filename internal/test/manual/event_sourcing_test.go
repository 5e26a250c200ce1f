package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// updateTest is completed by the first Go block of the page about event sourcing.
const updateTest = `package page

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestUpdate(t *testing.T) {
	for _, outcome := range []samsatest.Outcome{samsatest.RequestLost, samsatest.ResponseLost} {
		synctest.Test(t, func(t *testing.T) {
			ctx, c := t.Context(), samsatest.Setup(t)
			client := c.Client()
			require.NoError(t, createEvents(ctx, client))
			pay := func(id string, meanwhile func()) error { // with a new producer, like a new process
				producer, err := client.NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				return update(ctx, client, producer, []byte("ann"), id, func([]samsa.Record) []byte {
					meanwhile()
					return []byte(id)
				})
			}
			alone := func() {}

			c.FailNextSend(t, "events", outcome)
			require.ErrorIs(t, pay("rent", alone), samsa.ErrOutcomeUnknown)
			require.NoError(t, pay("food", alone))
			require.NoError(t, pay("rent", alone))
			require.NoError(t, pay("travel", func() { require.NoError(t, pay("travel", alone)) }))

			var stored []string
			for rec, err := range client.Topic("events").History(ctx, []byte("ann"), 0) {
				require.NoError(t, err)
				stored = append(stored, string(rec.Value))
			}
			require.ElementsMatch(t, []string{"rent", "food", "travel"}, stored)
		})
	}
}
`

func TestUpdateOfTheManualStoresEachIDOnce(t *testing.T) {
	sample.SkipInPlainRun(t)
	requireFirstBlockPasses(t, "event-sourcing.md", updateTest, "TestUpdate")
}

// requireFirstBlockPasses appends the first Go block of a guide to the source of a test, and runs that.
func requireFirstBlockPasses(t *testing.T, guide, source, test string) {
	t.Helper()
	page := readPages(t)[filepath.Join(root, "docs", "build", guide)]
	requireTestPasses(t, source+goBlockPattern.FindStringSubmatch(page)[1], test)
}

// requireTestPasses runs the source of a test file.
func requireTestPasses(t *testing.T, source, test string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "page_test.go")
	require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
	out, err := exec.CommandContext(t.Context(), "go", "test", "-v", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: "+test)
}
