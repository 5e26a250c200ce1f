package samsa

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport"
)

// A Request is what a client wants to do. See [Config.Authorize].
type Request struct {
	// Peer is the client, as the transport has verified it. Peer.Name is the first name of its
	// certificate. The zero value means that the transport verifies no clients.
	Peer transport.Peer

	Operation Operation
	Topic     string // empty: the operation is not about one topic
	Group     string // empty: the operation is not about one group
}

// An Operation is a kind of [Request].
type Operation string

// The operations. A producer needs OpWrite. A consumer needs OpRead, and OpJoin if it has a group.
const (
	OpRead     Operation = "read"     // read the records of a topic
	OpWrite    Operation = "write"    // write records to a topic
	OpCreate   Operation = "create"   // create a topic
	OpAlter    Operation = "alter"    // change the configuration of a topic, or add partitions
	OpDelete   Operation = "delete"   // delete a topic, or its oldest records
	OpJoin     Operation = "join"     // be a member of a group, and commit for it
	OpDescribe Operation = "describe" // see the offsets of a topic, the members of a group, or the names of all groups
	OpOperate  Operation = "operate"  // move replicas, leadership and votes
)

// Package transport/kafka serves Kafka's clients through a client of the cluster.
var _ = cluster.Show(func(client any) (b cluster.Behind) {
	if c, ok := client.(*Client); ok && c != nil {
		b.Router, b.Home = c.cluster, c.home
		if c.authorize != nil {
			b.Authorize = func(p transport.Peer, op, topic, group string) error {
				return c.authorize(Request{p, Operation(op), topic, group})
			}
		}
	}
	return b
})

// A permit collects what Config.Authorize says about one message of a client.
type permit struct {
	b    *Broker
	peer transport.Peer
	code partition.Code // the newest refusal; OK: there is none
	text string         // of that refusal
}

// ask returns OK if Config.Authorize allows an operation.
func (p *permit) ask(op Operation, topic, group string) partition.Code {
	allowed := func(op Operation) bool {
		err := p.b.cfg.Authorize(Request{Peer: p.peer, Operation: op, Topic: topic, Group: group})
		if err != nil {
			p.text = err.Error()
		}
		return err == nil
	}
	// A client that may read a topic, or join a group, may describe it too.
	if allowed(op) || op == OpDescribe && (topic != "" && allowed(OpRead) || group != "" && allowed(OpJoin)) {
		return partition.OK
	}
	p.code = partition.Denied
	return p.code
}

// topic is ask for the topic with an ID. This broker may not know a new topic yet.
func (p *permit) topic(op Operation, id partition.UUID) partition.Code {
	t, ok := p.b.node.TopicByID(id)
	if !ok {
		p.code = partition.UnknownTopic
		return p.code
	}
	return p.ask(op, t.Config.Name, "")
}

// change is topic for a message to the controller. If the newest metadata do not have the topic, there
// is nothing to protect, and the controller says so itself. Stale metadata prove nothing: this broker
// may catch up before it handles the message.
func (p *permit) change(ctx context.Context, op Operation, id partition.UUID) partition.ChangeResponse {
	if _, ok := p.b.node.TopicByID(id); !ok {
		if p.code = p.b.sync(ctx, struct{}{}).Code; p.code != partition.OK {
			return partition.ChangeResponse{Code: p.code, Controller: p.b.quorum.Status().Leader}
		}
		if _, ok := p.b.node.TopicByID(id); !ok {
			return partition.ChangeResponse{}
		}
	}
	return partition.ChangeResponse{Code: p.topic(op, id), Text: p.text}
}

// authorize asks Config.Authorize about a message of a client. If ok is false, the broker must not
// handle the message, and returns the other results.
func (b *Broker) authorize(ctx context.Context, f transport.Frame) (refusal transport.Frame, ok bool, err error) {
	p := &permit{b: b}
	p.peer, _ = transport.PeerOf(ctx)
	refusal, err = p.check(ctx, f)
	return refusal, err == nil && p.code == partition.OK, err
}

