package table

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A syncGoal is the progress in each partition that a sync waits for. It is safe for concurrent use.
type syncGoal struct {
	topic     partition.UUID
	infos     []partition.InfoResponse // by partition
	positions []atomic.Int64           // by partition; they only fall
	lowered   chan struct{}            // signaled after a position has fallen
}

func newSyncGoal(topic partition.UUID, infos []partition.InfoResponse, end func(partition.InfoResponse) log.Offset) *syncGoal {
	g := &syncGoal{topic: topic, infos: infos, positions: make([]atomic.Int64, len(infos)), lowered: make(chan struct{}, 1)}
	for p, info := range infos {
		g.positions[p].Store(int64(end(info)))
	}
	return g
}

func (g *syncGoal) of(p int) progress {
	return progress{start: g.infos[p].Start, position: log.Offset(g.positions[p].Load()), epoch: g.infos[p].Epoch}
}

// awaitGoal waits until the table has reached g. It returns false if the goal may have become unreachable.
func (t *Table) awaitGoal(ctx context.Context, clusterID partition.UUID, g *syncGoal) (reached bool, err error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(txn.VerdictCheckInterval, func() { t.skipUndecided(asking, g) })
	defer timer.Stop()
	err = t.await(ctx, clusterID, g.topic, g.lowered, func(s status) (stop bool) {
		if s.topic != g.topic || len(s.partitions) < len(g.infos) {
			return false
		}
		reached = true
		for i := range g.infos {
			if p, goal := s.partitions[i], g.of(i); !p.covers(goal) {
				reached = false
				stop = stop || p.epoch > goal.epoch // a new leader may have a shorter log
			}
		}
		return stop || reached
	})
	return reached, err
}

// skipUndecided lowers g, in the background, in each partition where it is held up only by transactions
// without a verdict (rule T19 of package txn). That applies only to a state, which handlers write. In
// other topics, an application may know that a transaction is open, and rely on Sync to wait for it.
func (t *Table) skipUndecided(ctx context.Context, g *syncGoal) {
	if _, isState := t.router.View.Topic(topics.StateOwnerTopic(t.name)); !isState {
		return
	}
	s := t.currentStatus()
	for p, info := range g.infos {
		goal := g.of(p)
		isReached := s.topic == g.topic && p < len(s.partitions) && s.partitions[p].covers(goal)
		if isReached || goal.position <= info.Stable() {
			continue
		}
		go func() {
			id := partition.ID{Topic: g.topic, Partition: partition.PartitionID(p)}
			g.positions[p].Store(int64(t.router.CommittedEnd(ctx, id, info)))
			chans.Notify(g.lowered)
		}()
	}
}
