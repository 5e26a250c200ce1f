package replicatest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSimulatedFollowersKeepActivePartitionsInTheirSessions(t *testing.T) {
	var sim simulator
	r := sim.run(t, Options{Seed: firstLargeSeed})
	require.NoError(t, r.Err)
	require.Positive(t, r.Counts.Deferring)
}
