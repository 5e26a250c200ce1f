package remote

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeCount is the largest partition count of __consumer_offsets that the probe groups cover. The actual one, which
// is 50 by default, is hidden from users without an ACL for that topic.
const probeCount = 1024

// probeGroups returns names whose hashes in Java are consecutive. Kafka stores a group in the partition that is the
// remainder of that hash.
func probeGroups() []string {
	names := make([]string, probeCount)
	for n := range names {
		names[n] = fmt.Sprintf("%s%c%c", cluster.ProbeGroupPrefix, 'A'+n/31, 'A'+n%31)
	}
	return names
}

// listGroups lists the groups of all brokers. Each lists those that it coordinates at that moment, so the result is
// complete only if every partition of __consumer_offsets has had one coordinator throughout.
func (l *clusterConn) listGroups(ctx context.Context, r group.ListRequest) (group.ListResponse, error) {
	if !r.Complete {
		return l.listCoordinatedGroups(ctx)
	}
	before, err := l.probeCoordinators(ctx)
	if err != nil {
		return group.ListResponse{}, errIncompleteListing(err)
	}
	result, err := l.listCoordinatedGroups(ctx)
	if err != nil || result.Code != partition.OK {
		return result, err
	}
	after, err := l.probeCoordinators(ctx)
	if err == nil && !maps.EqualFunc(before, after, slices.Equal) {
		err = kerr.NotCoordinator
	}
	if err != nil {
		return group.ListResponse{}, errIncompleteListing(err)
	}
	return result, nil
}

func errIncompleteListing(cause error) error {
	return fmt.Errorf("%w: Kafka cannot list all groups while a partition of __consumer_offsets has no working coordinator: %w", transport.ErrRefused, cause)
}

func (l *clusterConn) listCoordinatedGroups(ctx context.Context) (group.ListResponse, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.client) // franz-go queries all brokers
	if err != nil {
		return group.ListResponse{}, err
	}
	result := group.ListResponse{Code: toSamsaErrorCode(resp.ErrorCode)}
	for _, g := range resp.Groups {
		result.Groups = append(result.Groups, g.Group)
	}
	slices.Sort(result.Groups)
	result.Groups = slices.Compact(result.Groups) // two brokers list a group while its coordinator moves
	return result, nil
}

// probeCoordinators returns the sorted probe groups of each node, and fails unless those nodes serve them. It skips
// the groups that the ACLs deny: the listings of such a user may be incomplete anyway.
func (l *clusterConn) probeCoordinators(ctx context.Context) (map[int32][]string, error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = probeGroups()
	found, err := find.RequestWith(ctx, l.client)
	if err != nil {
		return nil, err
	}
	if len(found.Coordinators) != probeCount {
		return nil, errMismatchedResponse
	}
	byNode := make(map[int32][]string)
	for _, c := range found.Coordinators {
		switch c.ErrorCode {
		case 0:
			byNode[c.NodeID] = append(byNode[c.NodeID], c.Key)
		case kerr.GroupAuthorizationFailed.Code:
		default:
			return nil, kerr.ErrorForCode(c.ErrorCode)
		}
	}
	for node, names := range byNode {
		slices.Sort(names)
		if err := l.checkCoordinates(ctx, node, names); err != nil {
			return nil, fmt.Errorf("broker %d: %w", node, err)
		}
	}
	return byNode, nil
}

// checkCoordinates fails if a node has yet to load the partition of one of the groups, or has lost it.
func (l *clusterConn) checkCoordinates(ctx context.Context, node int32, groups []string) error {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = groups
	resp, err := sendRequest[*kmsg.DescribeGroupsResponse](ctx, l.client.Broker(int(node)), req)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if !slices.Contains([]int16{0, kerr.GroupIDNotFound.Code, kerr.GroupAuthorizationFailed.Code}, g.ErrorCode) {
			return kerr.ErrorForCode(g.ErrorCode)
		}
	}
	return nil
}
