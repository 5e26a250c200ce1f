package mutants

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/overlay"
)

// A suite is a selection of one package's tests.
type suite struct {
	binary  overlay.Binary
	pattern string // of the tests' names; empty selects those of a plain run
	probes  int    // the index of the bug that [probes] returned

	once  sync.Once
	tests []probedTest // the quickest first
	err   error
}

// A probedTest is a top-level test that passes without a mutant.
type probedTest struct {
	name       string
	cpuTime    time.Duration
	affectedBy map[int]bool // by the index of the mutant; nil if unknown
}

var (
	testNamePattern = regexp.MustCompile(`(?m)^(Test|Example|Fuzz)\w*$`)
	failurePattern  = regexp.MustCompile(`--- FAIL: \S+|(?m:^(panic|fatal error): .{0,60})`)
)

// affectedTests returns the tests that can catch the mutant, the quickest first.
func (s *suite) affectedTests(t *testing.T, mutant int) []probedTest {
	s.once.Do(func() { s.err = s.probeTests(t) })
	require.NoError(t, s.err)
	return slices.DeleteFunc(slices.Clone(s.tests), func(test probedTest) bool {
		return test.affectedBy != nil && !test.affectedBy[mutant]
	})
}

func (s *suite) probeTests(t *testing.T) error {
	selected, err := regexp.Compile(*onlyTests)
	if err != nil {
		return err
	}
	list, err := s.binary.Command(overlay.NoBug, "-test.list="+cmp.Or(s.pattern, ".")).Output()
	if err != nil {
		return err
	}
	for _, name := range testNamePattern.FindAllString(string(list), -1) {
		if !selected.MatchString(name) {
			continue
		}
		test, err := s.probeTest(t, name)
		if err != nil {
			return err
		}
		s.tests = append(s.tests, test)
	}
	slices.SortFunc(s.tests, func(a, b probedTest) int { return cmp.Compare(a.cpuTime, b.cpuTime) })
	return nil
}

func (s *suite) probeTest(t *testing.T, name string) (probedTest, error) {
	r := s.run(t, s.probes, name, time.Minute)
	if r.err != nil {
		// A probe evaluates its operands twice, and may have repeated a side effect.
		t.Logf("%s fails with probes, so it runs with every mutant", name)
		if r = s.run(t, overlay.NoBug, name, time.Minute); r.err != nil {
			return probedTest{}, fmt.Errorf("%s fails without a mutant: %w\n%.2000s", name, r.err, r.output)
		}
		return probedTest{name: name, cpuTime: r.cpuTime}, nil
	}
	test := probedTest{name: name, cpuTime: r.cpuTime, affectedBy: make(map[int]bool)}
	for _, match := range probePattern.FindAllStringSubmatch(r.output, -1) {
		if mutant, err := strconv.Atoi(match[1]); err == nil {
			test.affectedBy[mutant] = true
		}
	}
	return test, nil
}

// catch returns the first failure that the mutant causes, or "". The limit for endless loops is in
// CPU time, so that a busy machine does not count as a detection.
func (s *suite) catch(t *testing.T, mutant int, tests []probedTest) string {
	const testsPerProcess = 8
	for batch := range slices.Chunk(tests, testsPerProcess) {
		var names []string
		cpuLimit := 2 * time.Second
		for _, test := range batch {
			names = append(names, test.name)
			cpuLimit += 3 * test.cpuTime
		}
		selection := strings.Join(names, "|")
		r := s.run(t, mutant, selection, cpuLimit)
		if r.err == nil {
			continue
		}
		cause := cmp.Or(failurePattern.FindString(r.output), r.err.Error())
		if !strings.HasPrefix(cause, "--- FAIL") {
			control := s.run(t, overlay.NoBug, selection, cpuLimit)
			require.NoError(t, control.err, "the tests exceed a limit without a mutant too:\n%.2000s", control.output)
		}
		return cause
	}
	return ""
}

// withinBudget returns the first tests that together take at most the CPU time of -budget.
func withinBudget(tests []probedTest) []probedTest {
	var total time.Duration
	for i, test := range tests {
		total += test.cpuTime
		if total > *budget {
			return tests[:i]
		}
	}
	return tests
}

type result struct {
	output  string
	cpuTime time.Duration
	err     error
}

func (s *suite) run(t *testing.T, bug int, names string, cpuLimit time.Duration) result {
	const memoryLimitKiB = 4 << 20
	selection := "-test.run=^(" + names + ")$"
	if s.pattern == "" {
		selection = "-" + selection // sample.SkipInPlainRun ignores this spelling, so slow tests stay skipped
	}
	cmd := s.binary.Command(bug, selection, "-test.failfast", "-test.timeout=2m")
	limit := fmt.Sprintf(`ulimit -t %.0f && ulimit -d %d && exec "$0" "$@"`, cpuLimit.Seconds(), memoryLimitKiB)
	cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", limit}, cmd.Args...)
	cmd.Env = append(cmd.Env, "GOMAXPROCS=1", "SAMSA_TESTS=", "TMPDIR="+t.TempDir())
	// A mutant must get the same inputs as the probes, and leave no file in the source tree.
	cmd.Env = append(cmd.Env, "RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=1ms")
	output, err := cmd.CombinedOutput()
	require.NotNil(t, cmd.ProcessState, "the tests did not start: %v", err)
	return result{string(output), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err}
}
