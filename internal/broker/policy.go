package broker

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A policy decides whether a client may make a request. It must not modify req, which goes on to
// the handler.
type policy[Req, Resp any] func(ctx context.Context, a *authorizer, req Req) decision[Resp]

// A decision is the result of a [policy]. The zero value rejects the request.
type decision[Resp any] struct {
	allowed       bool
	rejection     Resp     // the response if the request is not allowed
	rejectionData [][]byte // the Frame.Data of that response
}

type changeDecision = decision[partition.ChangeResponse]

// decide allows a request if code is OK, and otherwise rejects it with the given response.
func decide[Resp any](code partition.Code, rejection Resp) decision[Resp] {
	return decision[Resp]{allowed: code == partition.OK, rejection: rejection}
}

// decideChange is [decide] for a request to the controller.
func decideChange(code partition.Code, reason string) changeDecision {
	return decide(code, partition.ChangeResponse{Code: code, Text: reason})
}

// allowAnyone is the policy of requests that need no permission.
func allowAnyone[Req, Resp any](context.Context, *authorizer, Req) decision[Resp] {
	return decision[Resp]{allowed: true}
}

func authorizeProduce(_ context.Context, a *authorizer, req partition.ProduceRequest) decision[partition.ProduceResponse] {
	code, _ := a.checkTopicID(opWrite, req.ID.Topic)
	return decide(code, partition.ProduceResponse{Code: code})
}

// readCodes caches the result of the read check by topic, so that a fetch checks each topic once.
type readCodes map[partition.UUID]partition.Code

func (c readCodes) check(a *authorizer, topic partition.UUID) partition.Code {
	code, ok := c[topic]
	if !ok {
		code, _ = a.checkTopicID(opRead, topic)
		c[topic] = code
	}
	return code
}

// authorizeRead rejects the whole fetch if any of its topics fails the check. The other partitions
// get the retriable code NotAvailable, so the client fetches them again.
func authorizeRead(_ context.Context, a *authorizer, req partition.ReadRequest) decision[partition.ReadResponse] {
	codes, allowed := make(readCodes), true
	for _, p := range req.Partitions {
		if codes.check(a, p.ID.Topic) != partition.OK {
			allowed = false
		}
	}
	if allowed {
		return decision[partition.ReadResponse]{allowed: true}
	}
	results := make([]partition.ReadAnswer, len(req.Partitions))
	for i, p := range req.Partitions {
		results[i].Code = codes[p.ID.Topic]
		if results[i].Code == partition.OK {
			results[i].Code = partition.NotAvailable
		}
	}
	return decision[partition.ReadResponse]{rejection: partition.ReadResponse{Partitions: results}, rejectionData: make([][]byte, len(results))}
}

// authorizeReadSession applies [authorizeRead] to the partitions that the request names. A
// rejection has no session ID, which ends the client's fetch session.
func authorizeReadSession(ctx context.Context, a *authorizer, req partition.SessionRequest) decision[partition.SessionResponse] {
	read := authorizeRead(ctx, a, partition.ReadRequest{Partitions: req.Partitions})
	d := decision[partition.SessionResponse]{allowed: read.allowed, rejectionData: read.rejectionData}
	for i, result := range read.rejection.Partitions {
		d.rejection.Partitions = append(d.rejection.Partitions, partition.SessionAnswer{ID: req.Partitions[i].ID, ReadAnswer: result})
	}
	return d
}

// filterSessionResponse checks the topics in a fetch session's response, and removes the records
// of those that fail. A permission may have been revoked since the client added the partitions to
// the session, and an incremental fetch does not name them again.
func filterSessionResponse(a *authorizer, resp partition.SessionResponse, data [][]byte) {
	codes := make(readCodes)
	for i := range resp.Partitions {
		result := &resp.Partitions[i]
		if code := codes.check(a, result.ID.Topic); code != partition.OK {
			result.Code, data[i] = code, nil
		}
	}
}

func authorizeInfo(_ context.Context, a *authorizer, req partition.InfoRequest) decision[partition.InfoResponse] {
	code, _ := a.checkTopicID(opDescribe, req.ID.Topic)
	return decide(code, partition.InfoResponse{Code: code})
}

