package broker

import (
	"context"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// rows returns the table of client requests. Each row names a method, its authorization policy
// (see policy.go) and its handler.
func (s *Server) rows() []row {
	node, groups := s.cfg.Node, s.cfg.Groups
	return []row{
		// A client cannot find any broker without these three, so they need no permission.
		newRow(protocol.Metadata, allowAnyone, node.HandleMetadata),
		newRow(protocol.Sync, allowAnyone, s.sync),
		newRow(protocol.Ping, allowAnyone, s.ping),

		newDataRow(protocol.Produce, authorizeProduce, s.produce),
		newDataRow(protocol.Read, authorizeRead, s.read),
		newDataRow(protocol.ReadSession, authorizeReadSession, s.readSession).withResponseFilter(filterSessionResponse),
		newRow(protocol.Info, authorizeInfo, node.HandleInfo),
		newRow(protocol.FindTime, authorizeFindTime, node.HandleFindTime),
		newRow(protocol.DeleteBefore, authorizeDeleteBefore, node.HandleDeleteBefore),

		newRow(protocol.GroupHeartbeat, authorizeGroupHeartbeat, groups.Heartbeat),
		newRow(protocol.Commit, authorizeCommit, groups.Commit),
		newRow(protocol.FetchOffsets, authorizeFetchOffsets, groups.Fetch),
		newRow(protocol.DescribeGroup, authorizeDescribeGroup, groups.Describe),
		newRow(protocol.ListGroups, authorizeListGroups, groups.List),

		newRow(protocol.CreateTopic, authorizeCreateTopic, s.createTopic),
		newRow(protocol.CreateHashed, authorizeCreateTopic, s.createTopic),
		newRow(protocol.CreateExtended, authorizeCreateTopic, s.createTopic),
		newControllerRow(s, protocol.AlterTopic, authorizeAlterTopic),
		newControllerRow(s, protocol.AlterExtended, authorizeAlterTopic),
		newControllerRow(s, protocol.AddPartitions, authorizeAddPartitions),
		newControllerRow(s, protocol.DeleteTopic, authorizeDeleteTopic),
		newControllerRow(s, protocol.Reassign, authorizeReassign),
		newControllerRow(s, protocol.Transfer, authorizeTransfer),
		newControllerRow(s, protocol.Elect, authorizeElect),
		newControllerRow(s, protocol.RemoveBroker, authorizeClusterChange),
		newRow(protocol.Voter, authorizeClusterChange, node.HandleVoter),
	}
}

// A row serves the requests of one method. It hides the message types of a [methodRow].
type row interface {
	kind() transport.Kind
	// serve decodes, authorizes and handles a request, in that order. auth is nil if the caller
	// is trusted. A request that cannot be decoded is an error, while a denial is a response.
	serve(ctx context.Context, f transport.Frame, auth *authorizer) (transport.Frame, error)
}

// A dataHandler handles a request whose frame, or whose response's frame, carries record batches.
type dataHandler[Req, Resp any] func(ctx context.Context, req Req, data [][]byte) (Resp, [][]byte)

// A responseFilter removes the parts of a response that the client may not see.
type responseFilter[Resp any] func(auth *authorizer, resp Resp, data [][]byte)

// methodRow is the only implementation of [row].
type methodRow[Req, Resp any] struct {
	method    *protocol.Method[Req, Resp]
	authorize policy[Req, Resp]
	handle    dataHandler[Req, Resp]
	filter    responseFilter[Resp] // optional
}

// newDataRow returns the row of a method that carries record batches. All rows are built here, and
// it panics without a policy: a method that needs no permission must say so with [allowAnyone].
func newDataRow[Req, Resp any](m *protocol.Method[Req, Resp], authorize policy[Req, Resp], handle dataHandler[Req, Resp]) *methodRow[Req, Resp] {
	if authorize == nil {
		panic("samsa: request " + m.Name + " has no authorization policy")
	}
	return &methodRow[Req, Resp]{method: m, authorize: authorize, handle: handle}
}

// newRow returns the row of a method that carries no record batches.
func newRow[Req, Resp any](m *protocol.Method[Req, Resp], authorize policy[Req, Resp], handle func(context.Context, Req) Resp) *methodRow[Req, Resp] {
	return newDataRow(m, authorize, func(ctx context.Context, req Req, _ [][]byte) (Resp, [][]byte) {
		return handle(ctx, req), nil
	})
}

// newControllerRow returns the row of an admin request that the controller's state machine handles.
func newControllerRow[Req any](s *Server, m *protocol.Method[Req, partition.ChangeResponse], authorize policy[Req, partition.ChangeResponse]) row {
	return newRow(m, authorize, func(ctx context.Context, req Req) partition.ChangeResponse {
		return s.cfg.Node.HandleChange(ctx, req)
	})
}

// withResponseFilter makes r apply filter to the responses for untrusted callers, and returns r.
func (r *methodRow[Req, Resp]) withResponseFilter(filter responseFilter[Resp]) *methodRow[Req, Resp] {
	r.filter = filter
	return r
}

func (r *methodRow[Req, Resp]) kind() transport.Kind { return r.method.Kind }

func (r *methodRow[Req, Resp]) serve(ctx context.Context, f transport.Frame, auth *authorizer) (transport.Frame, error) {
	req, err := r.method.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	if auth != nil {
		if d := r.authorize(ctx, auth, req); !d.allowed {
			return r.method.ResponseFrame(d.rejection, d.rejectionData), nil
		}
	}
	resp, data := r.handle(ctx, req, f.Data)
	if auth != nil && r.filter != nil {
		r.filter(auth, resp, data)
	}
	return r.method.ResponseFrame(resp, data), nil
}
