package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestFollowerQueriesAgainAfterAGapInTheCheckpoints(t *testing.T) {
	for name, test := range map[string]struct {
		next jobtable.Checkpoint
		done bool
	}{
		"the next one":            {jobtable.Checkpoint{Previous: 10, RoundStart: 20}, false},
		"a later one":             {jobtable.Checkpoint{Previous: 15, RoundStart: 20}, true},
		"one of an earlier owner": {jobtable.Checkpoint{RoundStart: 20}, true},
	} {
		var all followers
		all.noteCheckpoint(&jobtable.Checkpoint{RoundStart: 10})
		f := &follower{done: make(chan struct{})}
		all.add(&waiter{follower: f})
		all.noteCheckpoint(&test.next)
		require.Equal(t, test.done, chans.IsClosed(f.done), name)
		require.Equal(t, jobtable.StatusUnknown, f.end, name)
	}
}
