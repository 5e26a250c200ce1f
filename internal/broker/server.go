package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/broker/backupstatus"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// Config holds the parts of a broker that a [Server] needs. Authorize is optional.
type Config struct {
	ID       partition.BrokerID
	Addr     string // empty without a transport
	Node     *node.Node
	Quorum   *quorum.Quorum
	Groups   *Coordinators
	Network  *Network
	Backups  *backupstatus.Tracker
	Removals *leftover.Gate

	ListedVoters []quorum.Voter // those of the broker's configuration
	QuorumDir    string

	MaxTransactionTimeout time.Duration
	DiskMayHang           bool // false for a file system in memory

	// Authorize is consulted for the requests of clients that arrive over the transport. If it is
	// nil, only the ACLs apply.
	Authorize cluster.AuthorizeFunc

	// RequireACLs makes the broker enforce the ACLs even while the cluster's switch is off.
	RequireACLs bool
}

// A Server serves the requests of one broker. It is safe for concurrent use.
type Server struct {
	cfg          Config
	createdAt    time.Time
	metadataView LocalMetadataView
	routes       map[transport.Kind]requestRoute
	router       *cluster.Router // the router of the broker's own client; set by Start
	started      chan struct{}   // closed by Start

	sharedRequests *multiproduce.Leader

	clientAuthorizer   authorizerFunc // newAuthorizer, bound once to save an allocation per request
	topicCreationHolds atomic.Int32   // see HoldTopicCreation
	abandonedRequests  atomic.Int32   // see serveDetached

	listedVoterProblem atomic.Pointer[string] // nil if there is none; see WatchListedVoter
}

// NewServer returns a server whose Handle method blocks until [Server.Start] is called.
func NewServer(cfg Config) *Server {
	s := &Server{
		cfg:          cfg,
		createdAt:    time.Now(),
		metadataView: newLocalMetadataView(cfg),
		routes:       make(map[transport.Kind]requestRoute),
		started:      make(chan struct{}),
	}
	s.clientAuthorizer = s.newAuthorizer
	s.sharedRequests = multiproduce.NewLeader(cfg.Node, sysmem.Available())
	for _, r := range s.allRoutes() {
		s.routes[r.kind()] = r
	}
	return s
}

// Start lets the server handle requests. router belongs to the broker's own client.
func (s *Server) Start(router *cluster.Router) {
	s.router = router
	close(s.started)
}

// Close cancels the work that has outlived its request.
func (s *Server) Close() { s.sharedRequests.Close() }

// Join attaches the broker to a transport. It must precede Start.
func (s *Server) Join(t transport.Transport, logger *slog.Logger) error {
	n := s.cfg.Network
	n.self = newIncarnation(&s.cfg)
	n.caller.Logger = logger
	return n.Join(t, s.cfg.Addr, s.Handle)
}

// Handle is the broker's [transport.Handler]. It serves only the requests that are meant for this
// broker, and whose senders belong to its cluster; see package identity.
func (s *Server) Handle(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
	<-s.started // Start follows right after the broker has joined the transport.
	s.cfg.Network.forbidParkingUnlessLinked(ctx)
	self, need := s.cfg.Network.self, requirementOf(f.Kind)
	stamp, head := identity.CutStamp(f.Head)
	f.Head = head
	verdict := self.admit(ctx, &stamp, need)
	if !need.Handles(verdict) {
		return self.rejection(verdict), nil
	}
	resp, err := s.dispatch(ctx, from, f)
	if verdict == identity.Admitted || err != nil {
		return resp, err
	}
	notice := self.rejection(verdict) // makes the sender dial again
	notice.Data = [][]byte{resp.Head}
	return notice, nil
}

// dispatch serves an admitted request. A caller without an address is a client, and any other caller
// is a broker. Only clients are subject to authorization.
func (s *Server) dispatch(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
	fromClient := from == ""
	if fromClient && protocol.ForBrokersOnly(f.Kind) {
		return transport.Frame{}, fmt.Errorf("samsa: messages of kind %d are for brokers, and the caller is a client", f.Kind)
	}
	if f.Kind < protocol.FirstClientKind {
		return s.serveBrokerMessage(ctx, f)
	}
	if fromClient {
		return s.serveClientRequest(markClientInit(ctx, f), f, s.clientAuthorizer)
	}
	return s.serveClientRequest(ctx, f, trustCaller)
}

// serveBrokerMessage passes a message from another broker to the quorum or the node.
func (s *Server) serveBrokerMessage(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	if f.Kind == transport.Kind(node.KindQuorum) {
		head, err := s.cfg.Quorum.Handle(ctx, f.Head)
		return transport.Frame{Kind: f.Kind, Head: head}, err
	}
	m, err := s.cfg.Node.Handle(ctx, node.Message{Kind: node.Kind(f.Kind), Head: f.Head, Data: f.Data})
	if errors.Is(err, node.ErrUnknownKind) {
		err = transport.ErrUnknownKind
	}
	return transport.Frame{Kind: f.Kind, Head: m.Head, Data: m.Data}, err
}

// serveClientRequest dispatches a request through the table.
func (s *Server) serveClientRequest(ctx context.Context, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error) {
	r, ok := s.routes[f.Kind]
	if !ok {
		return transport.Frame{}, transport.ErrUnknownKind
	}
	if s.cfg.DiskMayHang && mayBlockOnDisk(f.Kind) {
		return s.serveDetached(ctx, r, f, newAuthorizer)
	}
	return r.serve(ctx, f, newAuthorizer)
}

// MetadataView returns the broker's own metadata.
func (s *Server) MetadataView() LocalMetadataView { return s.metadataView }

// Call is the [cluster.BrokerCallFunc] of the broker's own client. It serves a request to this
// broker by a function call, without authorization, and sends any other over the network.
func (s *Server) Call(ctx context.Context, to partition.Broker, f transport.Frame) (transport.Frame, error) {
	if to.ID == s.cfg.ID {
		return s.serveClientRequest(ctx, f, trustCaller)
	}
	return s.cfg.Network.call(ctx, to.ID, to.Addr, f)
}
