package jobs

import (
	"context"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// Count returns the number of a group's jobs in each state. It takes the numbers from the group's commits,
// so its time does not depend on them. It reads only the newest dead letters, and the wait topic of a
// partition that no handler has used since an offset reset. Like [List], it waits for jobs that have just been sent.
//
// If the group does not exist, the error matches [samsa.ErrUnknownGroup].
func Count(ctx context.Context, client *samsa.Client, group string) (n Counts, err error) {
	g, err := describe(ctx, client, group)
	if err != nil {
		return n, wrapError(group, err)
	}
	g.awaitPosted(ctx, "")
	g.tolerate(g.resolveIntents(ctx))
	var mu sync.Mutex // guards n
	g.forEachSource(func(s *source) {
		var own Counts
		g.tolerate(g.countSource(ctx, s, &own))
		mu.Lock()
		defer mu.Unlock()
		for _, state := range states {
			*n.of(state) += *own.of(state)
		}
	})
	n.Running, n.Waiting = n.Running+g.unlistedRunning, max(n.Waiting-g.unlistedRunning, 0)
	g.forEachScheduledTopic(ctx, func(topic string) error {
		pending, err := scheduler.Count(ctx, client, topic)
		mu.Lock()
		defer mu.Unlock()
		n.Scheduled += pending
		return err
	})
	g.tolerate(g.countDead(ctx, &n))
	if err := ctx.Err(); err != nil {
		return Counts{}, wrapError(group, g.explainReadTimeout(ctx, err))
	}
	n.Incomplete = g.incomplete
	return n, nil
}

func (n *Counts) of(state State) *int {
	return [...]*int{&n.Running, &n.Retrying, &n.Waiting, &n.Scheduled, &n.Dead}[state.rank()]
}

func (g *groupView) countSource(ctx context.Context, s *source, n *Counts) error {
	open, _ := s.openJobs()
	for _, j := range open {
		*n.of(j.state)++
	}
	if s.commit.Checkpoint == nil {
		return g.scanWaitLog(ctx, s, func(state State, _ *backlog.Entry, _, _ []byte) { *n.of(state)++ }, func(*backlog.Entry) {})
	}
	stored := s.storedCounts()
	for _, state := range states {
		*n.of(state) += *stored.of(state)
	}
	return nil
}
