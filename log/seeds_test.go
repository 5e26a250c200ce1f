package log_test

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/sample"
)

var (
	seedsFlag     = flag.Int("log.seeds", 0, "run each random test with this many seeds, from log.first on; 0: its own number")
	firstSeedFlag = flag.Int64("log.first", 0, "the first seed of each random test, as it was printed by one that failed; 0: the time")
)

// forEachSeed runs a randomized test as one subtest per seed. To reproduce a failure, pass the seed
// in the subtest's name to -log.first.
func forEachSeed(t *testing.T, defaultSeeds int, run func(t *testing.T, seed int64)) {
	first, n := *firstSeedFlag, *seedsFlag
	if first == 0 {
		first = time.Now().UnixNano()
	}
	if n == 0 {
		n = defaultSeeds
	}
	for i := range int64(n) {
		seed := first + i
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { run(t, seed) })
	}
}

// repetitionsToRun returns how many of n repetitions to run. With -log.seeds that is all of them,
// and otherwise sample.Of decides.
func repetitionsToRun(n int) int {
	if *seedsFlag > 0 {
		return n
	}
	return sample.Of(n)
}
