package idioms

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var recordTo = flag.String("record", "", "write the figures to this file instead of comparing them")

var programs = slices.Concat(parallelConsumers, retryingConsumers, crashingConsumers, readers, producers, handlers, workQueues, eventStores, keptTopics)

// runsPerMedian is the number of runs behind a recorded figure, and behind a reported regression.
const runsPerMedian = 5

// Some defaults depend on the cores and the memory. From 2 GiB on, budgets have their full size.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	debug.SetMemoryLimit(2 << 30)
	m.Run()
}

func runName(p program, c condition) string { return p.name() + "/" + c.String() }

// runNames returns the names of the runs that a release must have recorded.
func runNames(release string) (names []string) {
	for _, p := range programs {
		for _, c := range p.conditions {
			if p.since == "" || !isBefore(release, p.since) {
				names = append(names, runName(p, c))
			}
		}
	}
	return names
}

func forEachRun(t *testing.T, test func(*testing.T, program, condition)) {
	selected := 0
	for _, p := range programs {
		for _, c := range p.conditions {
			t.Run(runName(p, c), func(t *testing.T) {
				selected++
				test(t, p, c)
			})
		}
	}
	require.Positive(t, selected, "-run selects no program")
}

// measureMedians adds runs until there are runsPerMedian. It stops at a wrong result.
func measureMedians(t *testing.T, p program, c condition, runs ...figures) (figures, error) {
	for len(runs) < runsPerMedian {
		got, wrong := measure(t, p, c)
		if wrong != nil {
			return nil, wrong
		}
		runs = append(runs, got)
	}
	return medians(runs), nil
}

// One run within the limits is enough to pass. A wrong result fails at once.
func TestIdioms(t *testing.T) {
	if *recordTo != "" {
		record(t)
		return
	}
	releases, err := readBaseline(os.DirFS("testdata"))
	require.NoError(t, err)
	forEachRun(t, func(t *testing.T, p program, c condition) {
		best := releases.best(runName(p, c))
		got, wrong := measure(t, p, c)
		if wrong == nil && len(regressions(got, best)) > 0 {
			got, wrong = measureMedians(t, p, c, got)
		}
		if wrong != nil {
			t.Fatalf("%s: %v", wrongResult, wrong)
		}
		t.Log(runName(p, c), strings.Join(got.columns(), " "))
		for _, regression := range regressions(got, best) {
			t.Error(regression)
		}
		if t.Failed() || testing.Verbose() {
			for _, release := range slices.Sorted(maps.Keys(releases.recordings)) {
				t.Log(release, "has", strings.Join(releases.recordings[release][runName(p, c)].columns(), " "))
			}
		}
	})
}

// record keeps the figures of the runs that -run leaves out.
func record(t *testing.T) {
	previous, _ := os.ReadFile(*recordTo) // a new release has no file
	rec, err := parseRecording(string(previous))
	require.NoError(t, err)
	names := runNames(unreleased)
	maps.DeleteFunc(rec, func(name string, _ figures) bool { return !slices.Contains(names, name) })
	forEachRun(t, func(t *testing.T, p program, c condition) {
		got, wrong := measureMedians(t, p, c)
		if wrong != nil {
			fmt.Printf("%s is recorded as a %s: %v\n", runName(p, c), wrongResult, wrong)
		}
		rec[runName(p, c)] = got
	})
	var text bytes.Buffer
	require.NoError(t, rec.write(&text))
	require.False(t, t.Failed())
	require.NoError(t, os.WriteFile(*recordTo, text.Bytes(), 0o644))
}

func TestEachReleaseHasRecordedThePresentPrograms(t *testing.T) {
	releases, err := readBaseline(os.DirFS("testdata"))
	require.NoError(t, err)
	require.NotEmpty(t, releases.recordings)
	for release, rec := range releases.recordings {
		for _, name := range runNames(release) {
			if rec[name] == nil {
				t.Errorf("%s has no figures of %s; record it with .ci/idioms, or set the program's since", release, name)
			}
			delete(rec, name)
		}
		assert.Empty(t, slices.Sorted(maps.Keys(rec)), "these runs are gone; delete them from testdata/%s.txt", release)
	}
}

func TestExceptionsNameARunAndNewOnesHaveAnUpgradeNote(t *testing.T) {
	releases, err := readBaseline(os.DirFS("testdata"))
	require.NoError(t, err)
	notes, err := os.ReadFile("../../../docs/run/upgrading.md")
	require.NoError(t, err)
	for _, e := range releases.exceptions {
		assert.True(t, slices.ContainsFunc(runNames(unreleased), e.matches), "%s must name one program, and match one of its conditions", e.run)
		if e.release != unreleased {
			assert.Contains(t, slices.Sorted(maps.Keys(releases.recordings)), e.release, "or %s", unreleased)
			continue
		}
		hasNote := strings.Contains(strings.Join(strings.Fields(strings.ToLower(string(notes))), " "), strings.ToLower(e.reason))
		assert.True(t, hasNote, "docs/run/upgrading.md does not say %q", e.reason)
	}
}
