package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/keylookup"
	"github.com/samsalog/samsa/partition/topics"
)

// An authorizationPolicy decides whether a client may make a request. It must not modify req, which
// goes on to the handler.
type authorizationPolicy[Req, Resp any] func(ctx context.Context, a *authorizer, req Req) authorizationDecision[Resp]

// An authorizationDecision is the result of a [authorizationPolicy]. The zero value rejects the
// request.
type authorizationDecision[Resp any] struct {
	allowed       bool
	rejection     Resp     // the response if the request is not allowed
	rejectionData [][]byte // the Frame.Data of that response
}

type adminRequestDecision = authorizationDecision[partition.ChangeResponse]

// allowOrReject allows a request if code is OK, and otherwise rejects it with the given response.
func allowOrReject[Resp any](code partition.Code, rejection Resp) authorizationDecision[Resp] {
	return authorizationDecision[Resp]{allowed: code == partition.OK, rejection: rejection}
}

// allowOrRejectAdminRequest is [allowOrReject] for a request to the controller.
func allowOrRejectAdminRequest(code partition.Code, reason string) adminRequestDecision {
	return allowOrReject(code, partition.ChangeResponse{Code: code, Text: reason})
}

// allowAnyone is the policy of requests that need no permission.
func allowAnyone[Req, Resp any](context.Context, *authorizer, Req) authorizationDecision[Resp] {
	return authorizationDecision[Resp]{allowed: true}
}

func authorizeProduce(ctx context.Context, a *authorizer, req partition.ProduceRequest) authorizationDecision[partition.ProduceResponse] {
	code, _ := a.checkPermissionByTopicID(opWrite, req.ID.Topic)
	if code == partition.OK && req.Transaction != "" {
		code = a.checkTransact(ctx, req.Transaction)
	}
	return allowOrReject(code, partition.ProduceResponse{Code: code})
}

func authorizeProduceIf(ctx context.Context, a *authorizer, req partition.ProduceIfRequest) authorizationDecision[partition.ProduceIfResponse] {
	rejection := authorizeProduce(ctx, a, req.ProduceRequest).rejection
	return allowOrReject(rejection.Code, partition.ProduceIfResponse{ProduceResponse: rejection})
}

// readPermissionCache caches the result of the read check by topic, so that a fetch checks each
// topic once.
type readPermissionCache map[partition.UUID]readPermission

type readPermission struct {
	code   partition.Code
	denial []byte // replaces the partition's records
}

func (c readPermissionCache) checkTopic(a *authorizer, topic partition.UUID) readPermission {
	p, ok := c[topic]
	if !ok {
		a.denial = nil
		p.code, _ = a.checkPermissionByTopicID(opRead, topic)
		p.denial = a.denial
		c[topic] = p
	}
	return p
}

// authorizeRead rejects the whole fetch if any of its topics fails the check. The other partitions
// get the retriable code NotAvailable, so the client fetches them again.
func authorizeRead(_ context.Context, a *authorizer, req partition.ReadRequest) authorizationDecision[partition.ReadResponse] {
	codes, allowed := make(readPermissionCache), true
	for _, p := range req.Partitions {
		if codes.checkTopic(a, p.ID.Topic).code != partition.OK {
			allowed = false
		}
	}
	if allowed {
		return authorizationDecision[partition.ReadResponse]{allowed: true}
	}
	results, denials := make([]partition.ReadAnswer, len(req.Partitions)), make([][]byte, len(req.Partitions))
	for i, p := range req.Partitions {
		results[i].Code, denials[i] = codes[p.ID.Topic].code, codes[p.ID.Topic].denial
		if results[i].Code == partition.OK {
			results[i].Code = partition.NotAvailable
		}
	}
	return authorizationDecision[partition.ReadResponse]{rejection: partition.ReadResponse{Partitions: results}, rejectionData: denials}
}

// filterReadResponse removes the records of topics whose ACLs were revoked while the fetch waited.
func filterReadResponse(a *authorizer, req partition.ReadRequest, resp partition.ReadResponse, data [][]byte) (partition.ReadResponse, [][]byte) {
	for i := 0; a.aclsChanged && i < len(resp.Partitions); i++ {
		a.denial = nil
		if code := a.checkTopicACL(acl.Read, req.Partitions[i].ID.Topic); code != partition.OK {
			resp.Partitions[i], data[i] = partition.ReadAnswer{Code: code}, a.denial
		}
	}
	return resp, data
}

