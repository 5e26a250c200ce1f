package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

var errKilled = errors.New("killed")

// fakeQuorum is a quorum that commits at once, applying each entry to all nodes in order. The test
// chooses its leader.
type fakeQuorum struct {
	mu              sync.Mutex // guards the next four fields; held while an entry is applied
	entries         [][]byte
	nodes           map[partition.BrokerID]*Node
	deferredApplies map[partition.BrokerID][]func() // deferred Apply calls of the paused nodes
	proposalGate    chan struct{}                   // if not nil, proposals wait until it is closed

	leaderMu      sync.Mutex // guards the fields below
	leader        partition.BrokerID
	term          log.Epoch
	leaderChanged chan struct{}
}

func newFakeQuorum() *fakeQuorum {
	return &fakeQuorum{
		nodes: make(map[partition.BrokerID]*Node), deferredApplies: make(map[partition.BrokerID][]func()), leaderChanged: make(chan struct{}),
	}
}

func (a *fakeQuorum) setLeader(id partition.BrokerID) {
	a.leaderMu.Lock()
	defer a.leaderMu.Unlock()
	a.leader = id
	a.term++
	close(a.leaderChanged)
	a.leaderChanged = make(chan struct{})
}

func (a *fakeQuorum) addNode(id partition.BrokerID, n *Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nodes[id] == n {
		return // already joined
	}
	for i, e := range a.entries {
		n.Apply(log.Offset(i+1), e)
	}
	a.nodes[id] = n
}

func (a *fakeQuorum) removeNode(id partition.BrokerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.nodes, id)
	delete(a.deferredApplies, id)
}

// pauseDelivery withholds entries from a node until resumeDelivery is called.
func (a *fakeQuorum) pauseDelivery(id partition.BrokerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.deferredApplies[id] = []func(){}
}

func (a *fakeQuorum) resumeDelivery(id partition.BrokerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, apply := range a.deferredApplies[id] {
		apply()
	}
	delete(a.deferredApplies, id)
}

func (a *fakeQuorum) propose(data []byte) log.Offset {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.entries = append(a.entries, data)
	index := log.Offset(len(a.entries))
	for id, n := range a.nodes {
		if late, ok := a.deferredApplies[id]; ok {
			a.deferredApplies[id] = append(late, func() { n.Apply(index, data) })
			continue
		}
		n.Apply(index, data)
	}
	return index
}

// fakeVoter implements Quorum for one broker of a fakeQuorum.
type fakeVoter struct {
	quorum *fakeQuorum
	id     partition.BrokerID
}

