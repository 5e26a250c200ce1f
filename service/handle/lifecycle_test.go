package handle

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// testTransitions tries every pair of states.
func testTransitions[S phase | ownership](t *testing.T, legal map[S][]S) {
	for from := range legal {
		for to := range legal {
			t.Run(fmt.Sprintf("%v to %v", from, to), func(t *testing.T) {
				state := from
				err := advance(&state, to)
				if slices.Contains(legal[from], to) {
					require.NoError(t, err)
					require.Equal(t, to, state)
				} else {
					require.Error(t, err)
					require.Equal(t, from, state)
				}
			})
		}
	}
}

func TestLifecyclePhaseTransitions(t *testing.T) {
	testTransitions(t, map[phase][]phase{
		awaitingRecords:    {replaying, reloading, committingTakeover},
		replaying:          {awaitingRecords, committingTakeover},
		reloading:          nil,
		committingTakeover: {running},
		running:            nil,
	})
}

func TestLifecycleOwnershipReturnsOnlyFromDraining(t *testing.T) {
	testTransitions(t, map[ownership][]ownership{
		owned:       {draining, handingOver, gone},
		draining:    {owned, handingOver, gone},
		handingOver: {handingOver, gone},
		gone:        {gone},
	})
}

func TestLifecycleDecidesWhatMayStartAndCommit(t *testing.T) {
	var starts, commits []lifecycle
	for p := range running + 1 {
		for o := range gone + 1 {
			s := partitionState{lifecycle: lifecycle{p, o}}
			if s.canStartAttempts() {
				starts = append(starts, s.lifecycle)
			}
			if s.commits.needsCommit(s.lifecycle, 1) {
				commits = append(commits, s.lifecycle)
			}
		}
	}
	require.Equal(t, []lifecycle{{running, owned}}, starts)
	require.Equal(t, []lifecycle{
		{awaitingRecords, owned}, {awaitingRecords, draining}, {awaitingRecords, handingOver},
		{committingTakeover, owned}, {committingTakeover, draining}, {committingTakeover, handingOver},
		{running, owned}, {running, draining}, {running, handingOver},
	}, commits)
}

func TestLifecycleViolationMakesMemberRejoin(t *testing.T) {
	for want, change := range map[string]func(*member, *partitionState){
		"from running to replaying": func(m *member, s *partitionState) { m.setPhase(s, replaying) },
		"from gone to handingOver":  func(m *member, s *partitionState) { m.setOwnership(s, handingOver) },
	} {
		t.Run(want, func(t *testing.T) {
			var log strings.Builder
			ctx, abort := context.WithCancelCause(t.Context())
			defer abort(nil)
			m := &member{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, abort: abort}
			s := &partitionState{lifecycle: lifecycle{running, gone}}
			require.Panics(t, func() { change(m, s) }, "in tests")

			defer func(hook func(error)) { onIllegalTransition = hook }(onIllegalTransition)
			onIllegalTransition = func(error) {}
			change(m, s)
			require.ErrorIs(t, context.Cause(ctx), errRejoin)
			require.Equal(t, lifecycle{running, gone}, s.lifecycle)
			// The models in other packages watch for this message.
			require.Regexp(t, `ERROR msg="invalid partition state.*`+want, log.String())
		})
	}
}
