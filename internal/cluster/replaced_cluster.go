package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A dialled client outlives a cluster that loses all its disks. The new cluster has another ID, and
// counts metadata offsets and leader epochs from zero. It starts empty, and a restore then brings the
// topics back under their old IDs. So until it has a topic in service, the topics of the old cluster
// are awaited: they count as unavailable, not as deleted.

var errAwaitingRestore = errors.New("the cluster was replaced by an empty one, and the topic has not been restored")

// topicsAwaitedIn returns the topics that are awaited once next has replaced s.
func (s *metadataSnapshot) topicsAwaitedIn(next *metadataSnapshot) []partition.Topic {
	awaited := s.awaited
	if len(awaited) == 0 && next.Head.Cluster != s.Head.Cluster {
		awaited = slices.DeleteFunc(slices.Clone(s.topics()), func(t partition.Topic) bool { return topics.IsInternal(t.Config.Name) })
	}
	inService := func(t partition.Topic) bool {
		return !topics.IsInternal(t.Config.Name) && next.Head.Restored[t.ID] == ""
	}
	if len(awaited) == 0 || slices.ContainsFunc(next.topics(), inService) {
		return nil
	}
	return awaited
}

// AwaitsRestore reports whether the named topic is awaited.
func (r *Router) AwaitsRestore(name string) bool {
	v, dialled := r.View.(*remoteMetadataView)
	return dialled && slices.ContainsFunc(v.snapshot.Load().awaited, func(t partition.Topic) bool { return t.Config.Name == name })
}

// expectedTopics returns the awaited topics if there are any, and otherwise those in the view.
func (r *Router) expectedTopics() []partition.Topic {
	v, dialled := r.View.(*remoteMetadataView)
	if !dialled {
		return r.View.Topics()
	}
	s := v.snapshot.Load()
	if len(s.awaited) > 0 {
		return s.awaited
	}
	return s.topics()
}

// isDeleted reports whether a topic that was once in the view is gone for good.
func (r *Router) isDeleted(topic partition.UUID) bool {
	_, exists := r.View.TopicByID(topic)
	return !exists && !slices.ContainsFunc(r.expectedTopics(), func(t partition.Topic) bool { return t.ID == topic })
}

// yieldToRestore delays the creation of a handler's or an outbox's topic while topics are awaited.
// Such a topic is created in the background, and would prevent the recovery of the empty cluster. If
// no controller responds, it returns nil, and leaves the error to the request that follows.
func (r *Router) yieldToRestore(ctx context.Context, cfg partition.TopicConfig) error {
	v, dialled := r.View.(*remoteMetadataView)
	_, role := topics.Classify(cfg, r.AwaitsRestore)
	if !dialled || role == topics.Application || topics.IsInternal(cfg.Name) || r.IsKafka() {
		return nil
	}
	_ = r.Sync(ctx) // the view may still be that of the old cluster
	if err := r.WaitUntil(ctx, func() bool { return len(v.snapshot.Load().awaited) == 0 }); err != nil {
		return fmt.Errorf("%w: %w", errAwaitingRestore, err)
	}
	return nil
}

// Heartbeat implements consume.Cluster.
func (b consumerRouter) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	return b.member.heartbeat(ctx, b.Router, req)
}

// Heartbeat implements consume.Cluster.
func (p *patternRouter) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	req.Patterns = p.patterns
	return p.member.heartbeat(ctx, p.Router, req)
}

// A memberOrigin remembers the cluster in which a consumer has joined its group. A client can return to
// a cluster that still stores the member, perhaps in the same epoch but with other partitions.
type memberOrigin struct {
	cluster   atomic.Pointer[partition.UUID]
	startTime int64 // see group.HeartbeatRequest
	baseline  *baseline
}

// heartbeat sends a heartbeat, or makes the member rejoin if its epoch is from another cluster.
func (m *memberOrigin) heartbeat(ctx context.Context, r *Router, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	if req.Epoch == group.Join {
		req.Seen = m.baseline.seenForJoin(r, req.Seen)
	}
	req = r.withSeenOfCurrentCluster(ctx, req)
	req.StartTime = m.startTime
	if v, dialled := r.View.(*remoteMetadataView); dialled {
		image := &v.snapshot.Load().Head
		switch joined := m.cluster.Load(); {
		case req.Epoch == group.Join:
			m.cluster.Store(new(image.Cluster))
		case joined != nil && *joined != image.Cluster && !slices.Contains(image.Predecessors, *joined):
			return group.HeartbeatResponse{Code: partition.UnknownMember}, nil
		}
	}
	return r.Heartbeat(ctx, req)
}

// withSeenOfCurrentCluster corrects the metadata offset in a join, which may be that of an earlier
// cluster. A group that began at too high an offset would take new partitions for old ones, and with
// StartLatest skip their first records.
func (r *Router) withSeenOfCurrentCluster(ctx context.Context, req group.HeartbeatRequest) group.HeartbeatRequest {
	if _, dialled := r.View.(*remoteMetadataView); !dialled || req.Epoch != group.Join || r.IsKafka() {
		return req
	}
	wait := 2 * metadataMaxWait
	if req.SessionMs > 0 { // the view may stay disconnected, and the join must still arrive in time
		wait = min(wait, time.Duration(req.SessionMs)*time.Millisecond/4)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for !r.View.InTouch() { // after an outage, the join may reach a new cluster before the view does
		if r.Pause(ctx, nil) != nil {
			break
		}
	}
	offset, _ := r.View.Changed()
	req.Seen = min(req.Seen, offset)
	return req
}
