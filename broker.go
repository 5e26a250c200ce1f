package samsa

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/broker"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
)

// What is not worth an option yet.
const (
	fetchWait   = 500 * time.Millisecond
	callTimeout = time.Second
	quorumDir   = "__cluster"
)

// A Broker keeps copies of partitions, and serves them to clients and other brokers. Its
// methods may be called at any time, from any goroutine.
type Broker struct {
	cfg     Config
	node    *node.Node
	quorum  *quorum.Quorum
	network *broker.Network
	server  *broker.Server
	client  *Client
	groups  *broker.Coordinators

	ctx    context.Context // ends when the broker begins to stop
	cancel context.CancelFunc
	idle   chan struct{} // closed when all that start began has ended
	done   chan struct{}
	err    error // valid once done is closed

	closing  sync.Once
	closed   chan struct{} // closed when stop has ended
	closeErr error         // valid once closed is closed
}

// Open starts a broker. It reads the broker's directory and begins to serve it. If another
// broker has the directory open, the error matches [ErrLocked]. ctx bounds only the call of
// Open.
//
// The broker may not take part in the cluster yet: [Broker.Ready] waits for that. With several
// voters it needs a majority of them.
func Open(ctx context.Context, cfg Config) (*Broker, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("samsa: open broker %d: %w", cfg.ID, context.Cause(ctx))
	}
	b := &Broker{cfg: cfg, idle: make(chan struct{}), done: make(chan struct{}), closed: make(chan struct{})}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	fsys, dir, inMemory := cfg.FS, cfg.Dir, false
	switch {
	case fsys == nil && dir == "":
		fsys, dir, inMemory = log.NewLimitedMemFS(cfg.MemoryLimit), "samsa", true
	case fsys == nil:
		fsys = log.OS()
	case dir == "":
		dir = "samsa"
	}
	b.groups = broker.NewCoordinators(cfg.Logger, cfg.Assignors)
	var err error
	b.node, err = node.Open(node.Config{
		Self: cfg.ID, Addr: cfg.Addr, Rack: cfg.Rack, Dir: dir, FS: fsys, InMemory: inMemory, Voters: cfg.Voters, VoterOnly: cfg.VoterOnly, OpenFiles: cfg.OpenFiles,
		Incarnation: cluster.NewUUID(), Fresh: cluster.NewUUID(),
		HeartbeatInterval: cfg.HeartbeatInterval, SessionTimeout: cfg.SessionTimeout,
		ReplicaLag: cfg.ReplicaLag, FetchWait: fetchWait, CallTimeout: callTimeout,
		Logger: cfg.Logger, OnRole: b.groups.RoleChanged,
	})
	if err != nil {
		return nil, fmt.Errorf("samsa: open broker %d: %w", cfg.ID, err)
	}
	b.groups.Attach(b.node)
	b.network = broker.NewNetwork(b.onTransportClosed)
	b.quorum, err = quorum.Open(quorum.Config{
		Self: cfg.ID, Addr: cfg.Addr, Directory: b.node.Directory(), Dir: filepath.Join(dir, quorumDir), FS: b.node.FS(), Voters: cfg.Voters,
		Tick: cfg.ElectionTimeout / 10, ElectionTicks: 10, Logger: cfg.Logger,
	}, b.network.QuorumPeers(), b.node)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("samsa: open broker %d: %w", cfg.ID, err), b.node.Close())
	}
	b.node.Attach(b.network.NodePeers(), b.quorum)
	authorize := adaptAuthorize(cfg.Authorize)
	b.server = broker.NewServer(broker.Config{
		ID: cfg.ID, Node: b.node, Quorum: b.quorum, Groups: b.groups, Network: b.network, Authorize: authorize,
	})
	if cfg.Transport != nil {
		if err := b.network.Join(cfg.Transport, cfg.Addr, b.server.Handle); err != nil {
			return nil, errors.Join(fmt.Errorf("samsa: open broker %d: %w", cfg.ID, err), b.quorum.Close(), b.node.Close())
		}
	}
	b.client = newClient(b.newRouter())
	b.client.cluster.Home, b.client.cluster.Append = cfg.ID, b.node.Produce
	b.client.home = group.Home{Broker: cfg.ID, Directory: b.node.Directory(), Incarnation: b.node.Incarnation()}
	b.client.authorize = authorize
	b.start()
	return b, nil
}

