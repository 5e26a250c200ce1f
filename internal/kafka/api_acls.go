package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeAcls, versions 1 to 3. CreateAcls, versions 1 to 3. DeleteAcls, versions 1 to 3.
//
// They read and change the cluster's ACLs, also while those are not enforced, so that a policy can be
// prepared. Reading requires OpDescribe without a topic or group, and changing requires OpOperate. The
// valid parts of a request take effect together or not at all.

// maxDeletedACLs limits the matches of one DeleteAcls request, as in Kafka. An ACL counts once for each
// filter that matches it, because the response repeats it.
const maxDeletedACLs = 10_000

func (c *conn) handleDescribeACLs(ctx context.Context, req *kmsg.DescribeACLsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeACLsResponse()
	if resp.ErrorCode, resp.ErrorMessage = c.authorizeOnCluster(acl.Describe, samsa.OpDescribe); resp.ErrorCode != 0 {
		return resp
	}
	filter := acl.Filter{
		ResourceType: acl.ResourceType(req.ResourceType), Name: req.ResourceName, Pattern: acl.PatternType(req.ResourcePatternType),
		Principal: req.Principal, Host: req.Host, Operation: acl.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	if resp.ErrorCode, resp.ErrorMessage = aclError(filter.Validate()); resp.ErrorCode != 0 {
		return resp
	}
	policy, err := c.listener.router.ACLs().List(ctx)
	if resp.ErrorCode, resp.ErrorMessage = aclError(err); err == nil {
		resp.Resources = groupByResource(matchingACLs(policy.Entries(), filter))
	}
	return resp
}

func groupByResource(entries []acl.Entry) (all []kmsg.DescribeACLsResponseResource) {
	index := make(map[acl.Entry]int)
	for _, e := range entries {
		pattern := acl.Entry{Resource: e.Resource, Prefixed: e.Prefixed}
		i, seen := index[pattern]
		if !seen {
			i, index[pattern] = len(all), len(all)
			all = append(all, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceType(e.Resource.Type), ResourceName: e.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternType(e.Pattern()),
			})
		}
		all[i].ACLs = append(all[i].ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: e.Principal, Host: e.Host, Operation: kmsg.ACLOperation(e.Operation), PermissionType: kmsg.ACLPermissionType(e.Permission()),
		})
	}
	return all
}

func (c *conn) handleCreateACLs(ctx context.Context, req *kmsg.CreateACLsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrCreateACLsResponse()
	resp.Results = make([]kmsg.CreateACLsResponseResult, len(req.Creations))
	if needed := onCluster(acl.Alter); c.authorize(needed) != 0 {
		for i := range resp.Results {
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = c.deny(needed)
		}
		return resp
	}
	var change acl.Change
	for i, creation := range req.Creations {
		entry, err := newACLEntry(creation)
		if resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = aclError(err); err == nil {
			change.Create = append(change.Create, entry)
		}
	}
	if len(change.Create) == 0 {
		return resp
	}
	code, text := aclError(c.listener.router.ACLs().Change(ctx, change))
	if code == errcode.UnsupportedVersion && change.CreatesDenial() && !c.policy.Enforced() {
		code = errcode.SecurityDisabled // Kafka's response if it has no authorizer
	}
	for i := range resp.Results {
		if result := &resp.Results[i]; result.ErrorCode == 0 {
			result.ErrorCode, result.ErrorMessage = code, text
		}
	}
	return resp
}

func newACLEntry(from kmsg.CreateACLsRequestCreation) (acl.Entry, error) {
	e := acl.Entry{
		Principal: from.Principal, Host: from.Host, Resource: acl.Resource{Type: acl.ResourceType(from.ResourceType), Name: from.ResourceName},
		Prefixed: from.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed, Operation: acl.Operation(from.Operation),
		Deny: from.PermissionType == kmsg.ACLPermissionTypeDeny,
	}
	switch {
	case acl.PatternType(from.ResourcePatternType) != e.Pattern():
		return e, fmt.Errorf("%w: the pattern type must be LITERAL or PREFIXED, not %v", acl.ErrInvalid, from.ResourcePatternType)
	case acl.Permission(from.PermissionType) != e.Permission():
		return e, fmt.Errorf("%w: the permission must be ALLOW or DENY, not %v", acl.ErrInvalid, from.PermissionType)
	}
	return e, e.Validate()
}

func (c *conn) handleDeleteACLs(ctx context.Context, req *kmsg.DeleteACLsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDeleteACLsResponse()
	resp.Results = make([]kmsg.DeleteACLsResponseResult, len(req.Filters))
	if needed := onCluster(acl.Alter); c.authorize(needed) != 0 {
		for i := range resp.Results {
			resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage = c.deny(needed)
		}
	} else if code, text := aclError(c.listener.deleteACLs(ctx, req.Filters, resp.Results)); code != 0 {
		for i := range resp.Results {
			resp.Results[i] = kmsg.DeleteACLsResponseResult{ErrorCode: code, ErrorMessage: text}
		}
	}
	return resp
}

// deleteACLs deletes the ACLs that match a valid filter, and fills in the result of each filter. An error
// overrides all results.
func (l *Listener) deleteACLs(ctx context.Context, filters []kmsg.DeleteACLsRequestFilter, results []kmsg.DeleteACLsResponseResult) error {
	policy, err := l.router.ACLs().List(ctx)
	if err != nil {
		return err
	}
	var change acl.Change
	entries := policy.Entries()
	for i, f := range filters {
		filter := acl.Filter{
			ResourceType: acl.ResourceType(f.ResourceType), Name: f.ResourceName, Pattern: acl.PatternType(f.ResourcePatternType),
			Principal: f.Principal, Host: f.Host, Operation: acl.Operation(f.Operation), Permission: acl.Permission(f.PermissionType),
		}
		result := &results[i]
		if result.ErrorCode, result.ErrorMessage = aclError(filter.Validate()); result.ErrorCode != 0 {
			continue
		}
		matches := matchingACLs(entries, filter)
		if change.Delete = append(change.Delete, matches...); len(change.Delete) > maxDeletedACLs {
			return fmt.Errorf("%w: the filters have more than %d matches; use narrower ones", acl.ErrInvalid, maxDeletedACLs)
		}
		for _, e := range matches {
			result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: kmsg.ACLResourceType(e.Resource.Type), ResourceName: e.Resource.Name, ResourcePatternType: kmsg.ACLResourcePatternType(e.Pattern()),
				Principal: e.Principal, Host: e.Host, Operation: kmsg.ACLOperation(e.Operation), PermissionType: kmsg.ACLPermissionType(e.Permission()),
			})
		}
		if err := ctx.Err(); err != nil { // each filter scans the whole policy
			return err
		}
	}
	if len(change.Delete) == 0 {
		return nil
	}
	return l.router.ACLs().Change(ctx, change)
}

func matchingACLs(entries []acl.Entry, filter acl.Filter) (matches []acl.Entry) {
	for _, e := range entries {
		if filter.Matches(e) {
			matches = append(matches, e)
		}
	}
	return matches
}

// aclError is adminError for the requests about ACLs.
func aclError(err error) (int16, *string) {
	switch {
	case errors.Is(err, acl.ErrInvalid):
		return errcode.WithMessage(errcode.InvalidRequest, err.Error())
	case errors.Is(err, partition.Denied): // a broker has denied the listener's own client
		return errcode.WithMessage(errcode.ClusterAuthorizationFailed, err.Error())
	}
	return adminError(err)
}
