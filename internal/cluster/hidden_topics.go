package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
)

// The metadata of a dialled client omits the topics that the ACLs do not let it describe. Clients react to a
// deletion by dropping records, positions and state, so a hidden topic must never pass for a deleted one:
//
//   - A topic that the client has seen is retained. Lookups by name or ID still find it, but listings and
//     images do not. Its requests therefore reach a broker, which denies them.
//   - For any other name, [Router.Find] asks the controller whether the client would see it.

// visibility is the part of a [metadataSnapshot] that concerns hidden topics.
type visibility struct {
	hidden       delta.HiddenTopics
	retained     map[partition.UUID]partition.Topic
	retainedIDs  map[string]partition.UUID
	everEnforced bool // in this or an earlier snapshot
}

// visibilityIn returns the visibility once next has replaced s.
func (s *metadataSnapshot) visibilityIn(next *delta.View) visibility {
	hidden := next.Hidden
	v := visibility{hidden: hidden, everEnforced: s.everEnforced || hidden != nil}
	if len(hidden) == 0 {
		return v
	}
	v.retained, v.retainedIDs = make(map[partition.UUID]partition.Topic), make(map[string]partition.UUID)
	var visible []partition.Topic
	if !next.SharesScope(s.View) { // otherwise no visible topic has become hidden
		visible = s.topics()
	}
	for _, t := range slices.AppendSeq(slices.Concat(s.awaited, visible), maps.Values(s.retained)) {
		if hidden.Contains(t.ID) {
			v.retained[t.ID], v.retainedIDs[t.Config.Name] = withLiveLeaders(t, next.Head.Brokers), t.ID
		}
	}
	return v
}

// withLiveLeaders replaces the leaders of a retained topic that are down. Any broker can deny a request.
func withLiveLeaders(t partition.Topic, brokers []partition.Broker) partition.Topic {
	live := slices.DeleteFunc(slices.Clone(brokers), func(b partition.Broker) bool { return b.Fenced })
	t.Partitions = slices.Clone(t.Partitions)
	for i, st := range t.Partitions {
		if len(live) > 0 && !slices.ContainsFunc(live, func(b partition.Broker) bool { return b.ID == st.Leader }) {
			redirected := *st
			redirected.Leader = live[0].ID
			t.Partitions[i] = &redirected
		}
	}
	return t
}

// visibility is zero for a broker's own client.
func (r *Router) visibility() visibility {
	if v, dialled := r.View.(*remoteMetadataView); dialled {
		return v.snapshot.Load().visibility
	}
	return visibility{}
}

// IsHidden reports whether a topic exists, but the client may not describe it.
func (r *Router) IsHidden(topic partition.UUID) bool { return r.visibility().hidden.Contains(topic) }

// IsFingerprintHidden is [Router.IsHidden] for the fingerprint with which a handler's commit names
// its wait topic.
func (r *Router) IsFingerprintHidden(fingerprint uint32) bool {
	return r.visibility().hidden.ContainsPrefix(fingerprint)
}

// CheckNoTopicHidden returns a denial if the view omits a topic. It is for work that needs all topics.
func (r *Router) CheckNoTopicHidden() error {
	if n := len(r.visibility().hidden); n > 0 {
		return responseError(partition.Denied, fmt.Sprintf("the client lacks the permission Describe on %d of the topics, and needs it on all", n))
	}
	return nil
}

// WatchRevocation returns a function that reports whether an error is a denial, and the ACLs have changed
// since this call. Unlike a denial at the start, that is worth waiting out. Once enforcement is off, only the
// first denial can still be from the ACLs.
func (r *Router) WatchRevocation() func(error) bool {
	if !r.ACLs().isSubjectToACLs() {
		return func(error) bool { return false }
	}
	initial := r.Image().ACLsChangedAt
	return func(err error) bool {
		if !errors.Is(err, partition.Denied) {
			return false
		}
		r.syncMetadataBestEffort()
		image := r.Image()
		changed := r.visibility().everEnforced && image.ACLsChangedAt != initial
		if !image.ACLsEnforced {
			initial = image.ACLsChangedAt
		}
		return changed
	}
}

// syncAndRequire is like [Router.Sync], but fails with Denied unless the ACLs allow op on a resource.
func (r *Router) syncAndRequire(ctx context.Context, op acl.Operation, resource acl.Resource) (log.Offset, error) {
	resp, err := retryAdminRequest(ctx, r, protocol.SyncMetadata, func(log.Offset) protocol.SyncRequest {
		return protocol.SyncRequest{Operation: op, Resource: resource}
	}, nil)
	return resp.Offset, err
}

func (r *Router) visibleTopic(name string) (partition.Topic, bool) {
	if v, dialled := r.View.(*remoteMetadataView); dialled {
		return v.snapshot.Load().Topic(name)
	}
	return r.View.Topic(name)
}

// findAfterSync looks up a topic that the view lacks. A denial names op if the client lacks that, and
// otherwise Describe. It does not reveal whether the topic exists.
func (r *Router) findAfterSync(ctx context.Context, name string, op acl.Operation) (partition.Topic, error) {
	for ; ; op = acl.Describe {
		checkedAt, err := r.syncAndRequire(ctx, op, acl.Resource{Type: acl.Topic, Name: name})
		if err != nil {
			return partition.Topic{}, fmt.Errorf("topic %q: %w", name, err)
		}
		if t, ok := r.visibleTopic(name); ok {
			return t, nil
		}
		// A view that is newer than the check may have a revocation.
		if offset, _ := r.View.Changed(); !r.visibility().everEnforced || op == acl.Describe && offset == checkedAt {
			return partition.Topic{}, &missingTopicError{name}
		}
	}
}

// ReadDenial implements [consume.Cluster]. Code that draws a conclusion from the absence of a topic in
// the view calls it first.
func (r *Router) ReadDenial(ctx context.Context, topic string) error {
	if r.visibility().hidden == nil {
		return nil
	}
	if _, err := r.findFor(ctx, topic, acl.Read); !errors.Is(err, partition.UnknownTopic) {
		return err
	}
	return nil
}
