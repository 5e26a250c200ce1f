package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestUpcomingListsDueJobsBeforeTheirFollowers(t *testing.T) {
	f := newReplayFixture(t, 8)
	retry := func(key string, at int64) samsa.Offset {
		return f.store(Payload{ID: ID{1, f.end}, State: State{1, at}, Record: samsa.Record{Key: []byte(key)}})
	}
	third, first, second := retry("a", 30), retry("b", 10), retry("c", 20)
	follower := f.store(Payload{ID: ID{1, f.end}, Record: samsa.Record{Key: []byte("a")}})
	retry("not due", 99)
	scheduled := f.store(Payload{ID: keptID, Due: 40})
	f.store(Payload{ID: keptID, Due: 99})
	x := f.index()
	plan := x.Plan(10, 1, 0)
	require.Equal(t, []samsa.Offset{first, second, third, scheduled, follower}, Upcoming(x, plan, 50, 100))
	require.Equal(t, []samsa.Offset{first, scheduled}, Upcoming(x, plan, 50, 2))
	require.Empty(t, Upcoming(x, plan, 50, 0))
}
