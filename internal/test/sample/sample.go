// Package sample scales down the iteration counts of long tests. A plain `go test ./...` runs one
// twentieth of the iterations. With SAMSA_TESTS=full in the environment, as in some stages of
// .ci/run, tests run all of them. Under the race detector, which gains nothing from repetition,
// tests always run one twentieth. [Seeds] chooses the seeds of randomized tests.
package sample

import (
	"os"
	"runtime/debug"
	"sync"
)

const modeVariable = "SAMSA_TESTS"

// relaxGC makes garbage collection less frequent unless GOGC is set. Tests have small heaps, so
// with the default setting the collector takes a fifth of their time.
var relaxGC = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
})

// Of returns how many of n iterations a test should run. A reduced count is at least one. As a side
// effect, Of makes garbage collection less frequent for the whole process.
//
// Call it in a test, and not to initialize a package variable: `go test` would not see the
// dependency on the environment, and would reuse the cached result of a plain run.
func Of(n int) int {
	relaxGC()
	if !Race && os.Getenv(modeVariable) == "full" {
		return n
	}
	return max(n/20, 1)
}
