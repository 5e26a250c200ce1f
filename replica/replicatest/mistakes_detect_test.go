package replicatest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var (
	injectBugsFlag     = flag.Bool("mistakes", false, "build the simulator with each known mistake, and find it")
	bugNameFlag        = flag.String("mistake", "", "with -mistakes, this mistake alone")
	everyNthBugFlag    = flag.Uint64("mistake.each", 1, "with -mistakes, let in one of so many, the next ones for each -first")
	seedsPerBugFlag    = flag.Uint64("mistake.seeds", 2000, "how many seeds a mistake may need to be found")
	untilViolationFlag = flag.Bool("until.broken", false, "play seeds until one breaks an invariant, and fail with its number")
)

// eventsPerBugSearchRun is the length of each run in the search for a bug. Most bugs show after a
// few failovers, but some need three rare conditions to coincide.
const eventsPerBugSearchRun = 15_000

var violationPattern = regexp.MustCompile(`seed (\d+) breaks (\w+)`)

// TestMistakesInjectedIntoSourceAreDetected builds the simulator with each injected bug in turn,
// and runs seeds until one violates an invariant. It writes the seed and the invariant to
// testdata/mistakes.txt, and the next run tries that seed first.
func TestMistakesInjectedIntoSourceAreDetected(t *testing.T) {
	if !*injectBugsFlag {
		t.Skip("-mistakes is not set")
	}
	results := make([]bugDetection, len(injectedBugs))
	t.Run("found", func(t *testing.T) {
		for i, bug := range injectedBugs {
			if uint64(i)%*everyNthBugFlag == *firstSeedFlag%*everyNthBugFlag && (*bugNameFlag == "" || bug.name == *bugNameFlag) {
				t.Run(bug.name, func(t *testing.T) {
					t.Parallel()
					results[i] = bug.findFailingSeed(t)
				})
			}
		}
	})
	var table strings.Builder
	found := 0
	for i, bug := range injectedBugs {
		r := results[i]
		if r.seed == 0 && bug.detectingTest == "" {
			continue // not selected for this run
		}
		if r.seed == 0 {
			fmt.Fprintf(&table, "%-28s      -  by a test of its own\n", bug.name)
			continue
		}
		found++
		fmt.Fprintf(&table, "%-28s %6d  %s\n", bug.name, r.seed, r.violatedInvariant)
		// The seed must pass without the bug, or the violation has another cause.
		if baseline := runSeed(t, Options{Seed: r.seed, Events: eventsPerBugSearchRun, Journal: bug.inJournal}); baseline.Err != nil {
			t.Errorf("%s: seed %d of %d events breaks %v without the injected bug", bug.name, r.seed, eventsPerBugSearchRun, baseline.Err)
		}
	}
	if *bugNameFlag != "" || *everyNthBugFlag > 1 || t.Failed() {
		return
	}
	if 4*found < 3*len(injectedBugs) {
		t.Errorf("seeds find %d of %d mistakes", found, len(injectedBugs))
	}
	if err := os.WriteFile("testdata/mistakes.txt", []byte(table.String()), 0o644); err != nil {
		t.Error(err)
	}
}

// A bugDetection is a seed that exposes a bug, and the invariant that it violates. The seed is 0 if
// none was found.
type bugDetection struct {
	seed              uint64
	violatedInvariant string
}

// findFailingSeed builds the simulator with the bug, checks that the bug's dedicated test fails, if
// it has one, and searches for a seed that exposes the bug.
func (m injectedBug) findFailingSeed(t *testing.T) bugDetection {
	started := time.Now()
	bin := buildTestBinary(t, m.overlayEdits())
	built := time.Now()
	defer func() {
		t.Logf("built in %v, played for %v", built.Sub(started).Round(time.Millisecond), time.Since(built).Round(time.Millisecond))
	}()
	if m.detectingTest != "" {
		out, err := exec.Command(bin, "-test.run=^Test"+m.detectingTest+"$").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "--- FAIL") {
			t.Errorf("Test%s does not detect the bug: %v\n%s", m.detectingTest, err, out)
		}
	}
	seeds := *seedsPerBugFlag
	if m.rarelyFoundBySeeds {
		seeds /= 20
	}
	search := func(first, seeds uint64) ([]byte, []string, error) {
		out, err := exec.Command(bin, "-test.run=^TestRandomSeedsRunUntilInvariantIsViolated$", "-until.broken", fmt.Sprint("-first=", first),
			fmt.Sprint("-seeds=", seeds), fmt.Sprint("-events=", eventsPerBugSearchRun), fmt.Sprint("-journal=", m.inJournal)).CombinedOutput()
		return out, violationPattern.FindStringSubmatch(string(out)), err
	}
	out, match, err := search(max(m.recordedSeed(t), 1), 1)
	if match == nil && err == nil {
		out, match, err = search(1, seeds)
	}
	switch {
	case match == nil && err != nil:
		t.Errorf("%v\n%s", err, out)
	case match == nil && !m.rarelyFoundBySeeds:
		t.Errorf("not found in %d seeds", seeds)
	case match != nil:
		seed, err := strconv.ParseUint(match[1], 10, 64)
		if err != nil {
			t.Error(err)
		}
		t.Logf("seed %d breaks %s", seed, match[2])
		return bugDetection{seed, match[2]}
	}
	return bugDetection{}
}

// recordedSeed returns the bug's seed from testdata/mistakes.txt, or 0 if there is none.
func (m injectedBug) recordedSeed(t *testing.T) uint64 {
	t.Helper()
	table, err := os.ReadFile("testdata/mistakes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(table)) {
		if rest, ok := strings.CutPrefix(line, m.name+"  "); ok {
			seed, _ := strconv.ParseUint(strings.Fields(rest)[0], 10, 64) // "-" yields 0
			return seed
		}
	}
	return 0
}

// TestMistakesPatchesStillApplyToSource checks that every edit still applies, without building
// anything.
func TestMistakesPatchesStillApplyToSource(t *testing.T) {
	for _, m := range injectedBugs {
		if _, err := overlay.Texts("../..", m.overlayEdits()); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

// overlayEdits returns the bug's edits, followed by disableSelfChecksEdit.
func (m injectedBug) overlayEdits() []overlay.Edit {
	var all []overlay.Edit
	for _, e := range append(slices.Clone(m.edits), disableSelfChecksEdit) {
		all = append(all, overlay.Edit{File: e.file, Old: e.old, New: e.new})
	}
	return all
}

// buildTestBinary compiles this package's test binary with the edits applied, and returns its path.
func buildTestBinary(t *testing.T, edits []overlay.Edit) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	list, err := overlay.Write(dir, root, edits)
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(dir, "test.bin")
	if out, err := exec.Command("go", "test", "-c", "-ldflags=-s -w", "-overlay", list, "-o", bin, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return bin
}

// TestRandomSeedsRunUntilInvariantIsViolated runs seeds until one violates an invariant.
// TestMistakesInjectedIntoSourceAreDetected runs it in each binary with an injected bug.
func TestRandomSeedsRunUntilInvariantIsViolated(t *testing.T) {
	if !*untilViolationFlag {
		t.Skip("-until.broken is not set")
	}
	for seed := *firstSeedFlag; seed < *firstSeedFlag+*numSeedsFlag; seed++ {
		if r := runSeed(t, Options{Seed: seed, Events: *eventsFlag, Journal: *journalFlag, Transactions: *transactionsFlag}); r.Err != nil {
			t.Fatalf("seed %d breaks %s: %v", seed, violatedRule(r.Err), r.Err)
		}
	}
}
