package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListGroups, versions 0 to 5.
//
// Lists the groups that this listener coordinates and that have members or commits. Clients ask every
// listener and merge the responses. It requires OpDescribe without a topic or group. Every group is reported with the
// type "classic". Version 4 filters by state, and version 5 by type.

func (c *conn) handleListGroups(ctx context.Context, req *kmsg.ListGroupsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrListGroupsResponse()
	if !c.isAuthorized(samsa.OpDescribe, "", "") {
		resp.ErrorCode = errcode.ClusterAuthorizationFailed
		return resp
	}
	names, err := c.listener.coordinatedGroups(ctx)
	if err != nil {
		resp.ErrorCode = errcode.CoordinatorNotAvailable
		return resp
	}
	if !matchesFilter("classic", req.TypesFilter) {
		return resp
	}
	all := make([]kmsg.ListGroupsResponseGroup, len(names))
	forEachParallel(len(names), func(i int) {
		g := &all[i]
		g.Default()
		g.Group, g.GroupType = names[i], "classic"
		if info, err := c.listener.router.DescribeGroup(ctx, names[i]); err == nil {
			groups.FillListGroupsEntry(&info, g)
		} else {
			groups.FillListGroupsEntry(nil, g)
		}
	})
	for _, g := range all {
		if matchesFilter(g.GroupState, req.StatesFilter) {
			resp.Groups = append(resp.Groups, g)
		}
	}
	return resp
}

// matchesFilter reports whether name passes a filter of ListGroups. An empty filter passes
// everything. Case is ignored, because clients differ in it.
func matchesFilter(name string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, name) })
}
