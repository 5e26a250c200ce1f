package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// groupPollInterval is how often a broker that keeps expired records for groups reads their positions.
	groupPollInterval = time.Minute
	// groupPollBackoff is the pause after a poll has failed.
	groupPollBackoff = 5 * time.Second
)

// A PositionsFunc returns the positions of the slowest groups. logEnd returns the present end of a
// partition that this broker leads or compacts, and false for any other.
type PositionsFunc func(ctx context.Context, logEnd func(partition.ID) (log.Offset, bool)) (group.Positions, error)

// groupPositions caches how far the groups have read. One poll serves all partitions, and there is
// none until a record is due for deletion.
type groupPositions struct {
	poll func() *groupPoll // nil unless AttachGroups was called

	lock   chan struct{} // semaphore: guards latest, and Replica.warnedOfUnreadAt
	latest *groupPoll    // immutable; nil before the first poll
}

// A groupPoll is the result of asking all groups once.
type groupPoll struct {
	group.Positions // invalid if err is set
	err             error

	// endsBefore has the log ends of the led and the compacted partitions before the first request. A later
	// record may be for a handler that the poll has missed.
	endsBefore map[partition.ID]log.Offset
	finishedAt time.Time
	took       time.Duration
}

// expiry returns when a poll becomes too old for a caller that accepts maxAge. A slow poll lasts
// longer, so that a broker with very many groups spends at most a tenth of its time on them.
func (p *groupPoll) expiry(maxAge time.Duration) time.Time {
	if p.err != nil {
		return p.finishedAt.Add(groupPollBackoff)
	}
	return p.finishedAt.Add(max(maxAge, 10*p.took))
}

func (p *groupPoll) isNewerThan(maxAge time.Duration) bool {
	return time.Now().Before(p.expiry(maxAge))
}

// AttachGroups gives the node access to the groups' positions. It must be called before the node is run.
func (n *Node) AttachGroups(slowest PositionsFunc) {
	n.groups = groupPositions{lock: make(chan struct{}, 1), poll: func() *groupPoll { return n.pollGroups(slowest) }}
}

func (n *Node) pollGroups(slowest PositionsFunc) *groupPoll {
	began := time.Now()
	p := &groupPoll{endsBefore: make(map[partition.ID]log.Offset)}
	polled := make(map[partition.ID]*Replica)
	for _, r := range n.allReplicas() {
		if topic, _ := n.TopicByID(r.ID.Topic); r.Role().Leads || topic.Config.Compact {
			polled[r.ID] = r
			p.endsBefore[r.ID] = r.Log.End()
		}
	}
	p.Positions, p.err = slowest(n.ctx, func(id partition.ID) (log.Offset, bool) {
		if r := polled[id]; r != nil {
			return r.Log.End(), true
		}
		return 0, false
	})
	p.finishedAt = time.Now()
	p.took = p.finishedAt.Sub(began)
	return p
}

// get returns the latest poll if it suffices, and otherwise a new one. It requires g.lock.
func (g *groupPositions) get(suffices func(*groupPoll) bool) *groupPoll {
	if g.latest == nil || !suffices(g.latest) {
		g.latest = g.poll()
	}
	return g.latest
}
