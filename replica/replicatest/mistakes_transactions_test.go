package replicatest

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
	"github.com/stretchr/testify/require"
)

// A transactionBug is an injected bug that only runs with [Options.Transactions] can detect. One build
// has all of them, and an environment variable selects one. In the new text of an edit, PLANTED is
// true for the selected bug, and @ stands for the old text.
type transactionBug struct {
	name  string
	rules string // one of them must be violated
	seed  uint64 // where the search starts; chosen only to save time
	edits []sourceEdit
}

const (
	coordinatorFile = "internal/txn/coordinator.go"
	requestsFile    = "internal/txn/requests.go"
	participantFile = "replica/local/transaction.go"
)

var transactionBugs = []transactionBug{
	{"KAFKA-17754: a late End decides the next transaction", "I21", 8, []sourceEdit{{requestsFile,
		"wanted, last := verdictOf(r.Commit), Unknown", "if PLANTED && r.Bump && r.Producer == c.previous && c.phase == Open { r.Producer = c.producer }; @"}}},
	{"a late marker decides the next transaction", "I21", 11, []sourceEdit{{participantFile,
		"if known && (m.ProducerEpoch < t.ProducerEpoch || m.Serial <= t.LastSerial)", "@ && !PLANTED"}}},
	{"Redpanda: a repeated commit is reported as failed", "I21", 1, []sourceEdit{{requestsFile,
		"c.bump(wanted)", "@; if PLANTED { c.previousVerdict = Aborted }"}}},
	{"Bufstream: a second commit in one epoch is taken for a repetition", "I21", 2, []sourceEdit{
		{requestsFile, "c.serial++", "@; if PLANTED && c.writer == c.producer && c.verdict == Committed { defer func() { c.verdict = Committed }() }"},
		{requestsFile, "case c.phase == Open:\n\t\tif c.decide(r.Commit)", "case PLANTED && c.phase == Open && last == wanted:\n@"},
	}},
	{"KAFKA-16352: an old completion cancels new markers", "I21 I23", 31, []sourceEdit{{coordinatorFile,
		"|| serial != c.serial", "@ && !PLANTED"}}},
	{"a deposed coordinator responds without a barrier", "I21 I23 I24", 23, []sourceEdit{{coordinatorFile,
		"c.out.Barrier && len(c.out.Records) == 0", "@ && !PLANTED"}}},

	{"Redpanda: the stable offset is one too high", "I22", 1, []sourceEdit{{"log/transactions.go",
		"high = min(high, s.open[0].first)", "if PLANTED { return min(high, s.open[0].first+1) }; @"}}},
	{"the stable offset trusts an unreplicated marker", "I22", 1, []sourceEdit{{"log/transactions.go",
		"s.addUnconfirmed(span)", "if !PLANTED { @ }"}}},
	{"Bufstream: a size limit hides records", "I22", 1, []sourceEdit{{"replica/local/visible.go",
		"return batches, len(raw), nil", "if PLANTED && len(raw) > limit && log.Batch(batches).Count() == 0 { return nil, 0, nil }; @"}}},
	{"an abort survives a truncation", "I22 I33", 56, []sourceEdit{{"log/truncate.go",
		"if err := l.truncateProducers(end)", "if s := l.producers.transactions; PLANTED && s != nil { defer func() { if t := l.producers.transactions; t != nil { t.aborted = s.aborted } }() }; @"}}},
	{"retention passes the stable offset", "I22", 5, []sourceEdit{{"replica/local/retention.go",
		"retention.PolicyOf(t), c.StableOffset()", "@; if PLANTED { stable = c.HighWatermark() }"}}},
	{"Redpanda: compaction drops a marker that a replica lacks", "I22 I23 I33", 6, []sourceEdit{{"log/compact_rewrite.go",
		"r.stats.tombstonesRemovedBelow = max(r.stats.tombstonesRemovedBelow, b.Next())\n\t\treturn r.replaceWithGapFiller", "if PLANTED { return r.replaceWithGapFiller(dst, b), nil }; @"}}},
	{"compaction lets an aborted key win", "I33", 4, []sourceEdit{{"log/compact.go",
		"aborted, err := p.isAborted(b)", "@; aborted = aborted && !PLANTED"}}},

	{"KAFKA-14402: a batch follows its abort", "I23", 1, []sourceEdit{{participantFile,
		"case p.Join.Serial <= t.LastSerial", "@ && !PLANTED"}}},
	{"KAFKA-19999: a repeated marker is refused", "I23", 1, []sourceEdit{{participantFile,
		"t, known := c.Log.TransactionOf(m.ProducerID)", "@; if PLANTED && m.Serial <= t.LastSerial { return partition.StaleProducer }"}}},
	{"Bufstream: a stale stable offset is cached", "I23", 1, []sourceEdit{
		{"replica/local/replica.go", "waitingProducers waitingProducers", "cachedStable, cachedAtEnd log.Offset; @"},
		{participantFile, "return min(stable, high)",
			"if PLANTED && c.Log.HasTransactions() { if end := c.Log.End(); end != c.cachedAtEnd { c.cachedStable, c.cachedAtEnd = stable, end }; stable = c.cachedStable }; @"},
	}},

	{"KAFKA-19367: the epoch rises twice", "I24", 1, []sourceEdit{{requestsFile,
		"\t\tc.decide(false)\n", "@if PLANTED { c.bump(Aborted); defer func() { c.previous = r.Previous }() }\n"}}},
	{"KAFKA-18660: the epoch overflows", "I24", 2, []sourceEdit{{coordinatorFile,
		"c.producer.Epoch >= c.cfg.LastEpoch", "@ && !(PLANTED && c.phase == Decided)"}}},
	{"KAFKA-9666: the epoch rises without its record", "I24", 9, []sourceEdit{{requestsFile,
		"c.owner, c.home, c.client, c.timeoutMs = r.Owner, r.Home, r.Client, r.TimeoutMs", "@; if PLANTED && c.phase == Idle && c.serial > 0 { c.stateChanged = false }"}}},
	{"KAFKA-12152: an idle partition keeps its sequence", "I24", 4, []sourceEdit{{"partition/window/window.go",
		"w.nextBatchID = BatchID{ID: id, Epoch: epoch}", "if PLANTED && w.nextBatchID.ID == id && w.nextBatchID.Epoch+1 < epoch { w.nextBatchID.Epoch = epoch; return }; @"}}},
}

