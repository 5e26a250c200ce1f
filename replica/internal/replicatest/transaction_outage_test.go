package replicatest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// In this run, a hung disk postpones a leader's cleanup until 3.6 s after the end of the faults.
func TestMarkerOutageBeginsAfterPostponedEvents(t *testing.T) {
	sample.Heavy(t)
	sim := simulator{links: true}
	require.NoError(t, sim.run(t, Options{Seed: 9103521, Events: 5000, Journal: true, Transactions: true}).Err)
}