// check returns the answer to a message that is refused. Its table has the kinds of [Broker.serve].
func (p *permit) check(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case cluster.KindMetadata, cluster.KindSync, cluster.KindPing:
		return transport.Frame{}, nil // Without these a client finds no broker.
	case cluster.KindProduce:
		return reply(ctx, f, partition.DecodeProduceRequest, func(_ context.Context, q partition.ProduceRequest) partition.ProduceResponse {
			return partition.ProduceResponse{Code: p.topic(OpWrite, q.ID.Topic)}
		}, (*partition.ProduceResponse).Encode)
	case cluster.KindRead:
		return answer(ctx, f, partition.DecodeReadRequest, p.read, (*partition.ReadResponse).Encode)
	case cluster.KindReadSession:
		return answer(ctx, f, partition.DecodeSessionRequest, p.session, (*partition.SessionResponse).Encode)
	case cluster.KindInfo:
		return reply(ctx, f, partition.DecodeInfoRequest, func(_ context.Context, q partition.InfoRequest) partition.InfoResponse {
			return partition.InfoResponse{Code: p.topic(OpDescribe, q.ID.Topic)}
		}, (*partition.InfoResponse).Encode)
	case cluster.KindFindTime:
		return reply(ctx, f, partition.DecodeFindTimeRequest, func(_ context.Context, q partition.FindTimeRequest) partition.FindTimeResponse {
			return partition.FindTimeResponse{Code: p.topic(OpDescribe, q.ID.Topic)}
		}, (*partition.FindTimeResponse).Encode)
	case cluster.KindDeleteBefore:
		return reply(ctx, f, partition.DecodeDeleteBeforeRequest, func(_ context.Context, q partition.DeleteBeforeRequest) partition.DeleteBeforeResponse {
			return partition.DeleteBeforeResponse{Code: p.topic(OpDelete, q.ID.Topic)}
		}, (*partition.DeleteBeforeResponse).Encode)
	case cluster.KindGroupHeartbeat:
		return reply(ctx, f, group.DecodeHeartbeatRequest, func(_ context.Context, q group.HeartbeatRequest) group.HeartbeatResponse {
			return group.HeartbeatResponse{Code: p.ask(OpJoin, "", q.Group)}
		}, (*group.HeartbeatResponse).Encode)
	case cluster.KindCommit:
		return reply(ctx, f, offsets.DecodeCommitRequest, func(_ context.Context, q offsets.CommitRequest) offsets.CommitResponse {
			return offsets.CommitResponse{Code: p.ask(OpJoin, "", q.Group)}
		}, (*offsets.CommitResponse).Encode)
	case cluster.KindFetchOffsets:
		return reply(ctx, f, offsets.DecodeFetchRequest, func(_ context.Context, q offsets.FetchRequest) offsets.FetchResponse {
			return offsets.FetchResponse{Code: p.ask(OpDescribe, "", q.Group)}
		}, (*offsets.FetchResponse).Encode)
	case cluster.KindDescribeGroup:
		return reply(ctx, f, group.DecodeDescribeRequest, func(_ context.Context, q group.DescribeRequest) group.DescribeResponse {
			return group.DescribeResponse{Code: p.ask(OpDescribe, "", q.Group)}
		}, (*group.DescribeResponse).Encode)
	case cluster.KindListGroups:
		return reply(ctx, f, group.DecodeListRequest, func(context.Context, group.ListRequest) group.ListResponse {
			return group.ListResponse{Code: p.ask(OpDescribe, "", "")}
		}, (*group.ListResponse).Encode)
	}
	return p.checkChange(ctx, f)
}

// read checks each topic once. If one is refused, the client asks for the others again.
func (p *permit) read(_ context.Context, q partition.ReadRequest) (partition.ReadResponse, [][]byte) {
	codes := make(map[partition.UUID]partition.Code)
	answers := make([]partition.ReadAnswer, len(q.Partitions))
	for i, r := range q.Partitions {
		code, asked := codes[r.ID.Topic]
		if !asked {
			code = p.topic(OpRead, r.ID.Topic)
			codes[r.ID.Topic] = code
		}
		if code == partition.OK {
			code = partition.NotAvailable
		}
		answers[i].Code = code
	}
	return partition.ReadResponse{Partitions: answers}, make([][]byte, len(answers))
}

