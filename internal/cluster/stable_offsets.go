package cluster

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// StableOffsets returns a group's commits to a client that is not its member. Unlike
// [GroupClient.Describe], it fails while a transaction may still change one of them. It does not retry.
func StableOffsets(ctx context.Context, r *Router, group string, ids []partition.ID) ([]offsets.FetchAnswer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lostRequestTimeout, errRequestLost)
	defer cancel()
	resp, err := r.FetchOffsets(ctx, offsets.FetchRequest{Group: group, MemberEpoch: offsets.NoMember, Partitions: ids})
	switch {
	case err != nil:
		return nil, err
	case resp.Code != partition.OK:
		return nil, fmt.Errorf("offsets of group %q: %w", group, resp.Code)
	case len(resp.Pending) > 0:
		return nil, fmt.Errorf("group %q has offsets in an unfinished transaction", group)
	}
	return resp.Partitions, nil
}
