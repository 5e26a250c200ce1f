//go:build race

package replicatest

// defaultSeeds is the number of seeds in a plain test run. It is small because the race detector is
// slow and has nothing to find in a single goroutine.
const defaultSeeds = 20
