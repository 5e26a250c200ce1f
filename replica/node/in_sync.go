package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/insync"
	"github.com/samsalog/samsa/replica/quorum"
)

// WaitInSync waits until this broker is active, has its vote if it is a voter, and has no replica
// that must catch up. It relies on the local metadata, which the caller must first bring up to
// date. If ctx ends earlier, the error describes the conditions that are not met.
func (n *Node) WaitInSync(ctx context.Context) error {
	var state syncState
	err := n.waitUntil(ctx, func() bool {
		state = n.checkSyncState()
		return state.inSync()
	})
	if err != nil {
		return fmt.Errorf("%s: %w", n.describeSyncState(state), err)
	}
	return nil
}

// syncState is the result of one check of whether a broker is in sync.
type syncState struct {
	broker    partition.Broker
	lacksVote bool
	lagging   []partition.ID
}

func (s syncState) inSync() bool {
	return !s.broker.Fenced && !s.broker.Stopping && !s.lacksVote && len(s.lagging) == 0
}

func (n *Node) checkSyncState() syncState {
	s := syncState{lacksVote: lacksVote(n.quorum.Status())}
	n.mu.Lock()
	defer n.mu.Unlock()
	s.broker, _ = n.table.Broker(n.self)
	s.lagging = n.isrTracker.Check(time.Now(), n.table)
	return s
}

// lacksVote reports whether the quorum counts on a vote that this broker cannot cast: it is about
// to become a voter, or its ID is a voter's but its directory is not. A broker that was removed
// from the quorum, or never was in it, lacks nothing.
func lacksVote(s quorum.Status) bool {
	if isVoter(s) {
		return false
	}
	return s.Role == quorum.Learner || slices.ContainsFunc(s.Voters, func(v quorum.Voter) bool { return v.ID == s.Self })
}

// describeSyncState explains, for an error message, why the broker is not in sync.
func (n *Node) describeSyncState(s syncState) string {
	switch {
	case s.broker.Stopping:
		return "it is shutting down"
	case s.broker.Fenced:
		return "the controller has fenced it"
	}
	var reasons []string
	if len(s.lagging) > 0 {
		reasons = append(reasons, n.describeLag(s.lagging))
		if s.broker.Full {
			reasons = append(reasons, "its disk is full or unresponsive, and no replica joins the ISR until that is fixed")
		}
	}
	switch {
	case s.lacksVote && n.cfg.DisableSelfHealing:
		reasons = append(reasons, "it has no vote in the quorum, and DisableSelfHealing is set, so call Client.AddVoter")
	case s.lacksVote:
		reasons = append(reasons, "it has no vote in the quorum yet (if that lasts, call Client.AddVoter)")
	}
	return strings.Join(reasons, "; ")
}

// describeLag says how many replicas must catch up, and how far they are behind. Replicas that have
// had no fetch response yet add nothing to the number of records.
func (n *Node) describeLag(lagging []partition.ID) string {
	var total, most int64
	furthest := lagging[0]
	for _, id := range lagging {
		if r := n.replica(id); r != nil {
			lag := max(r.leaderLogEnd.Load()-int64(r.Log.End()), 0)
			if total += lag; lag > most {
				furthest, most = id, lag
			}
		}
	}
	text := fmt.Sprintf("replica %s is not in the ISR", n.partitionName(furthest))
	if len(lagging) > 1 {
		text = fmt.Sprintf("%d replicas, such as %s, are not in the ISR", len(lagging), n.partitionName(furthest))
	}
	if total > 0 {
		text += fmt.Sprintf(", with about %d records left to fetch", total)
	}
	return text
}

func (p *metadataCache) partitionName(id partition.ID) string {
	topic, _ := p.TopicByID(id.Topic)
	return partitionDirName(topic.Config.Name, id.Partition)
}

// defaultCatchUpWait bounds awaitCatchingUpReplicas if its context has no deadline.
const defaultCatchUpWait = 30 * time.Second

// awaitCatchingUpReplicas delays a controlled shutdown while it would take a partition below MinISR
// and other replicas are catching up to prevent that. It uses at most three quarters of the time
// until ctx's deadline, which leaves the rest for the handover and for closing the logs.
func (m *brokerMembership) awaitCatchingUpReplicas(ctx context.Context) {
	var awaited partition.ID
	canProceed := func() bool {
		if m.ctx.Err() != nil || !m.InTouch() || m.quorum.Status().Leader == partition.NoBroker {
			return true // no ISR can grow, or this broker would not learn of it
		}
		return m.checkMetadata(func(t *partition.Table, self partition.BrokerID) bool {
			var found bool
			awaited, found = insync.AwaitedPartition(t, self)
			return !found
		})
	}
	if canProceed() {
		return
	}
	limit := defaultCatchUpWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 4 * 3
	}
	m.logger.Info("shutdown waits for replicas to catch up", "broker", m.self, "partition", m.partitionName(awaited), "limit", limit)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	if err := m.waitUntil(ctx, canProceed); errors.Is(err, context.DeadlineExceeded) {
		m.logger.Warn("shutdown leaves a partition below MinISR", "broker", m.self, "partition", m.partitionName(awaited),
			"remedy", "stop a broker only when the others pass Broker.InSync, or give Shutdown more time")
	}
}