func (v fakeVoter) Propose(ctx context.Context, term log.Epoch, data []byte) (log.Offset, error) {
	v.quorum.mu.Lock()
	gate := v.quorum.proposalGate
	v.quorum.mu.Unlock()
	if gate != nil {
		<-gate
	}
	if st := v.Status(); !st.Leading || term != log.NoEpoch && st.Term != term {
		return 0, quorum.ErrNotLeader
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	return v.quorum.propose(data), nil
}

func (v fakeVoter) Status() quorum.Status {
	st, _ := v.Watch()
	return st
}

func (v fakeVoter) Gone(partition.BrokerID) {}

func (v fakeVoter) StepAside(context.Context) {}
func (v fakeVoter) StepDown(context.Context)  {}
func (v fakeVoter) ExpectEntry(log.Offset)    {}
func (v fakeVoter) HasMoved() bool            { return false }
func (v fakeVoter) Age() time.Duration        { return 0 }

func (v fakeVoter) CommitBound() (term log.Epoch, lastEntry log.Offset) {
	status := v.Status()
	return status.Term, status.Commit
}

func (v fakeVoter) ChangeVoters(context.Context, quorum.Change) (log.Offset, error) {
	return 0, quorum.ErrBadChange
}

func (v fakeVoter) Watch() (quorum.Status, <-chan struct{}) {
	v.quorum.leaderMu.Lock()
	defer v.quorum.leaderMu.Unlock()
	st := quorum.Status{Self: v.id, Leader: v.quorum.leader, Term: v.quorum.term, Leading: v.quorum.leader == v.id}
	if v.quorum.leader != partition.NoBroker {
		st.LeaderAddr = brokerAddr(v.quorum.leader)
	}
	return st, v.quorum.leaderChanged
}

func brokerAddr(id partition.BrokerID) string { return fmt.Sprintf("broker-%d", id) }

// testCluster is a set of brokers whose disks survive restarts.
type testCluster struct {
	t                testing.TB
	net              *transport.Network
	quorum           *fakeQuorum
	brokers          map[partition.BrokerID]*testBroker
	brokerStartCount byte
	configOverrides  []func(*Config)
	coordinator      fakeCoordinator
}

type testBroker struct {
	id           partition.BrokerID
	disk         *logtest.Disk
	node         *Node
	endpoint     transport.Node
	cancel       context.CancelFunc
	runErr       chan error
	responseLink slowLink

	fetchesReceived atomic.Int64 // number of fetch calls received
}

// newCluster starts brokers 1 to n. Broker 1 runs the controller.
func newCluster(t testing.TB, n int, change ...func(*Config)) *testCluster {
	c := &testCluster{t: t, net: transport.NewNetwork(), quorum: newFakeQuorum(), brokers: make(map[partition.BrokerID]*testBroker), configOverrides: change}
	c.quorum.setLeader(1)
	t.Cleanup(func() {
		for id, m := range c.brokers {
			if m.node != nil {
				_ = c.stopBroker(id)
			}
		}
	})
	for id := range partition.BrokerID(n) {
		c.brokers[id+1] = &testBroker{id: id + 1, disk: logtest.NewDisk(log.NewMemFS())}
		c.startBroker(id + 1)
	}
	for id := range c.brokers {
		c.waitUnfenced(id)
	}
	// The fake quorum lists no voters, so the order of the registrations decides whether the level rises at once.
	if n > 1 && c.node(1).MetadataLevel() < partition.NewestLevel {
		resp := c.node(1).HandleChange(t.Context(), upgrade.FinalizeRequest{})
		require.Equal(t, partition.OK, resp.Code, resp.Text)
	}
	return c
}

func (c *testCluster) brokerConfig(id partition.BrokerID) Config {
	c.brokerStartCount++
	cfg := Config{
		Self: id, Addr: brokerAddr(id), Dir: "data", FS: c.brokers[id].disk, InMemory: true,
		Incarnation: partition.UUID{byte(id), c.brokerStartCount}, Fresh: partition.UUID{byte(id), 0xD1, c.brokerStartCount},
		HeartbeatInterval: 500 * time.Millisecond, SessionTimeout: 3 * time.Second, ReplicaLag: 3 * time.Second,
		FetchWait: 500 * time.Millisecond, CallTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
	}
	for _, change := range c.configOverrides {
		change(&cfg)
	}
	return cfg
}

func (c *testCluster) startBroker(id partition.BrokerID) {
	n, err := Open(context.Background(), c.brokerConfig(id))
	require.NoError(c.t, err)
	c.runNode(id, n)
}

// runNode connects an opened node to the network and the quorum, and runs it.
func (c *testCluster) runNode(id partition.BrokerID, n *Node) {
	m := c.brokers[id]
	var err error
	m.node, m.runErr = n, make(chan error, 1)
	m.endpoint, err = c.net.Join(transport.Addr(brokerAddr(id)), func(ctx context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
		if Kind(f.Kind) == KindFetch {
			m.fetchesReceived.Add(1)
		}
		got, err := n.Handle(ctx, Message{Kind: Kind(f.Kind), Head: f.Head, Data: f.Data})
		return transport.Frame{Kind: f.Kind, Head: got.Head, Data: got.Data}, err
	})
	require.NoError(c.t, err)
	n.Attach(testPeers{m.endpoint, &m.responseLink}, fakeVoter{c.quorum, id})
	n.AttachTransactions(&c.coordinator)
	c.quorum.addNode(id, n)
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	go func() { m.runErr <- n.Run(ctx) }()
}

type testPeers struct {
	endpoint     transport.Node
	responseLink *slowLink
}

func (p testPeers) Call(ctx context.Context, addr string, m Message) (Message, error) {
	f, err := p.endpoint.Call(ctx, transport.Addr(addr), transport.Frame{Kind: transport.Kind(m.Kind), Head: m.Head, Data: m.Data})
	if errors.Is(err, transport.ErrRefused) && !p.responseLink.isBehindProxy() {
		err = fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	if err == nil {
		err = p.responseLink.transmit(ctx, f)
	}
	return Message{Kind: m.Kind, Head: f.Head, Data: f.Data}, err
}

func (p testPeers) Direct(addr string) bool {
	return !p.responseLink.isBehindProxy() && transport.Direct(p.endpoint, transport.Addr(addr))
}

// stopBroker shuts a broker down cleanly.
func (c *testCluster) stopBroker(id partition.BrokerID) error {
	m := c.brokers[id]
	m.cancel()
	err := <-m.runErr
	c.quorum.removeNode(id)
	_ = m.endpoint.Close()
	err = errors.Join(err, m.node.Close())
	m.node = nil
	return err
}

// killBroker simulates a process crash. The disk keeps everything that was written.
func (c *testCluster) killBroker(id partition.BrokerID) {
	m := c.brokers[id]
	c.net.Detach(transport.Addr(brokerAddr(id)))
	m.disk.Fail(errKilled)
	_ = c.stopBroker(id)
	m.disk.Revive()
}

func (c *testCluster) node(id partition.BrokerID) *Node { return c.brokers[id].node }

// waitFor polls until cond returns true. In a synctest bubble the sleeps take no real time.
func (c *testCluster) waitFor(what string, cond func() bool) {
	c.t.Helper()
	for range 60_000 {
		if cond() {
			return
		}
		time.Sleep(time.Millisecond)
	}
	require.FailNow(c.t, "timed out waiting", what)
}

// waitUnfenced waits until a broker is registered and unfenced.
func (c *testCluster) waitUnfenced(id partition.BrokerID) {
	c.t.Helper()
	c.waitFor("registration", func() bool {
		b, ok := c.node(id).Broker(id)
		return ok && b.Epoch == c.node(id).Epoch() && !b.Fenced
	})
}

// createTopic creates a topic, and returns its first partition once that has a leader.
func (c *testCluster) createTopic(cfg partition.TopicConfig) partition.ID {
	c.t.Helper()
	c.quorum.mu.Lock()
	id := partition.ID{Topic: partition.UUID{0x70, byte(len(c.quorum.entries))}}
	c.quorum.mu.Unlock()
	cfg.Partitions = max(cfg.Partitions, 1)
	resp := c.node(c.quorum.leader).HandleCreateTopic(c.t.Context(), partition.CreateTopicRequest{Config: cfg}, id.Topic)
	require.Equal(c.t, partition.OK, resp.Code, resp.Text)
	c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
	return id
}

// leaderNode returns the node that currently leads a partition, or nil.
func (c *testCluster) leaderNode(id partition.ID) *Node {
	for _, m := range c.brokers {
		if m.node == nil {
			continue
		}
		if r := m.node.replica(id); r != nil && r.Role().Leads {
			return m.node
		}
	}
	return nil
}

// waitForISRSize waits until the leader's metadata shows an ISR of the given size.
func (c *testCluster) waitForISRSize(id partition.ID, size int) {
	c.t.Helper()
	c.waitFor("ISR", func() bool {
		n := c.leaderNode(id)
		if n == nil {
			return false
		}
		st, _ := n.State(id)
		return len(st.ISR) == size
	})
}

// newBatch returns a batch of records with current timestamps and values of size bytes.
func newBatch(records, size int) log.Batch {
	var b log.Builder
	now := time.Now().UnixMilli()
	for i := range records {
		b.Append(now+int64(i), []byte("key"), make([]byte, size), nil)
	}
	return b.Build()
}

func acksAllRequest(id partition.ID) partition.ProduceRequest {
	return partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, Acks: partition.AcksAll}
}

// handleDecodedFetch is handleFetch without the encoding.
func (n *Node) handleDecodedFetch(ctx context.Context, req replica.FetchRequest) (resp replica.FetchResponse, data [][]byte) {
	data = n.serveFetch(ctx, &req, &resp)
	return resp, data
}

// withDataDir opens the data directory of a stopped broker, and calls use with it.
func withDataDir(t testing.TB, fsys log.FS, self partition.BrokerID, use func(*datadir.Dir)) {
	t.Helper()
	d, err := datadir.Open(datadir.Config{
		FS: fsys, Path: "data", Self: self, Fresh: partition.UUID{byte(self)},
		Log:  func(partition.TopicConfig) log.Config { return log.Config{} },
		Tell: func(datadir.Event) {},
	})
	require.NoError(t, err)
	err = d.CloseLogs()
	use(d)
	require.NoError(t, errors.Join(err, d.Unlock()))
}

// takeCleanShutdownMarker returns the broker epoch of the previous clean shutdown, and removes the
// marker.
func takeCleanShutdownMarker(t testing.TB, fsys log.FS) (epoch partition.BrokerEpoch) {
	t.Helper()
	withDataDir(t, fsys, 1, func(d *datadir.Dir) { epoch = d.CleanEpoch() })
	return epoch
}

func writeCleanShutdownMarker(t testing.TB, fsys log.FS, epoch partition.BrokerEpoch) {
	t.Helper()
	withDataDir(t, fsys, 1, func(d *datadir.Dir) { require.NoError(t, d.MarkClean(epoch)) })
}

func mustFindReplicaOnDisk(n *Node, id partition.ID) datadir.Found {
	f, _ := n.dir.Found(id)
	return f
}

// removeDirContentsExcept removes the contents of a directory, except for the entry named keep.
func removeDirContentsExcept(fsys log.FS, dir, keep string) error {
	names, err := fsys.ReadDir(dir)
	for _, name := range names {
		if path := filepath.Join(dir, name); name != keep {
			err = errors.Join(err, fsys.Remove(path))
		}
	}
	return err
}

// slowLink simulates a link that carries all responses to one broker, one at a time. A response
// occupies the link even if its caller has given up. The zero value is infinitely fast.
type slowLink struct {
	mu               sync.Mutex
	bytesPerSecond   int
	busyUntil        time.Time
	behindProxyUntil time.Time // until then, calls to a dead broker break instead of being refused
}

func (l *slowLink) isBehindProxy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.behindProxyUntil)
}

func (l *slowLink) setBandwidth(perSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bytesPerSecond = perSecond
}

func (l *slowLink) transmit(ctx context.Context, f transport.Frame) error {
	size := len(f.Head)
	for _, d := range f.Data {
		size += len(d)
	}
	l.mu.Lock()
	if l.bytesPerSecond == 0 {
		l.mu.Unlock()
		return nil
	}
	l.busyUntil = laterOf(time.Now(), l.busyUntil).Add(time.Duration(size) * time.Second / time.Duration(l.bytesPerSecond))
	timer := time.NewTimer(time.Until(l.busyUntil))
	l.mu.Unlock()
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func laterOf(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}

func (testPeers) Undisturbed() context.Context { return nil }
func (testPeers) SilenceLimit() time.Duration  { return 0 }
