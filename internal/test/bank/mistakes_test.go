package bank

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the test with planted mistakes, and require that each is detected")

// Each mistake replaces a text in a file. In the new text, @ stands for the old one, and PLANTED is
// true if the environment selects that mistake, so one build has all of them.
var mistakes = []struct{ name, file, old, new string }{
	{"a fetch ignores pending offsets", "group/coordinator.go", "case len(pending) > 0:", "case len(pending) > 0 && !PLANTED:"},
	{"a partition is lost and regained inside Do", "group/consume/transaction.go", "c.lostMidway[p.name] = true", "if !PLANTED { @ }"},
	{"a former member may commit", "group/transaction.go", "m, err := c.knownMember(", "if PLANTED { return partition.OK }; @"},
	{"an abort does not rewind", "internal/transactor/transactor.go", "t.cfg.Offsets.Rewind()\n", "if !PLANTED { @ }\n"},
	{"an abort commits the offsets", "group/transaction.go", "t.serial == m.Serial && m.Commit", "t.serial == m.Serial && (m.Commit || PLANTED)"},
	{"a commit does not wait for its records", "internal/transactor/tx.go", "tx.flush()\n\tcommitting.Wait()", "if !PLANTED { tx.flush() }\n\tcommitting.Wait()"},
	{"a new coordinator sends no markers", "internal/txn/coordinator.go", "case Decided:\n\t\tc.sendMarkers()", "case Decided:\n\t\tif PLANTED { c.phase = Idle } else { c.sendMarkers() }"},
}

const (
	mistakeVariable = "SAMSA_MISTAKE"
	moduleRoot      = "../../.."
)

func plantedEdits() (edits []overlay.Edit) {
	declared := make(map[string]bool)
	for _, m := range mistakes {
		if dir := filepath.Dir(m.file); !declared[dir] {
			declared[dir] = true
			clause := "\npackage " + filepath.Base(dir) + "\n"
			file := filepath.Join(dir, "doc.go")
			edits = append(edits, overlay.Edit{File: file, Old: clause, New: fmt.Sprintf("%simport \"os\"\nvar plantedMistake = os.Getenv(%q)\n", clause, mistakeVariable)})
		}
		text := strings.NewReplacer("@", m.old, "PLANTED", fmt.Sprintf("(plantedMistake == %q)", m.name)).Replace(m.new)
		edits = append(edits, overlay.Edit{File: m.file, Old: m.old, New: text})
	}
	return edits
}

func TestMistakesApplyToTheSource(t *testing.T) {
	_, err := overlay.Texts(moduleRoot, plantedEdits())
	require.NoError(t, err)
}

var violationPattern = regexp.MustCompile(`seed \d+ violates \w+: .{0,200}`)

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	binary, err := overlay.BuildTest(t.TempDir(), moduleRoot, plantedEdits())
	require.NoError(t, err)

	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(binary, "-test.run=^TestBankWithTransactor$", "-test.timeout=10m", "-kills=5000") // stops at the first violation
			cmd.Env = append(os.Environ(), mistakeVariable+"="+m.name)
			out, _ := cmd.CombinedOutput()
			found := violationPattern.Find(out)
			require.NotNil(t, found, "%.2000s", out)
			t.Logf("%s", found)
		})
	}
}