// newRouter returns a router that uses this broker's metadata, and calls this broker directly.
func (b *Broker) newRouter() *cluster.Router {
	return cluster.New(b.server.View(), b.server.Call, b.cfg.Logger)
}

// onTransportClosed fails the broker if its transport node was closed while the broker was still
// running, because the broker is then off the network for good.
func (b *Broker) onTransportClosed(err error) {
	if b.ctx.Err() == nil {
		b.node.Fail(err)
		b.cancel()
	}
}

// start runs what works for as long as the broker lives.
func (b *Broker) start() {
	b.server.Start(b.client.cluster)
	context.AfterFunc(b.ctx, b.client.cluster.Close) // callers that wait for this broker would wait for ever
	var running sync.WaitGroup
	failed := make(chan error, 3) // room for all
	for _, run := range []func(context.Context) error{b.quorum.Run, b.node.Run, b.groups.Watch} {
		running.Go(func() {
			if err := run(b.ctx); err != nil {
				failed <- err
				b.node.Fail(err)  // whatever failed: no mark of a clean stop
				b.network.Close() // the others learn of the failure from the broken link
			}
			b.cancel() // one without the other is no broker
		})
	}
	go func() {
		running.Wait()
		b.groups.Close()
		b.network.Close() // a failed broker must not answer others
		close(b.idle)
	}()
	context.AfterFunc(b.ctx, func() {
		b.node.AwaitDisk(context.Background(), b.idle, diskPatience) // it may never answer
		if len(failed) > 0 {
			b.err = <-failed
		}
		close(b.done)
		b.client.close()
	})
}

// ID returns the broker's number.
func (b *Broker) ID() BrokerID { return b.cfg.ID }

// Client returns the broker's own client. It reaches this broker without a network, and ends
// with it.
func (b *Broker) Client() *Client { return b.client }

// Done returns a channel that is closed when the broker has stopped, after Close or Shutdown,
// or because its disk has failed. See [Broker.Err].
func (b *Broker) Done() <-chan struct{} { return b.done }

// Err returns why the broker has stopped by itself. It returns nil while the broker runs, and
// after Close or Shutdown.
func (b *Broker) Err() error {
	select {
	case <-b.done:
		return cluster.Wrap(fmt.Sprintf("broker %d stopped", b.cfg.ID), b.err)
	default:
		return nil
	}
}

// Ready returns nil if this broker takes part in the cluster now: the quorum has a leader,
// and that leader has registered this broker and not fenced it. Ready asks the leader each
// time. It waits until all of this is true. If ctx ends first, the error says what is
// missing.
//
// Ready is also the health check of a program. Call it with a short timeout, longer than
// [Config.ElectionTimeout]. Stop sending work to a program that is not ready, but do not
// restart it: a broker becomes ready by itself when enough other brokers run. Restart it
// when [Broker.Done] is closed.
func (b *Broker) Ready(ctx context.Context) error {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(b.ctx, cancel)()
	router := b.newRouter() // the broker's client may be closed
	defer router.Close()
	err := router.Sync(asking)
	if err == nil {
		err = router.Until(asking, b.unfenced)
	}
	switch {
	case b.ctx.Err() != nil:
		why := ErrClosed
		select {
		case <-b.done:
			if b.err != nil {
				why = fmt.Errorf("%w: %w", ErrClosed, b.err)
			}
		case <-ctx.Done():
		}
		return fmt.Errorf("samsa: broker %d is not ready: %w", b.cfg.ID, why)
	case err != nil:
		return fmt.Errorf("samsa: broker %d is not ready: %s: %w", b.cfg.ID, b.obstacle(), context.Cause(ctx))
	}
	return nil
}