// authorizeReadSession applies [authorizeRead] to the partitions that the request names. A
// rejection has no session ID, which ends the client's fetch session.
func authorizeReadSession(ctx context.Context, a *authorizer, req partition.SessionRequest) authorizationDecision[partition.SessionResponse] {
	read := authorizeRead(ctx, a, partition.ReadRequest{Partitions: req.Partitions})
	d := authorizationDecision[partition.SessionResponse]{allowed: read.allowed, rejectionData: read.rejectionData}
	for i, result := range read.rejection.Partitions {
		d.rejection.Partitions = append(d.rejection.Partitions, partition.SessionAnswer{ID: req.Partitions[i].ID, ReadAnswer: result})
	}
	return d
}

// filterSessionResponse checks the topics in a fetch session's response, and removes the records
// of those that fail. A permission may have been revoked since the client added the partitions to
// the session, and an incremental fetch does not name them again.
//
// After a change of the ACLs it ends the session, so that the client's idle partitions are checked too.
func filterSessionResponse(a *authorizer, _ partition.SessionRequest, resp partition.SessionResponse, data [][]byte) (partition.SessionResponse, [][]byte) {
	if a.aclsChanged && len(resp.Partitions) == 0 {
		return partition.SessionResponse{Lost: true}, nil
	}
	codes := make(readPermissionCache)
	for i := range resp.Partitions {
		result := &resp.Partitions[i]
		if p := codes.checkTopic(a, result.ID.Topic); p.code != partition.OK {
			result.ReadAnswer, data[i] = partition.ReadAnswer{Code: p.code}, p.denial
		}
	}
	resp.Ends = slices.DeleteFunc(resp.Ends, func(end partition.SessionAnswer) bool {
		return codes.checkTopic(a, end.ID.Topic).code != partition.OK
	})
	return resp, data
}

func authorizePartitionInfo(_ context.Context, a *authorizer, req partition.InfoRequest) authorizationDecision[partition.InfoResponse] {
	code, _ := a.checkPermissionByTopicID(opDescribe, req.ID.Topic)
	if req.Producers != 0 { // Kafka's DescribeProducers
		code = cmp.Or(code, a.checkTopicACL(acl.Read, req.ID.Topic))
	}
	return allowOrReject(code, partition.InfoResponse{Code: code})
}

func authorizeFindTime(_ context.Context, a *authorizer, req partition.FindTimeRequest) authorizationDecision[partition.FindTimeResponse] {
	code, _ := a.checkPermissionByTopicID(opDescribe, req.ID.Topic)
	return allowOrReject(code, partition.FindTimeResponse{Code: code})
}

func authorizeFindMaxTime(ctx context.Context, a *authorizer, req partition.FindMaxTimeRequest) authorizationDecision[partition.FindTimeResponse] {
	return authorizeFindTime(ctx, a, partition.FindTimeRequest{ID: req.ID})
}

func authorizeKeyLookup(_ context.Context, a *authorizer, req keylookup.Request) authorizationDecision[keylookup.Response] {
	code, _ := a.checkPermissionByTopicID(opRead, req.ID.Topic)
	return allowOrReject(code, keylookup.Response{Code: code})
}

func authorizeKeyHistory(_ context.Context, a *authorizer, req keyhistory.Request) authorizationDecision[keyhistory.Response] {
	code, _ := a.checkPermissionByTopicID(opRead, req.ID.Topic)
	return allowOrReject(code, keyhistory.Response{Code: code})
}

// authorizeCountHeld requires the permission for the change that the request prepares.
func authorizeCountHeld(_ context.Context, a *authorizer, req partition.CountHeldRequest) authorizationDecision[partition.CountHeldResponse] {
	code, _ := a.checkPermissionByTopicID(opAlter, req.ID.Topic)
	return allowOrReject(code, partition.CountHeldResponse{Code: code})
}

func filterCountHeld(a *authorizer, _ partition.CountHeldRequest, resp partition.CountHeldResponse, _ [][]byte) (partition.CountHeldResponse, [][]byte) {
	if resp.Group == "" {
		return resp, nil
	}
	if code, _ := a.checkPermission(opDescribe, "", resp.Group); code != partition.OK {
		resp.Group = ""
	}
	return resp, nil
}

func authorizeDeleteBefore(_ context.Context, a *authorizer, req partition.DeleteBeforeRequest) authorizationDecision[partition.DeleteBeforeResponse] {
	code, _ := a.checkPermissionByTopicID(opDelete, req.ID.Topic)
	return allowOrReject(code, partition.DeleteBeforeResponse{Code: code})
}