// session is read for a request of a fetch session, which ends if a topic is refused.
func (p *permit) session(ctx context.Context, q partition.SessionRequest) (partition.SessionResponse, [][]byte) {
	answers, data := p.read(ctx, partition.ReadRequest{Partitions: q.Partitions})
	var resp partition.SessionResponse
	for i, a := range answers.Partitions {
		resp.Partitions = append(resp.Partitions, partition.SessionAnswer{ID: q.Partitions[i].ID, ReadAnswer: a})
	}
	return resp, data
}

// readSession answers a request of a fetch session. It asks Config.Authorize about the topics of the
// answer, because a permission may have ended since the client named the partitions.
func (b *Broker) readSession(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	return answer(ctx, f, decodeSessionRead, func(ctx context.Context, q partition.SessionRequest) (partition.SessionResponse, [][]byte) {
		resp, data := b.node.HandleReadSession(ctx, q)
		p := &permit{b: b}
		p.peer, _ = transport.PeerOf(ctx)
		codes := make(map[partition.UUID]partition.Code)
		for i := range resp.Partitions {
			a := &resp.Partitions[i]
			if _, asked := codes[a.ID.Topic]; !asked {
				codes[a.ID.Topic] = p.topic(OpRead, a.ID.Topic)
			}
			if code := codes[a.ID.Topic]; code != partition.OK {
				a.Code, data[i] = code, nil
			}
		}
		return resp, data
	}, (*partition.SessionResponse).Encode)
}

// checkChange is check for the messages that the controller answers.
func (p *permit) checkChange(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case cluster.KindCreateTopic, cluster.KindCreateHashed, cluster.KindCreateExtended:
		return reply(ctx, f, partition.DecodeCreateTopicRequest, func(_ context.Context, q partition.CreateTopicRequest) partition.CreateTopicResponse {
			if q.Config.Name == control.OffsetsTopic { // The first consumer with a group creates it.
				return partition.CreateTopicResponse{}
			}
			return partition.CreateTopicResponse{Code: p.ask(OpCreate, q.Config.Name, ""), Text: p.text}
		}, (*partition.CreateTopicResponse).Encode)
	case cluster.KindDeleteTopic:
		return change(ctx, f, partition.DecodeDeleteTopicRequest, func(_ context.Context, q partition.DeleteTopicRequest) partition.ChangeResponse {
			if q.Topic == (partition.UUID{}) {
				return partition.ChangeResponse{Code: p.ask(OpDelete, q.Name, ""), Text: p.text}
			}
			return p.change(ctx, OpDelete, q.Topic)
		})
	case cluster.KindAddPartitions:
		return change(ctx, f, partition.DecodeAddPartitionsRequest, func(_ context.Context, q partition.AddPartitionsRequest) partition.ChangeResponse {
			return p.change(ctx, OpAlter, q.Topic)
		})
	case cluster.KindAlterTopic, cluster.KindAlterExtended:
		return change(ctx, f, partition.DecodeAlterTopicRequest, func(_ context.Context, q partition.AlterTopicRequest) partition.ChangeResponse {
			return p.change(ctx, OpAlter, q.Topic)
		})
	case cluster.KindReassign:
		return change(ctx, f, partition.DecodeReassignRequest, func(_ context.Context, q partition.ReassignRequest) partition.ChangeResponse {
			return p.change(ctx, OpOperate, q.ID.Topic)
		})
	case cluster.KindTransfer:
		return change(ctx, f, partition.DecodeTransferRequest, func(_ context.Context, q partition.TransferRequest) partition.ChangeResponse {
			return p.change(ctx, OpOperate, q.ID.Topic)
		})
	case cluster.KindElect:
		return change(ctx, f, partition.DecodeElectRequest, func(_ context.Context, q partition.ElectRequest) partition.ChangeResponse {
			return p.change(ctx, OpOperate, q.ID.Topic)
		})
	case cluster.KindRemoveBroker:
		return change(ctx, f, partition.DecodeRemoveBrokerRequest, func(context.Context, partition.RemoveBrokerRequest) partition.ChangeResponse {
			return partition.ChangeResponse{Code: p.ask(OpOperate, "", ""), Text: p.text}
		})
	case cluster.KindVoter:
		return change(ctx, f, partition.DecodeVoterRequest, func(context.Context, partition.VoterRequest) partition.ChangeResponse {
			return partition.ChangeResponse{Code: p.ask(OpOperate, "", ""), Text: p.text}
		})
	}
	return transport.Frame{}, transport.ErrUnknownKind
}
