package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/node"
)

// A Host is the metadata of a broker with group coordinators. Its methods are those of [View],
// and CreatedAt is that of [group.Metadata].
type Host interface {
	Topic(name string) (partition.Topic, bool)
	Brokers() []partition.Broker
	CreatedAt(id partition.ID) (log.Offset, bool)
	InTouch() bool
	Changed() (log.Offset, <-chan struct{})
}

// Coordinators are the group coordinators that live at one broker: one service for each
// partition of __consumer_offsets that the broker leads.
type Coordinators struct {
	host   Host
	config group.ServiceConfig
	absent *group.Service // never run, it says that the coordinator is not here

	mu       sync.Mutex // guards all below
	closed   bool
	services map[partition.PartitionID]*coordinator
	running  sync.WaitGroup
}

// A coordinator is one service, in one leader epoch of its partition.
type coordinator struct {
	cancel  context.CancelFunc
	service *group.Service
}

// NewCoordinators returns the coordinators of a broker that leads nothing yet. Call
// [Coordinators.Attach] before the broker leads anything. assignors are the program's own.
func NewCoordinators(logger *slog.Logger, assignors map[string]group.AssignFunc) *Coordinators {
	c := &Coordinators{services: make(map[partition.PartitionID]*coordinator)}
	c.absent = group.NewService(group.ServiceConfig{}, nil, nil)
	c.config.Logger = logger
	c.config.Assignors = make(map[string]group.Assignor, len(assignors))
	for name, f := range assignors {
		c.config.Assignors[name] = f
	}
	return c
}

// Attach gives the coordinators the metadata of their broker.
func (c *Coordinators) Attach(h Host) { c.host = h }

// RoleChanged says that the broker begins to lead a partition with its records in store. If store
// is nil, the broker no longer leads it. RoleChanged does not block.
func (c *Coordinators) RoleChanged(id partition.ID, topic string, leaderLog *node.Led) {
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
	k := &coordinator{cancel: cancel, service: group.NewService(config, leaderLog, metadata{c.host})}
	c.services[id.Partition] = k
	c.running.Go(func() { _ = k.service.Run(ctx) }) // it ends with ctx, and says just that
}

// Watch shows each change of the metadata to all services, until ctx ends. Its error is nil.
func (c *Coordinators) Watch(ctx context.Context) error {
	for {
		_, changed := c.host.Changed()
		for _, s := range c.all() {
			s.MetadataChanged()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Close stops all services, and waits for their end.
func (c *Coordinators) Close() {
	c.mu.Lock()
	c.closed = true
	for _, k := range c.services {
		k.cancel()
	}
	clear(c.services)
	c.mu.Unlock()
	c.running.Wait()
}

// Coordinates reports whether this broker coordinates a group now.
func (c *Coordinators) Coordinates(name string) bool { return c.of(name) != c.absent }

// of returns the service of a group, or absent.
func (c *Coordinators) of(name string) *group.Service {
	t, ok := c.host.Topic(control.OffsetsTopic)
	if !ok {
		return c.absent
	}
	return c.in(group.PartitionOf(name, len(t.Partitions)))
}

// in returns the service of a partition, or absent.
func (c *Coordinators) in(n partition.PartitionID) *group.Service {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.services[n]; k != nil && c.host.InTouch() {
		return k.service
	}
	return c.absent // a broker that is cut off may have been replaced, and must not prolong leases
}

func (c *Coordinators) all() []*group.Service {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]*group.Service, 0, len(c.services))
	for _, k := range c.services {
		all = append(all, k.service)
	}
	return all
}

// Heartbeat answers a member of a group.
func (c *Coordinators) Heartbeat(ctx context.Context, req group.HeartbeatRequest) group.HeartbeatResponse {
	return c.of(req.Group).Heartbeat(ctx, req)
}

// Commit commits offsets of a group.
func (c *Coordinators) Commit(ctx context.Context, req offsets.CommitRequest) offsets.CommitResponse {
	return c.of(req.Group).Commit(ctx, req)
}

// Fetch returns a group's commits.
func (c *Coordinators) Fetch(ctx context.Context, req offsets.FetchRequest) offsets.FetchResponse {
	return c.of(req.Group).Fetch(ctx, req)
}

// Describe returns the state of a group.
func (c *Coordinators) Describe(ctx context.Context, req group.DescribeRequest) group.DescribeResponse {
	return c.of(req.Group).Describe(ctx, req.Group)
}

// List returns the groups of one partition of __consumer_offsets.
func (c *Coordinators) List(ctx context.Context, req group.ListRequest) group.ListResponse {
	return c.in(req.Partition).List(ctx)
}

// metadata is what the coordinators know of the cluster.
type metadata struct{ Host }

func (m metadata) Topic(name string) (partition.UUID, int, bool) {
	found, ok := m.Host.Topic(name)
	return found.ID, len(found.Partitions), ok
}