func authorizeGroupHeartbeat(_ context.Context, a *authorizer, req group.HeartbeatRequest) authorizationDecision[group.HeartbeatResponse] {
	code, _ := a.checkPermission(opJoin, "", req.Group)
	// Kafka requires only Describe on the topics here, but a client that lacks it needs to hear of Read.
	if i := slices.IndexFunc(req.Topics, a.hidesTopic); code == partition.OK && req.Epoch >= group.Join && i >= 0 {
		if code, _ = a.checkACL(acl.Read, topicResource(req.Topics[i])); code == partition.OK {
			code, _ = a.checkACL(acl.Describe, topicResource(req.Topics[i]))
		}
	}
	return allowOrReject(code, group.HeartbeatResponse{Code: code, Reason: string(a.denial)})
}

func (s *Server) authorizeClassicGroup(ctx context.Context, a *authorizer, req classic.Request) authorizationDecision[classic.Response] {
	code, _ := a.checkPermission(opJoin, "", req.Group)
	if code == partition.OK {
		code = s.checkCommittedTopics(ctx, a, req.Commits)
	}
	return allowOrReject(code, classic.Response{Code: code})
}

func authorizeFetchOffsets(_ context.Context, a *authorizer, req offsets.FetchRequest) authorizationDecision[offsets.FetchResponse] {
	code, _ := a.checkPermission(opDescribe, "", req.Group)
	isDenied := func(id partition.ID) bool { return a.checkTopicACL(acl.Describe, id.Topic) == partition.Denied }
	if code == partition.OK && (slices.ContainsFunc(req.Partitions, isDenied) || slices.ContainsFunc(req.CreationOf, isDenied)) {
		code = partition.Denied
	}
	return allowOrReject(code, offsets.FetchResponse{Code: code})
}

func authorizeDescribeGroup(_ context.Context, a *authorizer, req group.DescribeRequest) authorizationDecision[group.DescribeResponse] {
	code, _ := a.checkPermission(opDescribe, "", req.Group)
	return allowOrReject(code, group.DescribeResponse{Code: code})
}

// authorizeListGroups leaves the ACLs to [filterGroupList], unless they hide all groups.
func authorizeListGroups(_ context.Context, a *authorizer, _ group.ListRequest) authorizationDecision[group.ListResponse] {
	code, _ := a.checkCallback(opDescribe, "", "")
	if code == partition.OK && a.hides(clusterResource) && a.hidesAll(acl.Group) {
		return authorizationDecision[group.ListResponse]{} // an empty list
	}
	return allowOrReject(code, group.ListResponse{Code: code})
}

// authorizeCreateTopic lets any client create an internal topic, because such a topic is created
// on first use: the offsets topic, for example, by the first consumer with a group.
func authorizeCreateTopic(_ context.Context, a *authorizer, req partition.CreateTopicRequest) authorizationDecision[partition.CreateTopicResponse] {
	if topics.IsInternal(req.Config.Name) {
		return authorizationDecision[partition.CreateTopicResponse]{allowed: true}
	}
	code, reason := a.checkPermission(opCreate, req.Config.Name, "")
	return allowOrReject(code, partition.CreateTopicResponse{Code: code, Text: reason})
}

func authorizeAlterTopic(ctx context.Context, a *authorizer, req partition.AlterTopicRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opAlter, req.Topic)
}

func authorizeReplaceTopicConfig(ctx context.Context, a *authorizer, req partition.ReplaceTopicConfigRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opAlter, req.Change.Topic)
}

func authorizeAddPartitions(ctx context.Context, a *authorizer, req partition.AddPartitionsRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opAddPartitions, req.Topic)
}

// authorizeDeleteTopic resolves the topic as the controller does: by ID, or by name if the ID is zero.
// As in Kafka, Delete on the cluster covers all topics.
func authorizeDeleteTopic(ctx context.Context, a *authorizer, req partition.DeleteTopicRequest) adminRequestDecision {
	op := opDelete
	if a.acls != nil && a.acls.Allows(a.caller, acl.Delete, clusterResource) {
		op = opDeleteAnyTopic
	}
	if req.Topic == (partition.UUID{}) {
		return allowOrRejectAdminRequest(a.checkPermission(op, req.Name, ""))
	}
	return a.authorizeTopicChange(ctx, op, req.Topic)
}

func authorizeReassign(ctx context.Context, a *authorizer, req partition.ReassignRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opManageCluster, req.ID.Topic)
}

func authorizeLeaderTransfer(ctx context.Context, a *authorizer, req partition.TransferRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opManageCluster, req.ID.Topic)
}

func authorizeUncleanElection(ctx context.Context, a *authorizer, req partition.ElectRequest) adminRequestDecision {
	return a.authorizeTopicChange(ctx, opManageCluster, req.ID.Topic)
}

// authorizeClusterChange is the policy of admin requests that do not concern a particular topic.
func authorizeClusterChange[Req any](_ context.Context, a *authorizer, _ Req) adminRequestDecision {
	return allowOrRejectAdminRequest(a.checkPermission(opManageCluster, "", ""))
}
