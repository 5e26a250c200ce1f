package remote

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupRequestKinds lists the request kinds that serveGroupRequest handles.
var groupRequestKinds = []transport.Kind{
	protocol.GroupHeartbeat.Kind, protocol.Commit.Kind, protocol.FetchOffsets.Kind, protocol.DescribeGroup.Kind, protocol.ListGroups.Kind,
}

func (l *clusterConn) serveGroupRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.GroupHeartbeat.Kind:
		return serveAtCoordinator(ctx, f, protocol.GroupHeartbeat, l.forwardHeartbeat, group.HeartbeatResponse{Code: partition.Denied})
	case protocol.Commit.Kind:
		return serveAtCoordinator(ctx, f, protocol.Commit, l.commitOrDeleteOffsets, offsets.CommitResponse{Code: partition.Denied})
	case protocol.FetchOffsets.Kind:
		return serveAtCoordinator(ctx, f, protocol.FetchOffsets, l.fetchOffsets, offsets.FetchResponse{Code: partition.Denied})
	case protocol.DescribeGroup.Kind:
		return serveAtCoordinator(ctx, f, protocol.DescribeGroup, l.describeGroup, group.DescribeResponse{Code: partition.Denied})
	default:
		return decodeAndServeRequest(ctx, f, protocol.ListGroups, l.listGroups)
	}
}

// serveAtCoordinator is like decodeAndServeRequest, but responds with denied if the client may not
// even look up the coordinator. As a transport error, that would be retried forever.
func serveAtCoordinator[Q, A any](ctx context.Context, f transport.Frame, m *protocol.Method[Q, A], handle func(context.Context, Q) (A, error), denied A) (transport.Frame, error) {
	resp, err := decodeAndServeRequest(ctx, f, m, handle)
	if errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return m.ResponseFrame(denied, nil), nil
	}
	return resp, err
}

// groupLevelErrorCodes lists the errors that apply to a whole commit, although Kafka reports them per
// partition.
var groupLevelErrorCodes = []partition.Code{
	partition.CoordinatorLoading, partition.NotCoordinator, partition.UnknownMember, partition.FencedMember, partition.UnknownGroup, partition.GroupNotEmpty, partition.Denied,
}

// commitOrDeleteOffsets stores a group's offsets. In a commit from outside the group, offset -1
// deletes the partition's committed offset. Kafka needs a separate request for deletions, which is
// sent second.
func (l *clusterConn) commitOrDeleteOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	if r.MemberEpoch != offsets.NoMember {
		return l.commitOffsets(ctx, r)
	}
	// Kafka rejects a commit while the group has members, but lets the offsets of topics that they do
	// not subscribe to be deleted.
	if !slices.ContainsFunc(r.Partitions, func(p offsets.PartitionCommit) bool { return p.Offset >= 0 }) {
		described, err := l.describeMembers(ctx, r.Group)
		if err != nil || isErrorExcept(described.Code, partition.UnknownGroup) {
			return offsets.CommitResponse{Code: described.Code}, err
		}
		if len(described.Info.Members) > 0 && (r.Mode != offsets.DeleteIfUnused || l.subscribesToAny(described, r.Partitions)) {
			return offsets.CommitResponse{Code: partition.GroupNotEmpty}, nil
		}
		if described.Info.Share { // only Kafka's tools delete its offsets
			return offsets.CommitResponse{Code: partition.Unsupported}, nil
		}
	}
	all := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for _, remove := range []bool{false, true} {
		var indexes []int
		part := r
		part.Partitions = nil
		for i, p := range r.Partitions {
			if p.Offset < 0 == remove {
				indexes, part.Partitions = append(indexes, i), append(part.Partitions, p)
			}
		}
		if len(indexes) == 0 {
			continue
		}
		send := l.commitOffsets
		if remove {
			send = l.deleteOffsets
		}
		got, err := send(ctx, part)
		if err != nil || isErrorExcept(got.Code) {
			return got, err
		}
		for i, index := range indexes {
			all.Partitions[index] = got.Partitions[i]
		}
	}
	return all, nil
}

