package samsa

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

// handle answers what reaches the broker's transport node. Nodes without an address are clients.
func (b *Broker) handle(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
	<-b.started // Open closes it soon after it has joined the transport.
	switch {
	case from == "" && f.Kind < cluster.KindMetadata:
		return transport.Frame{}, fmt.Errorf("samsa: messages of kind %d are for brokers, and the caller is a client", f.Kind)
	case f.Kind == transport.Kind(node.KindQuorum):
		head, err := b.quorum.Handle(ctx, f.Head)
		return transport.Frame{Kind: f.Kind, Head: head}, err
	case f.Kind < cluster.KindMetadata:
		m, err := b.node.Handle(ctx, node.Message{Kind: node.Kind(f.Kind), Head: f.Head, Data: f.Data})
		if errors.Is(err, node.ErrUnknownKind) {
			err = transport.ErrUnknownKind
		}
		return transport.Frame{Kind: f.Kind, Head: m.Head, Data: m.Data}, err
	case from == "" && b.cfg.Authorize != nil:
		if refusal, ok, err := b.authorize(ctx, f); !ok {
			return refusal, err
		}
		if f.Kind == cluster.KindReadSession {
			return b.readSession(ctx, f)
		}
	}
	return b.serve(ctx, f)
}

// serve answers a client, which may be the broker's own. It is the table from the
// kind of a message to what handles it.
func (b *Broker) serve(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case cluster.KindMetadata:
		return reply(ctx, f, partition.DecodeMetadataRequest, b.node.HandleMetadata, (*partition.Image).Encode)
	case cluster.KindCreateTopic, cluster.KindCreateHashed, cluster.KindCreateExtended:
		return reply(ctx, f, partition.DecodeCreateTopicRequest, b.createTopic, (*partition.CreateTopicResponse).Encode)
	case cluster.KindProduce:
		return reply(ctx, f, partition.DecodeProduceRequest, func(ctx context.Context, req partition.ProduceRequest) partition.ProduceResponse {
			if len(f.Data) != 1 {
				return partition.ProduceResponse{Code: partition.Malformed}
			}
			return b.node.Produce(ctx, req, f.Data[0])
		}, (*partition.ProduceResponse).Encode)
	case cluster.KindRead:
		return answer(ctx, f, decodeRead, b.node.HandleRead, (*partition.ReadResponse).Encode)
	case cluster.KindReadSession:
		return answer(ctx, f, decodeSessionRead, b.node.HandleReadSession, (*partition.SessionResponse).Encode)
	case cluster.KindInfo:
		return reply(ctx, f, partition.DecodeInfoRequest, b.node.HandleInfo, (*partition.InfoResponse).Encode)
	case cluster.KindFindTime:
		return reply(ctx, f, partition.DecodeFindTimeRequest, b.node.HandleFindTime, (*partition.FindTimeResponse).Encode)
	case cluster.KindDeleteBefore:
		return reply(ctx, f, partition.DecodeDeleteBeforeRequest, b.node.HandleDeleteBefore, (*partition.DeleteBeforeResponse).Encode)
	case cluster.KindGroupHeartbeat:
		return reply(ctx, f, group.DecodeHeartbeatRequest, b.groups.Heartbeat, (*group.HeartbeatResponse).Encode)
	case cluster.KindCommit:
		return reply(ctx, f, offsets.DecodeCommitRequest, b.groups.Commit, (*offsets.CommitResponse).Encode)
	case cluster.KindFetchOffsets:
		return reply(ctx, f, offsets.DecodeFetchRequest, b.groups.Fetch, (*offsets.FetchResponse).Encode)
	case cluster.KindDescribeGroup:
		return reply(ctx, f, group.DecodeDescribeRequest, b.groups.Describe, (*group.DescribeResponse).Encode)
	case cluster.KindPing:
		return transport.Frame{Kind: f.Kind, Head: b.client.cluster.Pong()}, nil
	case cluster.KindSync:
		return reply(ctx, f, decodeNothing, b.sync, (*partition.ChangeResponse).Encode)
	case cluster.KindListGroups:
		return reply(ctx, f, group.DecodeListRequest, b.groups.List, (*group.ListResponse).Encode)
	}
	return b.administer(ctx, f)
}

// sync answers with the offset of the newest metadata, if this broker is the controller.
func (b *Broker) sync(ctx context.Context, _ struct{}) partition.ChangeResponse {
	if err := b.quorum.ReadBarrier(ctx); err != nil {
		return partition.ChangeResponse{Code: partition.NotController}
	}
	offset, _ := b.node.Changed()
	return partition.ChangeResponse{Offset: offset}
}