// unfenced reports whether this incarnation of the broker is registered and may lead.
func (b *Broker) unfenced() bool {
	self, ok := b.node.Broker(b.cfg.ID)
	return ok && self.Epoch == b.node.Epoch() && !self.Fenced
}

// obstacle says, for people, why a broker is not ready.
func (b *Broker) obstacle() string {
	status, duplicate := b.quorum.Status(), b.node.Duplicate()
	switch {
	case status.Leader != partition.NoBroker && duplicate != "":
		return duplicate
	case status.Problem != "":
		return status.Problem
	case status.Leader == partition.NoBroker:
		return fmt.Sprintf("the quorum has no leader; more than half of its %d voters must run and reach one another", len(status.Voters))
	case !b.unfenced():
		return fmt.Sprintf("broker %d, the controller, has not let it take part yet", status.Leader)
	}
	return fmt.Sprintf("broker %d, the controller, does not answer", status.Leader)
}

// Shutdown stops the broker without an interruption for others. The consumers of its own client
// leave their groups, within 5 s. Its producers then refuse new records, and deliver those that they
// have accepted. Other brokers take over its partitions, and everything is flushed. If ctx ends
// first, Shutdown stops the broker as Close does, and returns the error of ctx. If records could
// not be delivered, the error says how many; it includes the earlier failures that [Producer.Flush]
// would report.
func (b *Broker) Shutdown(ctx context.Context) error {
	select {
	case <-b.done:
		return b.Close()
	default:
	}
	dropped := b.client.sent.WatchDropped()
	b.client.leaveGroups(ctx) // while this broker may still coordinate them
	b.node.AwaitDisk(ctx, b.client.closeProducers(ctx), diskPatience)
	err := b.node.HandOver(ctx)
	closeErr := b.close(ctx)
	if lost := dropped(); lost != nil {
		err = errors.Join(lost, cmp.Or(err, context.Cause(ctx)))
	}
	return errors.Join(cluster.Wrap(fmt.Sprintf("shut down broker %d", b.cfg.ID), err), closeErr)
}

// Close stops the broker. Its own client leaves its groups and gives up undelivered records, as in
// [Client.Close], and the logs are flushed. Other brokers take over its partitions afterwards:
// use [Broker.Shutdown] to avoid the interruption. Close returns when everything that the
// broker started has ended. A second call has no effect. A broker alone that has run only briefly
// first completes one round of retention and compaction, for at most 2 s.
//
// If the disk leaves a call unanswered for 10 s, Close returns an error. The directory then
// stays locked until the disk has answered or the process ends, because a write may still be
// under way.
func (b *Broker) Close() error {
	dropped := b.client.sent.WatchUnreported()
	return errors.Join(b.close(context.Background()), cluster.Wrap(fmt.Sprintf("close broker %d", b.cfg.ID), dropped()))
}

// How long Close waits for an answer of the disk, and Shutdown once its time is over.
const (
	diskPatience = 10 * time.Second
	lastPatience = time.Second
)

// close is Close with less patience once ctx has ended.
func (b *Broker) close(ctx context.Context) error {
	b.closing.Do(func() { go b.stop(ctx) })
	if b.node.AwaitDisk(ctx, b.closed, diskPatience) || b.node.AwaitDisk(context.Background(), b.closed, lastPatience) {
		return b.closeErr
	}
	go b.network.Close() // so that others take over
	err := fmt.Errorf("samsa: close broker %d: the disk does not answer; the directory stays locked until it does, or the process ends", b.cfg.ID)
	return errors.Join(err, context.Cause(ctx))
}

// stop ends all that the broker has started, however long the disk takes.
func (b *Broker) stop(ctx context.Context) {
	defer close(b.closed)
	b.client.close()
	b.node.FinishCleanup(ctx)
	b.cancel()
	<-b.idle
	<-b.done
	if err := errors.Join(b.quorum.Close(), b.node.Close()); err != nil {
		b.closeErr = fmt.Errorf("samsa: close broker %d: %w", b.cfg.ID, err)
	}
}
