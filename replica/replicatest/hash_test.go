package replicatest

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"testing"
)

var hashFileFlag = flag.String("hashes", "", "write the trace hash of each seed to this file")

// TestTraceHashes writes one line per seed, with its event count, trace hash and violation. A
// refactoring must leave every line unchanged.
func TestTraceHashes(t *testing.T) {
	if *hashFileFlag == "" {
		t.Skip("-hashes names no file")
	}
	file, err := os.Create(*hashFileFlag)
	if err != nil {
		t.Fatal(err)
	}
	out := bufio.NewWriter(file)
	for seed := *firstSeedFlag; seed < *firstSeedFlag+*numSeedsFlag; seed++ {
		r := runSeed(t, Options{Seed: seed, Events: *eventsFlag})
		fmt.Fprintf(out, "%d %d %x %v\n", r.Seed, r.Events, r.Hash, r.Err)
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}
