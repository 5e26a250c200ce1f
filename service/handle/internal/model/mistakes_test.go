package model

import (
	"flag"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with each mistake, and require a violation")

const moduleRoot = "../../../.."

// A mistake is a bug in package handle or in what it relies on, which `go build -overlay` plants.
type mistake struct {
	name       string
	tests      string // pattern of the tests that must find it
	violations string // space-separated rules, one of which must be violated
	edit       overlay.Edit
}

func edit(file, old, replacement string) overlay.Edit {
	return overlay.Edit{File: "service/handle/" + file, Old: old, New: replacement}
}

var mistakes = []mistake{
	{"an ordinary commit passes uncommitted output", "Model", "once",
		edit("commit.go", "s.hasUncommittedOutput() || ", "")},
	{"a tombstone precedes the output of its job", "Model", "once",
		edit("outbox.go", "s.window.HoldTombstones()", "")},
	{"a tombstone follows the output of its job", "Model", "once",
		edit("outbox.go", "tombstones := s.window.TakeTombstones()", "tombstones := t.tombstones[:0]")},
	{"a failed batch keeps its output", "Model", "failed",
		edit("batch.go", "case len(succeeded) == len(batch):", "case len(succeeded) > 0:")},
	{"a dropped partition accepts output", "Model", "once stalled",
		edit("outbox.go", "return a.partition.noLongerAssigned", "return false")},
	{"an unknown outcome is not resolved", "Model", "once",
		edit("outbox_commit.go", "if c.inDoubt {\n\t\terr =", "if false {\n\t\terr =")},
	{"a forgotten transaction is repeated", "Model", "once",
		edit("outbox_commit.go", "case errors.Is(err, samsa.ErrOutcomeUnknown), ", "case ")},
	{"a forgotten transaction counts as committed", "Model", "once",
		edit("outbox_commit.go", "if err == nil {\n\t\t\tif stalled", "if err == nil || !c.inDoubt && errors.Is(err, samsa.ErrOutcomeUnknown) {\n\t\t\tif stalled")},
	{"partitions continue after their output was discarded", "Model", "once",
		edit("outbox.go", "r.dropPartition(s)\n\t}\n\tfor _, tp := range kept {", "s.revoking = false\n\t}\n\tfor _, tp := range kept[:0] {")},
	{"a reload does not read its records again", "Model", "once stalled",
		edit("reload.go", "_ = r.consumer.Seek(l.placeholder.tp, l.position.Offset)", "")},
	{"output is committed in reverse", "Model", "order",
		edit("send.go", "slices.Reverse(recs[start:])", "_ = start")},
	{"a lost partition keeps its output", "Model", "once stalled",
		edit("partition.go", "if s.hasUncommittedOutput() {", "if false {")},
	{"a transaction does not check its assignment", "LostPartition", "once",
		edit("outbox_commit.go", "if discarded {", "if discarded && false {")},
	{"a transaction does not fence a late ordinary commit", "LateOrdinary", "once",
		overlay.Edit{File: "group/transaction.go", Old: "if r.Sequence != 0 {", New: "if false {"}},
	{"an ordinary commit outlives its partition", "NotRetried", "once",
		edit("partition.go", "s.cancelCommit(samsa.ErrNotAssigned)", "")},
	{"a held commit follows a transaction", "HeldCommit", "once",
		edit("outbox.go", "s.wait.heldCommit = nil", "")},
}

func TestMistakesApplyToTheSource(t *testing.T) {
	for _, m := range mistakes {
		_, err := overlay.Texts(moduleRoot, []overlay.Edit{m.edit})
		require.NoError(t, err, m.name)
	}
}

var violationPattern = regexp.MustCompile(`(?:seed \d+ )?violates (\w+):.*`)

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			binary, err := overlay.BuildTest(t.TempDir(), moduleRoot, []overlay.Edit{m.edit})
			require.NoError(t, err)

			out, err := exec.Command(binary, "-test.run="+m.tests, "-test.failfast", "-test.timeout=5m", "-seeds=100").CombinedOutput()
			require.Error(t, err, "no test detects the mistake")
			found := violationPattern.FindStringSubmatch(string(out))
			require.NotNil(t, found, "%s", out)
			require.Contains(t, strings.Fields(m.violations), found[1], found[0])
			t.Log(found[0])
		})
	}
}
