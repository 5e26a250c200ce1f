package sample

import (
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
)

const countVariable, firstVariable = "SAMSA_SEEDS", "SAMSA_FIRST_SEED"

// A test is a *testing.T.
type test interface {
	Name() string
	Failed() bool
	Cleanup(func())
	Log(...any)
	Fatalf(string, ...any)
}

// Seeds runs a subtest for each seed of [SeedRange], and logs a command that replays a failed one.
// It gives up after ten failures. It returns the number of subtests that it started, which -run may
// reduce.
func Seeds[T interface {
	test
	Run(string, func(T)) bool
}](t T, first uint64, n int, run func(t T, seed uint64)) (started int) {
	first, n = SeedRange(t, first, n)
	for seed, failures := first, 0; seed-first < uint64(n) && failures < 10; seed++ {
		if !t.Run(fmt.Sprint("seed=", seed), func(t T) {
			started++
			t.Cleanup(func() {
				if t.Failed() {
					t.Log("replay:", replayCommand(t.Name(), seed))
				}
			})
			run(t, seed)
		}) {
			failures++
		}
	}
	return started
}

// SeedRange returns SAMSA_FIRST_SEED and SAMSA_SEEDS. The arguments are their defaults.
func SeedRange(t test, first uint64, n int) (uint64, int) {
	var err error
	if text := os.Getenv(firstVariable); text != "" {
		if first, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s is %q; set it to an integer of at least 0", firstVariable, text)
		}
	}
	if text := os.Getenv(countVariable); text != "" {
		if n, err = strconv.Atoi(text); err != nil || n < 1 {
			t.Fatalf("%s is %q; set it to an integer of at least 1", countVariable, text)
		}
	}
	return first, n
}

// HasSeedCount reports whether SAMSA_SEEDS is set. Some tests then run each seed at full length.
func HasSeedCount() bool { return os.Getenv(countVariable) != "" }

// replayCommand returns a command for the root of the repository. It repeats every setting that
// may affect a seed.
func replayCommand(name string, seed uint64) string {
	var command strings.Builder
	fmt.Fprint(&command, firstVariable, "=", seed)
	if HasSeedCount() {
		command.WriteString(" " + countVariable + "=1")
	}
	if !isSampled() {
		command.WriteString(" " + modeVariable + "=full")
	}
	command.WriteString(" go test")
	if info, ok := debug.ReadBuildInfo(); ok {
		command.WriteString(" -C ." + strings.TrimSuffix(strings.TrimPrefix(info.Path, "github.com/samsalog/samsa"), ".test"))
	}
	if Race {
		command.WriteString(" -race")
	}
	command.WriteString(" -run '^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$'")
	keep := false // also applies to a flag's value in the next argument
	for _, arg := range os.Args[1:] {
		if strings.HasPrefix(arg, "-") {
			keep = !strings.HasPrefix(arg, "-test.")
		}
		if keep {
			command.WriteString(" " + arg)
		}
	}
	return command.String()
}
