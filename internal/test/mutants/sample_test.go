package mutants

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
	"github.com/samsalog/samsa/internal/test/sample"
)

var (
	sampleSize = flag.Int("mutants", 0, "size of the sample, over all areas")
	critical   = flag.Bool("critical", false, "run all comparison mutants of the critical files")
	onlyTests  = flag.String("tests", "", "run only the tests whose name matches this `pattern`")
	budget     = flag.Duration("budget", time.Hour, "for each mutant and package, run only the quickest tests, up to this CPU time")
	only       = flag.String("only", "", "instead of a sample, run the mutants whose line in the report matches this `pattern`")
	exclude    = flag.String("exclude", "", "draw none of the mutants that this `file` names, such as an earlier report")
)

// A score counts the results of mutants.
type score struct{ caught, survived, equivalent atomic.Int32 }

func (s *score) report(t *testing.T) {
	t.Logf("%d caught, %d survived, %d equivalent", s.caught.Load(), s.survived.Load(), s.equivalent.Load())
	require.Positive(t, s.caught.Load()+s.survived.Load()+s.equivalent.Load(), "no mutant is selected")
}

func TestSampleOfMutantsIsCaught(t *testing.T) {
	if *sampleSize == 0 && *only == "" {
		t.Skip("-mutants is not set")
	}
	var s score
	for i, a := range areas {
		t.Run(a.name, func(t *testing.T) {
			candidates := selectByFlags(t, a.mutants(t))
			size := (*sampleSize + i) / len(areas)
			if *only != "" {
				size = len(candidates)
			}
			a.run(t, candidates, size, &s)
		})
	}
	s.report(t)
	require.GreaterOrEqual(t, s.caught.Load(), 9*s.survived.Load(), "fewer than nine in ten mutants are caught")
}

func TestCriticalMutantsAreCaught(t *testing.T) {
	if !*critical {
		t.Skip("-critical is not set")
	}
	var s score
	for _, a := range areas {
		t.Run(a.name, func(t *testing.T) {
			candidates := selectByFlags(t, a.criticalMutants(t))
			a.run(t, candidates, len(candidates), &s)
		})
	}
	s.report(t)
	require.Zero(t, s.survived.Load(), "mutants survive")
}

// selectByFlags returns the mutants that the flags allow, in the order of the seed.
func selectByFlags(t *testing.T, mutants []mutant) []mutant {
	pattern, err := regexp.Compile(*only)
	require.NoError(t, err)
	excluded, err := os.ReadFile(cmp.Or(*exclude, os.DevNull))
	require.NoError(t, err)
	mutants = slices.DeleteFunc(mutants, func(m mutant) bool {
		return !pattern.MatchString(m.String()) || strings.Contains(string(excluded), m.id)
	})
	seed, _ := sample.SeedRange(t, 1, 1)
	rank := func(m mutant) uint64 { return xxhash.Sum64String(fmt.Sprint(seed, m.id)) }
	slices.SortFunc(mutants, func(a, b mutant) int { return cmp.Compare(rank(a), rank(b)) })
	return mutants
}

// run tests the first candidates that compile, and reports each in one line.
func (a area) run(t *testing.T, candidates []mutant, size int, s *score) {
	sample, suites := a.build(t, candidates, size)
	equivalent := a.equivalent(t)
	for i, m := range sample {
		t.Run(m.id, func(t *testing.T) {
			t.Parallel()
			if slices.Contains(equivalent, m.id) {
				s.equivalent.Add(1)
				t.Log("equivalent:", m)
				return
			}
			var affected, passed int
			for _, suite := range suites {
				tests := suite.affectedTests(t, i)
				affected += len(tests)
				tests = withinBudget(tests)
				passed += len(tests)
				if cause := suite.catch(t, i, tests); cause != "" {
					s.caught.Add(1)
					t.Logf("caught: %v (%s)", m, cause)
					return
				}
			}
			s.survived.Add(1)
			t.Logf("SURVIVED: %v (%d of %d affected tests ran)", m, passed, affected)
		})
	}
}

func (a area) build(t *testing.T, candidates []mutant, size int) (sample []mutant, suites []*suite) {
	sample = candidates[:min(size, len(candidates))]
	if len(sample) == 0 {
		return nil, nil
	}
	var bugs []overlay.Bug
	for _, m := range sample {
		bugs = append(bugs, overlay.Bug{Name: m.id, Edits: []overlay.Edit{m.edit}})
	}
	bugs = append(bugs, probes(sample))
	for _, tests := range a.tests {
		dir, pattern, _ := strings.Cut(tests, " -test.run=")
		binary, err := overlay.Build(t.TempDir(), filepath.Join(moduleRoot, dir), nil, bugs)
		if e, ok := errors.AsType[*overlay.CompileError](err); ok {
			rejected := func(m mutant) bool { return slices.Contains(e.Bugs, m.id) }
			if slices.ContainsFunc(sample, rejected) {
				return a.build(t, slices.DeleteFunc(candidates, rejected), size)
			}
		}
		require.NoError(t, err)
		suites = append(suites, &suite{binary: binary, pattern: pattern, probes: len(sample)})
	}
	return sample, suites
}
