package kafka

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListGroups, versions 0 to 5.
//
// Lists the groups that this listener coordinates and that have members or commits. Clients ask every
// listener and concatenate the responses. It requires OpDescribe without a topic or group. Version 4
// filters by state, and version 5 by type.

func (c *conn) handleListGroups(ctx context.Context, req *kmsg.ListGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrListGroupsResponse()
	if !c.isAuthorized(samsa.OpDescribe, "", "") {
		resp.ErrorCode = errcode.ClusterAuthorizationFailed
		return resp
	}
	seesAll := c.aclAllows(onCluster(acl.Describe))
	if !seesAll && c.aclHidesAll(acl.Group) {
		return resp
	}
	names, err := c.listener.coordinatedGroups(ctx)
	if err != nil {
		resp.ErrorCode = errcode.CoordinatorNotAvailable
		return resp
	}
	if !seesAll {
		names = slices.DeleteFunc(names, func(name string) bool { return !c.aclAllows(onGroup(acl.Describe, name)) })
	}
	summaries, errs := make([]groups.Summary, len(names)), make([]error, len(names))
	forEachParallel(len(names), func(i int) {
		info, err := c.listener.router.Groups().Describe(ctx, names[i])
		summaries[i], errs[i] = groups.Summarize(info), err
	})
	for i, s := range summaries {
		switch {
		case errors.Is(errs[i], partition.UnknownGroup): // deleted since it was listed
		case errs[i] != nil:
			resp.ErrorCode, resp.Groups = errcode.CoordinatorNotAvailable, nil
			return resp
		case matchesFilter(s.State, req.StatesFilter) && matchesFilter(s.Type, req.TypesFilter):
			g := kmsg.NewListGroupsResponseGroup()
			g.Group, g.GroupType, g.GroupState, g.ProtocolType = names[i], s.Type, s.State, s.ProtocolType
			resp.Groups = append(resp.Groups, g)
		}
	}
	return resp
}

// matchesFilter reports whether name passes a filter of ListGroups. An empty filter passes
// everything. Case and surrounding spaces are ignored.
func matchesFilter(name string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(strings.TrimSpace(f), name) })
}
