package replicatest

import (
	"flag"
	"strings"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

var (
	tryMistakes        = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")
	untilViolationFlag = flag.Bool("until.broken", false, "run seeds until one violates an invariant, and fail with its number")
)

const (
	// Most bugs show after a few failovers, but some need three rare conditions to coincide, so the
	// runs are long.
	bugSearch   = "-test.run=^TestRandomSeedsRunUntilInvariantIsViolated$ -until.broken -events=15000"
	seedsPerBug = 2000
)

func TestMistakesApplyToTheSource(t *testing.T) { injectedBugSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	injectedBugSuite.Detect(t)
}

func TestMostMistakesMustBeDetectedByRandomSeeds(t *testing.T) {
	scripted := 0
	for _, bug := range injectedBugs {
		if bug.Test != "" && bug.Seed == 0 {
			scripted++
		}
	}
	if 4*scripted > len(injectedBugs) {
		t.Errorf("only scripted tests detect %d of %d bugs", scripted, len(injectedBugs))
	}
}

// TestRandomSeedsRunUntilInvariantIsViolated is the search for a planted bug. It does not shrink the
// failing run.
func TestRandomSeedsRunUntilInvariantIsViolated(t *testing.T) {
	if !*untilViolationFlag {
		t.Skip("-until.broken is not set")
	}
	sim := simulatorFromFlags()
	first, n := sample.SeedRange(t, 1, defaultSeeds)
	for seed := first; seed < first+uint64(n); seed++ {
		opt := Options{Seed: seed, Events: *eventsFlag, Journal: *journalFlag, Transactions: *transactionsFlag}
		if r := sim.run(t, opt); r.Err != nil {
			rule := violatedRule(r.Err)
			t.Fatalf("seed %d violates %s: %s\nreplay: %s", seed, rule, strings.TrimPrefix(r.Err.Error(), rule+": "), sim.replayCommand(opt))
		}
	}
}
