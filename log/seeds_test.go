package log_test

import (
	"math/rand"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

// forEachSeed runs a randomized test as one subtest per seed.
func forEachSeed(t *testing.T, defaultSeeds int, run func(t *testing.T, seed int64)) {
	sample.Seeds(t, 1, defaultSeeds, func(t *testing.T, seed uint64) { run(t, int64(seed)) })
}

// newSeededRand returns the source of a randomized test that uses only the first seed.
func newSeededRand(t *testing.T) *rand.Rand {
	seed, _ := sample.SeedRange(t, 1, 1)
	t.Logf("SAMSA_FIRST_SEED=%d", seed)
	return rand.New(rand.NewSource(int64(seed)))
}

// repetitionsToRun returns how many of n repetitions to run. With SAMSA_SEEDS that is all of them,
// and otherwise sample.Of decides.
func repetitionsToRun(n int) int {
	if sample.HasSeedCount() {
		return n
	}
	return sample.Of(n)
}
