package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/broker/sharegroup"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/node"
)

// MetadataSource is the broker metadata that the group coordinators read. CreatedAt and TopicChanges
// are documented at [group.Metadata], RestoreMark and ConfirmLeader at [node.Node], and the others at cluster.View.
type MetadataSource interface {
	Topics() []partition.Topic
	TopicByID(id partition.UUID) (partition.Topic, bool)
	Topic(name string) (partition.Topic, bool)
	Brokers() []partition.Broker
	CreatedAt(id partition.ID) (log.Offset, bool)
	RestoreMark(topic partition.UUID) (mark string, exists bool)
	ConfirmLeader(ctx context.Context, id partition.ID, epoch log.Epoch) (wait func() partition.Code)
	InTouch() bool
	WhileIdle() context.Context
	Changed() (log.Offset, <-chan struct{})
	TopicChanges(after log.Offset) delta.TopicChanges
}

// Coordinators manages the group coordinators of one broker: one [group.Service] for each partition
// of the offsets topic that the broker leads.
type Coordinators struct {
	metadata              MetadataSource
	peers                 *cluster.Router // reaches the other parties of transactions
	config                group.ServiceConfig
	onEmptyGroup          func()
	notCoordinatorService *group.Service // never started, so it rejects every request as sent to the wrong broker
	self                  partition.BrokerID
	meter                 *limits.Meter
	shareGroups           sharegroup.Server

	mu       sync.Mutex // guards the fields below
	closed   bool
	services map[partition.PartitionID]*coordinator
	running  sync.WaitGroup
}

// A coordinator is the service of one partition during one leader epoch.
type coordinator struct {
	epoch   log.Epoch
	cancel  context.CancelFunc
	service *group.Service

	confirmLeader func(context.Context) (wait func() partition.Code)
}

// NewCoordinators returns an empty set of coordinators. assignors are the application's custom
// assignors. [Coordinators.Attach] must be called before the broker leads any partition.
func NewCoordinators(logger *slog.Logger, assignors map[string]group.AssignFunc) *Coordinators {
	c := &Coordinators{services: make(map[partition.PartitionID]*coordinator)}
	c.notCoordinatorService = group.NewService(group.ServiceConfig{}, nil, nil)
	c.config.Logger = logger
	c.config.Assignors = make(map[string]group.Assignor, len(assignors))
	for name, f := range assignors {
		c.config.Assignors[name] = f
	}
	return c
}

// Attach sets the source of metadata, and the router for requests to other coordinators and leaders.
func (c *Coordinators) Attach(m MetadataSource, peers *cluster.Router) {
	c.metadata, c.peers = m, peers
	c.shareGroups = sharegroup.Server{Broker: c.self, Router: peers, Logger: c.config.Logger, Coordinator: c.shareStepper, CreatedAt: m.CreatedAt}
}

