package replicatest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A failure that depends on two of forty faults shrinks to exactly those two. A different violation
// that appears along the way must not mislead the search.
func TestShrinkingFailedRunKeepsOnlyNecessaryFaults(t *testing.T) {
	tries := 0
	play := func(opt Options) Result {
		tries++
		var r Result
		for n := 1; n <= 40; n++ {
			r.Faults = append(r.Faults, Fault{N: n, Spared: opt.Spare[n]})
		}
		switch {
		case !opt.Spare[7] && !opt.Spare[31]:
			r.Err = &Violation{Rule: "I1"}
		case !opt.Spare[7]:
			r.Err = &Violation{Rule: "I15"}
		}
		return r
	}
	got := Shrink(Options{}, play(Options{}), 200, play)
	require.Equal(t, []int{7, 31}, injectedFaults(got))
	require.Equal(t, "I1", violatedRule(got.Err))
	require.Less(t, tries, 100)

	tries = 0
	Shrink(Options{}, play(Options{}), 5, play)
	require.Equal(t, 6, tries)
}
