package group

import (
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// PartitionOf returns the partition of __consumer_offsets that stores a group or a transactional
// ID. For a given partition count it depends only on the name, and must never change.
func PartitionOf(group string, partitions int) partition.PartitionID {
	return partition.PartitionID(xxhash.Sum64String(group) % uint64(max(partitions, 1)))
}

// markPartitionsCreatedAfterGroup sets Younger for each partition without a commit that was created
// after the group. If this broker's metadata lacks a partition, it returns CoordinatorLoading so
// that the member retries.
func (s *Service) markPartitionsCreatedAfterGroup(c *Coordinator, r offsets.FetchResponse) offsets.FetchResponse {
	for i, a := range r.Partitions {
		if a.Found || c.groupRecord == nil {
			continue
		}
		at, ok := s.meta.CreatedAt(a.ID)
		if !ok {
			return offsets.FetchResponse{Code: partition.CoordinatorLoading}
		}
		r.Partitions[i].Younger = at > c.groupRecord.Began
	}
	return r
}

// stepAllCoordinators passes an input to every group, in name order.
func (s *Service) stepAllCoordinators(t *coordinatorTerm, in func(*Coordinator) Input) {
	for _, name := range slices.Sorted(maps.Keys(t.groups)) {
		c := t.groups[name]
		s.stepCoordinator(t, name, c, in(c))
	}
}

// sequenceOutput passes on the records and replies of a group's step. The replies that only extend a
// lease come first, because the append may block.
func sequenceOutput(sequencer *coordinator.Sequencer, now time.Time, group string, out *Output) {
	for _, r := range out.Replies {
		if r.AtOnce {
			sequencer.ReplyAtOnce(r.Token, r.Response)
		}
	}
	sequencer.Append(encodeBatch(group, out.Records, now.UnixMilli()))
	for _, r := range out.Replies {
		if !r.AtOnce {
			sequencer.Reply(r.Token, r.Response)
		}
	}
}

// cancelCall drops the call with the given token, which has stopped waiting.
func (s *Service) cancelCall(token uint64) {
	if s.pendingCalls[token] == nil {
		return
	}
	delete(s.pendingCalls, token)
	if t := s.currentTerm; t != nil {
		t.transactions.Cancel(token)
	}
}

// forgetHeartbeat notifies a group that the heartbeat with the given token has stopped waiting.
func (s *Service) forgetHeartbeat(group string, token uint64) {
	if t := s.currentTerm; t != nil && t.groups[group] != nil {
		s.stepCoordinator(t, group, t.groups[group], Forget{Token: token})
	}
}

// logMembersBlockingRebalance logs the members that are holding up a group's rebalance.
func (s *Service) logMembersBlockingRebalance(group string, waiting []Waiting) {
	if len(waiting) == 0 {
		return
	}
	members, until := make([]string, len(waiting)), time.Time{}
	for i, w := range waiting {
		members[i] = w.String()
		until = times.Later(until, w.Until)
	}
	s.cfg.Logger.Info("group waits for members", "group", group, "members", members, "until", until)
}

// coordinator returns a group's coordinator. If there is none, it creates one if create is set, and
// returns nil otherwise.
func (t *coordinatorTerm) coordinator(cfg Config, name string, create bool) *Coordinator {
	c := t.groups[name]
	if c == nil && create {
		c = newCoordinator(name, cfg)
		c.usage.account = t.meter.NewAccount()
		t.groups[name] = c
		t.hasNewGroups = true
	}
	return c
}
