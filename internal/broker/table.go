package broker

import (
	"context"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// allRoutes returns the table of client requests. Each route names a method, its authorization
// policy (see policy.go) and its handler.
func (s *Server) allRoutes() []requestRoute {
	node, groups := s.cfg.Node, s.cfg.Groups
	produce := newRouteWithData(protocol.Produce, authorizeProduce, s.handleProduce)
	return []requestRoute{
		// A client cannot find any broker without these three, so they need no permission.
		metadataRoute{node, newRoute(protocol.Metadata, s.authorizeMetadata, nil)},
		newRoute(protocol.SyncMetadata, allowAnyone, s.handleMetadataSync).withResponseFilter(s.filterMetadataSync),
		newRoute(protocol.Ping, allowAnyone, s.handlePing),

		newRoute(protocol.BrokerStatus, authorizeBrokerStatus, s.handleBrokerStatus).withResponseFilter(filterBrokerStatus),
		newRoute(protocol.ReportBackup, authorizeReportBackup, s.handleReportBackup),

		produce,
		produceManyRoute{s, produce},
		newRoute(protocol.AwaitProduce, allowAnyone, s.sharedRequests.Await), // the ticket proves the permission
		newRouteWithData(protocol.ProduceIf, authorizeProduceIf, s.handleProduceIf),
		newRouteWithData(protocol.Read, authorizeRead, s.handleFetch).withResponseFilter(filterReadResponse),
		newRouteWithData(protocol.ReadSession, authorizeReadSession, s.handleSessionFetch).withResponseFilter(filterSessionResponse),
		newRoute(protocol.PartitionInfo, authorizePartitionInfo, s.handleInfo).withSecondCheck(),
		newRoute(protocol.FindTime, authorizeFindTime, node.HandleFindTime).withSecondCheck(),
		newRoute(protocol.FindMaxTime, authorizeFindMaxTime, node.HandleFindMaxTime).withSecondCheck(),
		newRoute(protocol.LookUpKeys, authorizeKeyLookup, node.HandleKeyLookup).withSecondCheck(),
		newRoute(protocol.ReadKeyHistory, authorizeKeyHistory, node.HandleKeyHistory).withSecondCheck(),
		newRoute(protocol.FindCommittedEnd, authorizeCommittedEnd, s.handleCommittedEnd).withSecondCheck(),
		newRoute(protocol.CountHeld, authorizeCountHeld, node.HandleCountHeld).withResponseFilter(filterCountHeld).withSecondCheck(),
		newRoute(protocol.DeleteBefore, authorizeDeleteBefore, node.HandleDeleteBefore),
		newRouteWithData(protocol.Repair, authorizeRepair, s.handleRepair),

		newRoute(protocol.GroupHeartbeat, authorizeGroupHeartbeat, groups.Heartbeat).withSecondCheck(),
		newRoute(protocol.ClassicGroup, s.authorizeClassicGroup, groups.Classic).withSecondCheckIf(commitsNothing),
		newRoute(protocol.ShareGroup, authorizeShareGroup, groups.ShareGroup),
		newRouteWithData(protocol.ShareFetch, authorizeShareFetch, groups.ShareFetch).withResponseFilter(filterShareFetch),
		newRoute(protocol.Commit, s.authorizeCommit, groups.Commit).withACLHandler(s.handleCommitUnderACLs),
		newRoute(protocol.FetchOffsets, authorizeFetchOffsets, groups.Fetch).withResponseFilter(filterOffsets).withSecondCheck(),
		newRoute(protocol.DescribeGroup, authorizeDescribeGroup, groups.Describe).withResponseFilter(filterGroup).withSecondCheck(),
		newRoute(protocol.ListGroups, authorizeListGroups, groups.List).withResponseFilter(filterGroupList),
		newRoute(protocol.FindOtherReaders, authorizeOtherReaders, newReaderSearch(groups).handle).withResponseFilter(filterOtherReaders).withSecondCheck(),

		newRoute(protocol.CreateTopic, authorizeCreateTopic, s.handleCreateTopic),
		newControllerRoute(s, protocol.AlterTopic, authorizeAlterTopic),
		newControllerRoute(s, protocol.ReplaceTopicConfig, authorizeReplaceTopicConfig),
		newControllerRoute(s, protocol.AddPartitions, authorizeAddPartitions),
		newControllerRoute(s, protocol.DeleteTopic, authorizeDeleteTopic),
		newControllerRoute(s, protocol.Reassign, authorizeReassign),
		newControllerRoute(s, protocol.TransferLeader, authorizeLeaderTransfer),
		newControllerRoute(s, protocol.ElectUnclean, authorizeUncleanElection),
		newControllerRoute(s, protocol.RemoveBroker, authorizeClusterChange),
		newControllerRoute(s, protocol.FinalizeUpgrade, authorizeClusterChange),
		newRoute(protocol.Resize, authorizeResize, s.handleResize),
		newRoute(protocol.ChangeVoters, authorizeClusterChange, node.HandleVoter),

		newRoute(protocol.DescribeACLs, authorizeDescribeACLs, s.handleDescribeACLs),
		newRoute(protocol.ChangeACLs, authorizeClusterChange, s.handleChangeACLs),

		newRoute(protocol.RestoreTopic, authorizeClusterChange, s.handleRestoreTopic),
		newRouteWithData(protocol.Load, authorizeLoad, s.handleLoad),
		newRoute(protocol.CommitRestored, authorizeCommitRestored, groups.commitRestored),
		newControllerRoute(s, protocol.FinishRestore, authorizeClusterChange),

		newRoute(protocol.InitTransactions, authorizeInitTransactions, s.handleInitTransactions),
		newRoute(protocol.JoinTransaction, authorizeJoinTransaction, s.handleJoinTransaction),
		newRoute(protocol.CommitInTransaction, s.authorizeCommitInTransaction, groups.CommitInTransaction),
		newRoute(protocol.EndTransaction, authorizeEndTransaction, groups.EndTransaction),
		newRoute(protocol.ListTransactions, authorizeListTransactions, groups.ListTransactions).withResponseFilter(filterTransactions),
		newRoute(protocol.AbortTransaction, authorizeAbortTransaction, groups.AbortTransaction),
		newRoute(protocol.HoldCommits, authorizeHoldCommits, groups.holdCommits),

		// Server.Handle refuses these from clients.
		newRoute(protocol.MarkTransaction, allowAnyone, s.handleMarkTransaction),
		newRoute(protocol.ResolveTransaction, allowAnyone, groups.ResolveTransaction),
		newRoute(protocol.CheckVerdict, allowAnyone, groups.CheckVerdict),
		newRouteWithData(protocol.Envelope, allowAnyone, s.handleEnvelope),
	}
}

// A requestRoute serves the requests of one method. It hides the message types of a [methodRoute].
type requestRoute interface {
	kind() transport.Kind
	// serve decodes, authorizes and handles a request, in that order. A request that cannot be decoded
	// is an error, while a denial is a response.
	serve(ctx context.Context, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error)
}

// A dataHandler handles a request whose frame, or whose response's frame, carries record batches.
type dataHandler[Req, Resp any] func(ctx context.Context, req Req, data [][]byte) (Resp, [][]byte)

// A responseFilter returns resp without the parts that the client may not see. It may modify resp
// and data in place.
type responseFilter[Req, Resp any] func(auth *authorizer, req Req, resp Resp, data [][]byte) (Resp, [][]byte)

// methodRoute implements [requestRoute] for any method.
type methodRoute[Req, Resp any] struct {
	method    *protocol.Method[Req, Resp]
	authorize authorizationPolicy[Req, Resp]
	handle    dataHandler[Req, Resp]
	filter    responseFilter[Req, Resp] // optional

	needsSecondCheck func(Req) bool // optional; see withSecondCheck

	handleUnderACLs func(context.Context, *authorizer, Req) Resp // optional
}

// newRouteWithData returns the route of a method that carries record batches. All routes are built
// here, and it panics without a policy: a method that needs no permission must say so with
// [allowAnyone].
func newRouteWithData[Req, Resp any](m *protocol.Method[Req, Resp], authorize authorizationPolicy[Req, Resp], handle dataHandler[Req, Resp]) *methodRoute[Req, Resp] {
	if authorize == nil {
		panic("samsa: request " + m.Name + " has no authorization policy")
	}
	return &methodRoute[Req, Resp]{method: m, authorize: authorize, handle: handle}
}

// newRoute returns the route of a method that carries no record batches.
func newRoute[Req, Resp any](m *protocol.Method[Req, Resp], authorize authorizationPolicy[Req, Resp], handle func(context.Context, Req) Resp) *methodRoute[Req, Resp] {
	return newRouteWithData(m, authorize, func(ctx context.Context, req Req, _ [][]byte) (Resp, [][]byte) {
		return handle(ctx, req), nil
	})
}

// newControllerRoute returns the route of an admin request that the controller's state machine
// handles.
func newControllerRoute[Req any](s *Server, m *protocol.Method[Req, partition.ChangeResponse], authorize authorizationPolicy[Req, partition.ChangeResponse]) requestRoute {
	return newRoute(m, authorize, func(ctx context.Context, req Req) partition.ChangeResponse {
		return s.cfg.Node.HandleChange(ctx, req)
	})
}

// withResponseFilter makes r apply filter to the responses for untrusted callers, and returns r.
func (r *methodRoute[Req, Resp]) withResponseFilter(filter responseFilter[Req, Resp]) *methodRoute[Req, Resp] {
	r.filter = filter
	return r
}

// withSecondCheck makes r apply its policy again if the ACLs change while its handler waits, and returns r. It is
// for requests that return data. A write must not be reported as denied once it has happened.
func (r *methodRoute[Req, Resp]) withSecondCheck() *methodRoute[Req, Resp] {
	return r.withSecondCheckIf(func(Req) bool { return true })
}

// withSecondCheckIf is withSecondCheck for some of the method's requests.
func (r *methodRoute[Req, Resp]) withSecondCheckIf(needed func(Req) bool) *methodRoute[Req, Resp] {
	r.needsSecondCheck = needed
	return r
}

func commitsNothing(req classic.Request) bool { return len(req.Commits) == 0 }

// withACLHandler replaces r's handler for callers that are subject to ACLs, and returns r. It is for a
// request that they may allow in part.
func (r *methodRoute[Req, Resp]) withACLHandler(handle func(context.Context, *authorizer, Req) Resp) *methodRoute[Req, Resp] {
	r.handleUnderACLs = handle
	return r
}

func (r *methodRoute[Req, Resp]) kind() transport.Kind { return r.method.Kind }

func (r *methodRoute[Req, Resp]) serve(ctx context.Context, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error) {
	req, err := r.method.DecodeRequest(f.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	auth, d := r.decide(ctx, req, newAuthorizer)
	var checked *acl.Policy
	if auth != nil {
		if !d.allowed {
			return r.rejectionFrame(auth, d), nil
		}
		checked = auth.acls
	}
	if checked != nil && r.handleUnderACLs != nil {
		resp := r.handleUnderACLs(ctx, auth, req)
		return r.method.ResponseFrame(resp, auth.denialData()), nil
	}
	resp, data := r.handle(ctx, req, f.Data)
	if r.filter == nil && r.needsSecondCheck == nil {
		return r.method.ResponseFrame(resp, data), nil
	}
	// The handler may have waited, and the ACLs must not be older than its response.
	if auth = newAuthorizer(ctx); auth != nil {
		auth.kind, auth.aclsChanged = r.kind(), auth.acls != checked
		if auth.aclsChanged && r.needsSecondCheck != nil && r.needsSecondCheck(req) {
			aclsOnly := *auth
			aclsOnly.authorize = nil // it has allowed the request
			if d := r.authorize(ctx, &aclsOnly, req); !d.allowed {
				return r.rejectionFrame(&aclsOnly, d), nil
			}
		}
		if r.filter != nil {
			resp, data = r.filter(auth, req, resp, data)
		}
	}
	return r.method.ResponseFrame(resp, data), nil
}

func (r *methodRoute[Req, Resp]) rejectionFrame(auth *authorizer, d authorizationDecision[Resp]) transport.Frame {
	if d.rejectionData == nil {
		d.rejectionData = auth.denialData()
	}
	return r.method.ResponseFrame(d.rejection, d.rejectionData)
}