// RoleChanged starts a coordinator when the broker becomes the leader of a partition of the offsets
// topic, and stops it when leaderLog is nil. It ignores other topics, and does not block.
func (c *Coordinators) RoleChanged(id partition.ID, topic string, leaderLog *node.LeaderLog) {
	if topic != control.OffsetsTopic {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.services[id.Partition]; old != nil {
		old.cancel()
		delete(c.services, id.Partition)
	}
	if leaderLog == nil || c.closed {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	config := c.config
	config.Logger = config.Logger.With("partition", fmt.Sprintf("%s-%d", topic, id.Partition))
	config.Transactions = transactionPeers{c.peers.Transactions(), c, id.Partition}
	config.Meter = c.meter
	config.OnShareEvents = c.shareGroups.Notify
	k := &coordinator{epoch: leaderLog.Epoch(), cancel: cancel}
	k.confirmLeader = func(ctx context.Context) func() partition.Code { return c.metadata.ConfirmLeader(ctx, id, k.epoch) }
	k.service = group.NewService(config, leaderLog, groupMetadata{c.metadata})
	k.service.OnEmptyGroup(c.onEmptyGroup)
	c.services[id.Partition] = k
	c.running.Go(func() { _ = k.service.Run(ctx) }) // Run only fails because ctx is done
}

// WatchMetadata notifies all coordinators of each metadata change, until ctx is done. It always
// returns nil.
func (c *Coordinators) WatchMetadata(ctx context.Context) error {
	for {
		_, changed := c.metadata.Changed()
		c.updateLimitShare()
		for _, s := range c.activeServices() {
			s.MetadataChanged()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Close stops all coordinators and waits for them to exit.
func (c *Coordinators) Close() {
	c.mu.Lock()
	c.closed = true
	for _, k := range c.services {
		k.cancel()
	}
	clear(c.services)
	c.mu.Unlock()
	c.running.Wait()
	c.shareGroups.Wait()
}

// isCoordinatorFor reports whether this broker is currently the coordinator of a group.
func (c *Coordinators) isCoordinatorFor(name string) bool {
	return c.serviceForGroup(name) != c.notCoordinatorService
}

// serviceForGroup returns the service that coordinates a group or a transactional ID, or
// c.notCoordinatorService.
func (c *Coordinators) serviceForGroup(name string) *group.Service {
	if k := c.coordinatorOf(name); k != nil {
		return k.service
	}
	return c.notCoordinatorService
}

// coordinatorOf returns the coordinator of a group or a transactional ID, or nil if that is another broker.
func (c *Coordinators) coordinatorOf(name string) *coordinator {
	t, ok := c.metadata.Topic(control.OffsetsTopic)
	if !ok {
		return nil
	}
	return c.activeCoordinator(group.PartitionOf(name, len(t.Partitions)))
}

// serviceForPartition returns the service of a partition of the offsets topic, or
// c.notCoordinatorService.
func (c *Coordinators) serviceForPartition(n partition.PartitionID) *group.Service {
	if k := c.activeCoordinator(n); k != nil {
		return k.service
	}
	return c.notCoordinatorService
}

// activeCoordinator returns the coordinator of a partition of the offsets topic, or nil.
func (c *Coordinators) activeCoordinator(n partition.PartitionID) *coordinator {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.services[n]; k != nil && c.metadata.InTouch() {
		return k
	}
	return nil // a broker without a lease has probably been replaced, so its clients must look elsewhere
}

func (c *Coordinators) activeServices() []*group.Service {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*group.Service, 0, len(c.services))
	for _, k := range c.services {
		all = append(all, k.service)
	}
	return all
}

// Heartbeat handles the heartbeat of a group member.
func (c *Coordinators) Heartbeat(ctx context.Context, req group.HeartbeatRequest) group.HeartbeatResponse {
	if req.Epoch < group.Join { // a member that leaves gets no lease
		return c.serviceForGroup(req.Group).Heartbeat(ctx, req)
	}
	refusal := group.HeartbeatResponse{Code: partition.NotCoordinator}
	return serveConfirmed(ctx, c.coordinatorOf(req.Group), refusal, func(s *group.Service) group.HeartbeatResponse {
		return s.Heartbeat(ctx, req)
	})
}

// Classic handles the request of a Kafka client of the classic protocol.
func (c *Coordinators) Classic(ctx context.Context, req classic.Request) classic.Response {
	if req.Op == classic.Leave || req.Op == classic.Commit {
		return c.serviceForGroup(req.Group).Classic(ctx, req)
	}
	refusal := classic.Response{Code: partition.NotCoordinator}
	return serveConfirmed(ctx, c.coordinatorOf(req.Group), refusal, func(s *group.Service) classic.Response {
		return s.Classic(ctx, req)
	})
}

// Commit commits offsets for a group.
func (c *Coordinators) Commit(ctx context.Context, req offsets.CommitRequest) offsets.CommitResponse {
	return c.serviceForGroup(req.Group).Commit(ctx, req)
}

// commitRestored commits the offsets of a restore for a group.
func (c *Coordinators) commitRestored(ctx context.Context, req offsets.RestoreRequest) offsets.CommitResponse {
	return c.serviceForGroup(req.Group).CommitRestored(ctx, req)
}

// Fetch returns the committed offsets of a group.
func (c *Coordinators) Fetch(ctx context.Context, req offsets.FetchRequest) offsets.FetchResponse {
	refusal := offsets.FetchResponse{Code: partition.NotCoordinator}
	return serveConfirmed(ctx, c.coordinatorOf(req.Group), refusal, func(s *group.Service) offsets.FetchResponse {
		return s.Fetch(ctx, req)
	})
}

// Describe returns the state of a group.
func (c *Coordinators) Describe(ctx context.Context, req group.DescribeRequest) group.DescribeResponse {
	refusal := group.DescribeResponse{Code: partition.NotCoordinator}
	return serveConfirmed(ctx, c.coordinatorOf(req.Group), refusal, func(s *group.Service) group.DescribeResponse {
		return s.Describe(ctx, req.Group)
	})
}

// List returns the groups in one partition of the offsets topic.
func (c *Coordinators) List(ctx context.Context, req group.ListRequest) group.ListResponse {
	refusal := group.ListResponse{Code: partition.NotCoordinator}
	return serveConfirmed(ctx, c.activeCoordinator(req.Partition), refusal, func(s *group.Service) group.ListResponse {
		return s.List(ctx)
	})
}

// groupMetadata adapts a [MetadataSource] to [group.Metadata].
type groupMetadata struct{ MetadataSource }

func (m groupMetadata) Topic(name string) (partition.UUID, int, bool) {
	found, ok := m.MetadataSource.Topic(name)
	return found.ID, len(found.Partitions), ok
}

func (m groupMetadata) PreferredLeaders(topic string) (leaders []partition.BrokerID) {
	found, _ := m.MetadataSource.Topic(topic)
	for i := range found.Partitions {
		leaders = append(leaders, found.Partitions[i].Replicas[0])
	}
	return leaders
}

func (m groupMetadata) IsPaused(group string) bool { return topics.IsPaused(m.MetadataSource, group) }