// decodeNothing decodes a request without fields.
func decodeNothing(head []byte) (struct{}, error) {
	return struct{}{}, wire.NewReader(head).Rest(nil)
}

// administer answers an operator.
func (b *Broker) administer(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case cluster.KindDeleteTopic:
		return byController(ctx, b, f, partition.DecodeDeleteTopicRequest)
	case cluster.KindAddPartitions:
		return byController(ctx, b, f, partition.DecodeAddPartitionsRequest)
	case cluster.KindAlterTopic, cluster.KindAlterExtended:
		return byController(ctx, b, f, partition.DecodeAlterTopicRequest)
	case cluster.KindReassign:
		return byController(ctx, b, f, partition.DecodeReassignRequest)
	case cluster.KindTransfer:
		return byController(ctx, b, f, partition.DecodeTransferRequest)
	case cluster.KindElect:
		return byController(ctx, b, f, partition.DecodeElectRequest)
	case cluster.KindRemoveBroker:
		return byController(ctx, b, f, partition.DecodeRemoveBrokerRequest)
	case cluster.KindVoter:
		return change(ctx, f, partition.DecodeVoterRequest, b.node.HandleVoter)
	}
	return transport.Frame{}, transport.ErrUnknownKind
}

// byController has the controller answer one request of an operator.
func byController[Q any](ctx context.Context, b *Broker, f transport.Frame, decode func([]byte) (Q, error)) (transport.Frame, error) {
	return change(ctx, f, decode, func(ctx context.Context, req Q) partition.ChangeResponse { return b.node.HandleChange(ctx, req) })
}

// change has one request of an operator handled.
func change[Q any](ctx context.Context, f transport.Frame, decode func([]byte) (Q, error), handle func(context.Context, Q) partition.ChangeResponse) (transport.Frame, error) {
	return reply(ctx, f, decode, handle, (*partition.ChangeResponse).Encode)
}

// reply is answer where no records go with the response.
func reply[Q, R any](ctx context.Context, f transport.Frame, decode func([]byte) (Q, error), handle func(context.Context, Q) R, encode func(*R, *wire.Writer)) (transport.Frame, error) {
	return answer(ctx, f, decode, func(ctx context.Context, req Q) (R, [][]byte) { return handle(ctx, req), nil }, encode)
}

// answer decodes a request, has it handled, and encodes the response.
func answer[Q, R any](ctx context.Context, f transport.Frame, decode func([]byte) (Q, error), handle func(context.Context, Q) (R, [][]byte), encode func(*R, *wire.Writer)) (transport.Frame, error) {
	req, err := decode(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	var m struct { // in one piece, since encode is not known here
		resp R
		w    wire.Writer
	}
	var data [][]byte
	m.resp, data = handle(ctx, req)
	encode(&m.resp, &m.w)
	return transport.Frame{Kind: f.Kind, Head: m.w.Bytes(), Data: data}, nil
}

// nodePeers is how package node reaches other brokers.
type nodePeers struct{ b *Broker }

func (p nodePeers) Call(ctx context.Context, addr string, m node.Message) (node.Message, error) {
	f, err := p.b.call(ctx, addr, transport.Frame{Kind: transport.Kind(m.Kind), Head: m.Head, Data: m.Data, Bulk: m.Kind == node.KindFetch})
	gone := transport.ErrRefused // what says that the broker called is gone, and not only busy
	if p.b.link != nil && transport.ReportsGone(p.b.link) {
		gone = transport.ErrGone
	}
	if errors.Is(err, gone) {
		err = fmt.Errorf("%w: %w", node.ErrUnreachable, err)
	}
	return node.Message{Kind: m.Kind, Head: f.Head, Data: f.Data}, err
}

// Direct implements [node.DirectPeers].
func (p nodePeers) Direct(addr string) bool {
	return p.b.link != nil && transport.Direct(p.b.link, transport.Addr(addr))
}

// quorumPeers is how the voters reach one another.
type quorumPeers struct{ b *Broker }

func (p quorumPeers) Call(ctx context.Context, addr string, msg []byte) ([]byte, error) {
	f, err := p.b.call(ctx, addr, transport.Frame{Kind: transport.Kind(node.KindQuorum), Head: msg})
	return f.Head, err
}

func (b *Broker) call(ctx context.Context, addr string, f transport.Frame) (transport.Frame, error) {
	if b.link == nil {
		return transport.Frame{}, fmt.Errorf("%w: this broker has no transport", transport.ErrRefused)
	}
	got, err := b.link.Call(ctx, transport.Addr(addr), f)
	if errors.Is(err, transport.ErrClosed) && b.ctx.Err() == nil {
		b.node.Fail(err) // the transport has taken this broker off the network for good
		b.cancel()
	}
	return got, err
}