// subscribesToAny reports whether a member may subscribe to the topic of one of the commits. Kafka
// would delete the other offsets nonetheless.
func (l *clusterConn) subscribesToAny(g groupDescription, commits []offsets.PartitionCommit) bool {
	if g.topicsHidden {
		return true
	}
	for _, pattern := range slices.Compact(slices.Sorted(slices.Values(g.patterns))) {
		expression, err := regexp.Compile("^(?:" + pattern + ")$")
		matches := func(p offsets.PartitionCommit) bool { return expression.MatchString(l.metadata.topicName(p.ID.Topic)) }
		if err != nil || slices.ContainsFunc(commits, matches) {
			return true
		}
	}
	used := make(map[partition.UUID]bool)
	for _, m := range g.Info.Members {
		for _, name := range m.Topics {
			t, _ := l.metadata.topicByName(name)
			used[t.ID] = true
		}
		for _, id := range slices.Concat(m.Assigned, m.Target) {
			used[id.Topic] = true
		}
	}
	return slices.ContainsFunc(commits, func(p offsets.PartitionCommit) bool { return used[p.ID.Topic] })
}

// commitOffsets sends an OffsetCommit request. A partition that is missing from the response gets
// [partition.Internal].
func (l *clusterConn) commitOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = r.Group, r.Member, int32(r.MemberEpoch)
	if r.MemberEpoch == offsets.NoMember {
		req.MemberID, req.Generation = "", -1
	}
	topics := make(map[partition.UUID]int)
	indexes := make(map[partition.ID]int)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		at, known := topics[p.ID.Topic]
		if !known {
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = l.metadata.topicName(p.ID.Topic), p.ID.Topic
			at = len(req.Topics)
			topics[p.ID.Topic] = at
			req.Topics = append(req.Topics, t)
		}
		q := kmsg.NewOffsetCommitRequestTopicPartition()
		q.Partition, q.Offset, q.LeaderEpoch, q.Metadata = int32(p.ID.Partition), int64(p.Offset), int32(p.Epoch), &p.Metadata
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, q)
		indexes[p.ID] = i
	}
	resp, err := sendToCoordinator(ctx, l, groupKey(r.Group), req, firstCommitError)
	if err != nil {
		return offsets.CommitResponse{}, err
	}
	result := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for i := range result.Partitions {
		result.Partitions[i] = partition.Internal
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			c := toSamsaErrorCode(p.ErrorCode)
			if c == partition.UnknownMember && r.MemberEpoch == offsets.NoMember {
				c = partition.GroupNotEmpty // only members may commit while the group has any
			}
			if slices.Contains(groupLevelErrorCodes, c) || c.OutcomeUnknown() { // the client retries only whole commits
				return offsets.CommitResponse{Code: c}, nil
			}
			if i, requested := indexes[partition.ID{Topic: l.resolveTopicID(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}]; requested {
				result.Partitions[i] = c
			}
		}
	}
	return result, nil
}

// firstCommitError returns the first error code in resp, or 0.
func firstCommitError(resp *kmsg.OffsetCommitResponse) int16 {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return p.ErrorCode
			}
		}
	}
	return 0
}

// resolveTopicID returns the ID of a topic in a response, which carries either the ID or the name,
// depending on its version.
func (l *clusterConn) resolveTopicID(id partition.UUID, name string) partition.UUID {
	if id != (partition.UUID{}) {
		return id
	}
	t, _ := l.metadata.topicByName(name)
	return t.ID
}