func authorizeFindTime(_ context.Context, a *authorizer, req partition.FindTimeRequest) decision[partition.FindTimeResponse] {
	code, _ := a.checkTopicID(opDescribe, req.ID.Topic)
	return decide(code, partition.FindTimeResponse{Code: code})
}

func authorizeDeleteBefore(_ context.Context, a *authorizer, req partition.DeleteBeforeRequest) decision[partition.DeleteBeforeResponse] {
	code, _ := a.checkTopicID(opDelete, req.ID.Topic)
	return decide(code, partition.DeleteBeforeResponse{Code: code})
}

func authorizeGroupHeartbeat(_ context.Context, a *authorizer, req group.HeartbeatRequest) decision[group.HeartbeatResponse] {
	code, _ := a.check(opJoin, "", req.Group)
	return decide(code, group.HeartbeatResponse{Code: code})
}

func authorizeCommit(_ context.Context, a *authorizer, req offsets.CommitRequest) decision[offsets.CommitResponse] {
	code, _ := a.check(opJoin, "", req.Group)
	return decide(code, offsets.CommitResponse{Code: code})
}

func authorizeFetchOffsets(_ context.Context, a *authorizer, req offsets.FetchRequest) decision[offsets.FetchResponse] {
	code, _ := a.check(opDescribe, "", req.Group)
	return decide(code, offsets.FetchResponse{Code: code})
}

func authorizeDescribeGroup(_ context.Context, a *authorizer, req group.DescribeRequest) decision[group.DescribeResponse] {
	code, _ := a.check(opDescribe, "", req.Group)
	return decide(code, group.DescribeResponse{Code: code})
}

func authorizeListGroups(_ context.Context, a *authorizer, _ group.ListRequest) decision[group.ListResponse] {
	code, _ := a.check(opDescribe, "", "")
	return decide(code, group.ListResponse{Code: code})
}

// authorizeCreateTopic lets any client create an internal topic, because such a topic is created
// on first use: the offsets topic, for example, by the first consumer with a group.
func authorizeCreateTopic(_ context.Context, a *authorizer, req partition.CreateTopicRequest) decision[partition.CreateTopicResponse] {
	if topics.IsInternal(req.Config.Name) {
		return decision[partition.CreateTopicResponse]{allowed: true}
	}
	code, reason := a.check(opCreate, req.Config.Name, "")
	return decide(code, partition.CreateTopicResponse{Code: code, Text: reason})
}

func authorizeAlterTopic(ctx context.Context, a *authorizer, req partition.AlterTopicRequest) changeDecision {
	return a.topicChange(ctx, opAlter, req.Topic)
}

func authorizeAddPartitions(ctx context.Context, a *authorizer, req partition.AddPartitionsRequest) changeDecision {
	return a.topicChange(ctx, opAlter, req.Topic)
}

// authorizeDeleteTopic resolves the topic as the controller does: by ID, or by name if the ID is zero.
func authorizeDeleteTopic(ctx context.Context, a *authorizer, req partition.DeleteTopicRequest) changeDecision {
	if req.Topic == (partition.UUID{}) {
		return decideChange(a.check(opDelete, req.Name, ""))
	}
	return a.topicChange(ctx, opDelete, req.Topic)
}

func authorizeReassign(ctx context.Context, a *authorizer, req partition.ReassignRequest) changeDecision {
	return a.topicChange(ctx, opOperate, req.ID.Topic)
}

func authorizeTransfer(ctx context.Context, a *authorizer, req partition.TransferRequest) changeDecision {
	return a.topicChange(ctx, opOperate, req.ID.Topic)
}

func authorizeElect(ctx context.Context, a *authorizer, req partition.ElectRequest) changeDecision {
	return a.topicChange(ctx, opOperate, req.ID.Topic)
}

// authorizeClusterChange is the policy of admin requests that do not concern a particular topic.
func authorizeClusterChange[Req any](_ context.Context, a *authorizer, _ Req) changeDecision {
	return decideChange(a.check(opOperate, "", ""))
}