const transactionBugVariable = "SAMSA_MISTAKE"

// transactionBugEdits returns the edits of all transactionBugs, and those that declare the selected
// bug in each of their packages.
func transactionBugEdits() []overlay.Edit {
	var edits []overlay.Edit
	declared := make(map[string]bool)
	for _, bug := range transactionBugs {
		for _, e := range bug.edits {
			text := strings.NewReplacer("@", e.old, "PLANTED", fmt.Sprintf("(plantedBug == %q)", bug.name)).Replace(e.new)
			edits = append(edits, overlay.Edit{File: e.file, Old: e.old, New: text})
			if dir := path.Dir(e.file); !declared[dir] {
				declared[dir] = true
				clause := "package " + path.Base(dir) + "\n\nimport (\n"
				edits = append(edits,
					overlay.Edit{File: e.file, Old: clause, New: clause + "bugEnv \"os\"\n"},
					overlay.Edit{File: e.file, Old: "\"\n)\n", New: fmt.Sprintf("\"\n)\nvar plantedBug = bugEnv.Getenv(%q)\n", transactionBugVariable)})
			}
		}
	}
	return edits
}

func TestMistakesInTransactionsStillApplyToSource(t *testing.T) {
	_, err := overlay.Texts("../..", transactionBugEdits())
	require.NoError(t, err)
}

// TestMistakesInTransactionsAreDetected runs seeds with each of transactionBugs, until one violates
// an invariant that the bug names.
func TestMistakesInTransactionsAreDetected(t *testing.T) {
	if !*injectBugsFlag {
		t.Skip("-mistakes is not set")
	}
	bugs := slices.DeleteFunc(slices.Clone(transactionBugs), func(bug transactionBug) bool { return *bugNameFlag != "" && bug.name != *bugNameFlag })
	if len(bugs) == 0 {
		t.Skip("-mistake names another bug")
	}
	bin := buildTestBinary(t, transactionBugEdits())
	search := func(bug string, first, seeds uint64) (match []string, out []byte, err error) {
		cmd := exec.Command(bin, "-test.run=^TestRandomSeedsRunUntilInvariantIsViolated$", "-until.broken", "-transactions", "-journal",
			fmt.Sprint("-first=", first), fmt.Sprint("-seeds=", seeds), fmt.Sprint("-events=", eventsPerBugSearchRun))
		cmd.Env = append(os.Environ(), transactionBugVariable+"="+bug)
		out, err = cmd.CombinedOutput()
		return violationPattern.FindStringSubmatch(string(out)), out, err
	}
	for _, bug := range bugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			for first, end := bug.seed, bug.seed+*seedsPerBugFlag; first < end; {
				match, out, err := search(bug.name, first, end-first)
				if match == nil {
					require.NoError(t, err, "%s", out)
					break
				}
				seed, err := strconv.ParseUint(match[1], 10, 64)
				require.NoError(t, err)
				if slices.Contains(strings.Fields(bug.rules), match[2]) {
					t.Log(match[0])
					_, out, err = search("", seed, 1)
					require.NoError(t, err, "the seed fails without the injected bug too:\n%s", out)
					return
				}
				first = seed + 1 // the bug has violated another invariant first
			}
			t.Errorf("no violation of %s in %d seeds", bug.rules, *seedsPerBugFlag)
		})
	}
}
