//go:build !race

package replicatest

// defaultSeeds is the number of seeds in a plain test run.
const defaultSeeds = 20
