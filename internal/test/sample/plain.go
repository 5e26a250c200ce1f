package sample

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"strings"
)

// RunOnOneThread runs the tests of a package that mostly uses virtual time. Call it from TestMain.
// Brokers in virtual time keep waking each other, and doing that across threads takes a third of the
// CPU time. The race detector needs no second thread to find a race. Full runs, benchmarks and
// fuzzing still use all cores, and so does a run that sets GOMAXPROCS.
func RunOnOneThread(m interface{ Run() int }) {
	if isSampled() && !hasFlag("-test.bench") && !hasFlag("-test.fuzz") && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	m.Run()
	if err := addModeToCacheKey(); err != nil {
		panic(err)
	}
}

// addModeToCacheKey keeps `go test` from reusing the result of a plain run for a full one. The go
// command knows only the variables that are read during m.Run, from a log that the test writes.
func addModeToCacheKey() error {
	for _, arg := range os.Args {
		if name, ok := strings.CutPrefix(arg, "-test.testlogfile="); ok {
			f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteString("getenv " + modeVariable + "\ngetenv GOMAXPROCS\n")
			return errors.Join(err, f.Close())
		}
	}
	return nil
}

// SkipInPlainRun skips a slow test. It still runs if -run selects it, with SAMSA_TESTS=full, and
// with the race detector. Call it in the test function itself, where .ci/run looks for it.
func SkipInPlainRun(t interface{ Skip(...any) }) {
	if isPlainRun() {
		t.Skip("slow; set SAMSA_TESTS=full")
	}
}

// Heavy skips a test that takes over 0.3 s in a plain run. It runs in the same cases as a slow one, and
// also with SAMSA_TESTS=heavy. Every run of .ci/run includes it. Call it in the test function itself.
func Heavy(t interface{ Skip(...any) }) {
	if isPlainRun() && os.Getenv(modeVariable) != "heavy" {
		t.Skip("heavy; set SAMSA_TESTS=heavy")
	}
}

func isPlainRun() bool { return isSampled() && !Race && !hasFlag("-test.run") }

func isSampled() bool { return Of(2) < 2 }

func hasFlag(prefix string) bool {
	return slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, prefix) })
}
