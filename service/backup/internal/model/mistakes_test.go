package model

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the test with planted mistakes, and require that each is detected")

// A mistake is the opposite of a rule of the design. One build has all of them, and PLANTED in an edit is
// true if the environment selects that mistake.
type mistake struct {
	name  string
	rules string // one of them must be violated
	// The seed and the steps are chosen only to save time. With -steps="", the search uses whole lives.
	seed  uint64
	steps string
	edit  overlay.Edit
}

// replace changes a text in a file of package backup. In the new text, @ stands for the old one.
func replace(file, old, replacement string) overlay.Edit {
	return overlay.Edit{File: "service/backup/" + file, Old: old, New: strings.ReplaceAll(replacement, "@", old)}
}

var mistakes = []mistake{
	{"B1: commits are read after the ends", "bank", 1, "bank",
		replace("cut.go", "leaderErr := ", "if PLANTED { commits, _ = readCommits(ctx, r); c.Point = describeCluster(r, c.Time, selection, commits) }; @")},
	{"B1: dead letters are read before wait topics", "jobs", 1, "dead-letter,dead-letter",
		replace("cut.go", "return [][]*archive.Topic{", "if PLANTED { waiting, dead = dead, waiting }; @")},
	{"B1: dead letters are read last", "jobs", 1, "send-back",
		replace("cut.go", "return [][]*archive.Topic{", "if PLANTED { others, dead = dead, others }; @")},
	{"B2: the end of a deposed leader counts", "jobs", 1, "deposed",
		replace("cut.go", "st.Epoch != end.epoch", "@ && !PLANTED")},
	{"B3: no hold", "sum", 1, "transactions",
		replace("cut_transactions.go", "for holds := 0; ; {", "if PLANTED { return takeCut(ctx, w.router, w.cfg.Topics, older) }; @")},
	{"B3: a lapsed hold counts", "sum", 1, "transactions",
		replace("cut_transactions.go", "slices.Equal(before.responses, after.responses)", "(@ || PLANTED && held)")},
	{"B3: the copy ends at the stable offset", "sum", 1, "transactions",
		replace("copy_unstable.go", "case c.log.high == c.log.end", "@ || PLANTED")},
	{"B3: open transactions are copied", "sum", 1, "transactions",
		replace("copy_unstable.go", "isOpen && first <= b.First()", "@ && !PLANTED")},
	{"B4: compaction may overtake the cut", "table", 1, "compaction",
		replace("copy.go", "r.compactedPastCut = true", "if !PLANTED { @ }")},
	{"B5: the leader's report of removed tombstones is ignored", "table", 1, "tombstones",
		replace("copy.go", "if missed && ", "@ !(PLANTED && f.RemovedKnown) && ")},
	{"B5: an old leader never removes tombstones", "table", 8, "tombstones",
		replace("draft.go", "return retention > 0", "@ && !PLANTED")},
	{"B6: the log start is ignored", "records", 2, "overtake,bank",
		replace("copy.go", "c.skipTo(c.log.start)", "if !PLANTED { @ }")},
	{"B6: the log start may pass a commit", "jobs", 1, "trim",
		replace("draft.go", "if deletedPastCommit(before, d.point)", "@ && !PLANTED")},
	{"B7: the last batch is not compared", "records table", 1, "unclean,unclean",
		replace("copy.go", "p.Tail.Matches(withoutTransaction(f.batches[0]))", "@ || PLANTED")},
	{"pruning ignores adoptions", "verify", 4, "tombstones,topics,rollback",
		replace("upkeep.go", "adoption <= oldest.Number", "@ || PLANTED")},
	{"pruning deletes the uploads for the next point", "verify result", 2, "offline,late",
		replace("upkeep.go", "id.Point <= oldest.Number", "(@ || PLANTED && id.Point > newest.Number)")},
	{"pruning drops the last complete point", "pruning", 1, "offline",
		replace("upkeep.go", "base, err := u.load(", "for _, h := range fulls { if PLANTED && u.now.Sub(h.Time) >= u.keep { oldest = h } }; @")},
	{"a writer continues the archive of another cluster", "owner", 1, "rollback",
		replace("writer.go", "err = w.checkInheritance(own)", "if PLANTED { w.lease.validUntil = time.Now().Add(time.Hour) } else { @ }")},
	{"Recover ignores the lease", "owner", 1, "rivals",
		replace("recover.go", "s.head.number > 0 && !s.ownsArchive()", "@ && !PLANTED")},
	{"the cluster ID identifies the owner", "owner", 1, "rivals",
		replace("lease.go", "if b.Epoch > newest.Epoch", "@ && !PLANTED")},
	{"a lost response to Create is taken for success", "result", 2, "once",
		replace("writer.go", "w.create(ctx, archive.PointName(p.Number), data)",
			"func(err error) error { if PLANTED && !errors.Is(err, fs.ErrExist) { return nil }; return err }(@)")},
	{"a lost response to Create is taken for another writer's point", "verify", 1, "once",
		replace("writer.go", "h.Checksum != p.Checksum", "(@ || PLANTED)")},
	{"a lost response to Create is taken for a failure", "verify", 1, "late",
		replace("draft.go", "errors.Is(err, errOvertaken)", "@ || PLANTED && err != nil")},
	{"a restore leaves no gap", "offsets", 1, "loss",
		replace("restore_plan.go", "t.ends[i] += ", "if PLANTED { continue }; @")},
	{"the gap follows the restored point only", "offsets", 1, "loss",
		replace("restore_plan.go", "raise(cmp.Or(p.head.point, p.point))", "if !PLANTED { @ }")},
	{"a restore releases its topics before the adoption", "result owner", 1, "loss,loss",
		replace("restore_load.go", "return p.adopt(", "if PLANTED { _ = p.router.FinishRestore(ctx, p.mark) }; @")},
}