// deleteOffsets deletes committed offsets of a group. If none remain, it also
// deletes the group.
func (l *clusterConn) deleteOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = r.Group
	var ids []partition.ID
	for _, p := range r.Partitions {
		ids = append(ids, p.ID)
	}
	for id, partitions := range partitionsByTopic(ids) {
		t := kmsg.NewOffsetDeleteRequestTopic()
		t.Topic = l.metadata.topicName(id)
		for _, n := range partitions {
			p := kmsg.NewOffsetDeleteRequestTopicPartition()
			p.Partition = n
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.CommitResponse{}, err
	}
	result := offsets.CommitResponse{Code: toSamsaErrorCode(resp.ErrorCode), Partitions: make([]partition.Code, len(r.Partitions))}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if c := toSamsaErrorCode(p.ErrorCode); c != partition.OK {
				result.Code = c
			}
		}
	}
	if isErrorExcept(result.Code) {
		return result, nil
	}
	remaining, err := l.fetchOffsets(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	if err == nil && remaining.Code == partition.OK && len(remaining.Partitions) == 0 {
		// A Samsa group disappears with its last committed offset, whereas Kafka would keep listing
		// it for a while.
		deleteGroup := kmsg.NewPtrDeleteGroupsRequest()
		deleteGroup.Groups = []string{r.Group}
		_, _ = deleteGroup.RequestWith(ctx, l.client)
	}
	return result, nil
}

// fetchOffsets returns a group's committed offsets for r.Partitions, or all of them if that is nil.
// A member must wait while a transaction may replace one of them, unless it accepts pending ones. Anyone
// else gets the present offsets, because a busy group nearly always has such a transaction.
func (l *clusterConn) fetchOffsets(ctx context.Context, r offsets.FetchRequest) (offsets.FetchResponse, error) {
	stable, err := l.sendOffsetFetch(ctx, r, true)
	if err != nil || len(stable.Pending) == 0 {
		return stable, err
	}
	if r.AcceptPending {
		return stable, nil
	}
	if r.Member != "" {
		return offsets.FetchResponse{Code: partition.CoordinatorLoading}, nil
	}
	present, err := l.sendOffsetFetch(ctx, r, false)
	present.Pending = stable.Pending
	return present, err
}

// sendOffsetFetch sends one OffsetFetch request. With requireStable, pending partitions have no offset.
func (l *clusterConn) sendOffsetFetch(ctx context.Context, r offsets.FetchRequest, requireStable bool) (offsets.FetchResponse, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = r.Group
	if r.Partitions != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for id, partitions := range partitionsByTopic(r.Partitions) {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.TopicID, t.Partitions = l.metadata.topicName(id), id, partitions
		g.Topics = append(g.Topics, t)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = requireStable
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.FetchResponse{}, err
	}
	if len(resp.Groups) != 1 {
		return offsets.FetchResponse{}, errMismatchedResponse
	}
	result := offsets.FetchResponse{Code: toSamsaErrorCode(resp.Groups[0].ErrorCode)}
	if result.Code == partition.UnknownGroup && r.Member == "" { // like Samsa, most brokers answer that it has no offsets
		result.Code = partition.OK
	}
	found := make(map[partition.ID]offsets.Commit)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			id := partition.ID{Topic: l.resolveTopicID(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}
			if p.ErrorCode == kerr.UnstableOffsetCommit.Code {
				result.Pending = append(result.Pending, id)
			} else if c := toSamsaErrorCode(p.ErrorCode); c != partition.OK {
				result.Code = c
			}
			if len(stringOrEmpty(p.Metadata)) > offsets.MaxMetadata { // the client could not decode the response, and would retry for ever
				result.Code = partition.BatchTooLarge
			}
			if p.Offset >= 0 {
				found[id] = offsets.Commit{Offset: log.Offset(p.Offset), Epoch: log.Epoch(p.LeaderEpoch), Metadata: stringOrEmpty(p.Metadata)}
			}
		}
	}
	if isErrorExcept(result.Code) {
		return offsets.FetchResponse{Code: result.Code}, nil
	}
	ids := r.Partitions
	if ids == nil {
		ids = slices.SortedFunc(maps.Keys(found), offsets.CompareID)
	}
	for _, id := range ids {
		c, ok := found[id]
		result.Partitions = append(result.Partitions, offsets.FetchAnswer{ID: id, Found: ok, Commit: c})
	}
	return result, nil
}