const mistakeVariable = "SAMSA_MISTAKE"

func plantedEdits() []overlay.Edit {
	edits := []overlay.Edit{
		replace("doc.go", "\npackage backup\n", fmt.Sprintf("@import \"os\"\nvar plantedMistake = os.Getenv(%q)\n", mistakeVariable)),
	}
	for _, m := range mistakes {
		m.edit.New = strings.ReplaceAll(m.edit.New, "PLANTED", fmt.Sprintf("(plantedMistake == %q)", m.name))
		edits = append(edits, m.edit)
	}
	return edits
}

const moduleRoot = "../../../.."

func TestMistakesApplyToTheSource(t *testing.T) {
	_, err := overlay.Texts(moduleRoot, plantedEdits())
	require.NoError(t, err)
}

var violationPattern = regexp.MustCompile(`seed \d+ violates (\w+): .{0,200}`)

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	binary, err := overlay.BuildTest(t.TempDir(), moduleRoot, plantedEdits())
	require.NoError(t, err)

	for _, m := range mistakes {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			flag.Visit(func(f *flag.Flag) {
				if f.Name == "steps" {
					m.steps = *onlySteps
				}
			})
			// A mistake may also violate another rule first, so the search goes on after that.
			var others []string
			for seed := m.seed; seed < m.seed+30; seed++ {
				cmd := exec.Command(binary, "-test.run=^TestModel$", "-test.timeout=5m", "-seeds=1", fmt.Sprint("-first=", seed), "-steps="+m.steps)
				cmd.Env = append(os.Environ(), "GOMAXPROCS=1", mistakeVariable+"="+m.name)
				out, err := cmd.CombinedOutput()
				for _, found := range violationPattern.FindAllStringSubmatch(string(out), -1) {
					if slices.Contains(strings.Fields(m.rules), found[1]) {
						t.Log(found[0])
						return
					}
				}
				if err != nil {
					others = append(others, fmt.Sprintf("%.400s", out))
				}
			}
			t.Errorf("no seed violates %s; other failures: %v", m.rules, others)
		})
	}
}
