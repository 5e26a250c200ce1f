package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

var errConnectionRefused = errors.New("refused")

// A fakeNetwork connects the quorums of one test by address.
type fakeNetwork struct {
	mu       sync.Mutex
	nodes    map[string]*Quorum
	cutLinks map[[2]string]bool // {from, to} links that drop all messages

	// dropFilter, if not nil, selects further requests and responses to drop.
	dropFilter func(from, to string, msg []byte) bool

	silence time.Duration // reported by SilenceLimit; set before the voters start
}

func newFakeNetwork() *fakeNetwork {
	return &fakeNetwork{nodes: make(map[string]*Quorum), cutLinks: make(map[[2]string]bool)}
}

func (n *fakeNetwork) register(addr string, q *Quorum) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes[addr] = q
}

func (n *fakeNetwork) unregister(addr string) { n.register(addr, nil) }

// isolate cuts or restores all links of addr, in both directions.
func (n *fakeNetwork) isolate(addr string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other := range n.nodes {
		n.cutLinks[[2]string{addr, other}] = on
		n.cutLinks[[2]string{other, addr}] = on
	}
}

func (n *fakeNetwork) setDropFilter(filter func(from, to string, msg []byte) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropFilter = filter
}

// route returns the quorum at the address to, and whether msg is dropped before it gets there.
func (n *fakeNetwork) route(from, to string, msg []byte) (q *Quorum, lost bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.nodes[to], n.cutLinks[[2]string{from, to}] || n.dropFilter != nil && n.dropFilter(from, to, msg)
}

// A fakeTransport implements [Peers] for the voter at addr.
type fakeTransport struct {
	net  *fakeNetwork
	addr string
}

func (e fakeTransport) Undisturbed() context.Context { return nil }
func (e fakeTransport) SilenceLimit() time.Duration  { return e.net.silence }

func (e fakeTransport) Call(ctx context.Context, addr string, msg []byte) ([]byte, error) {
	q, lost := e.net.route(e.addr, addr, msg)
	if lost {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	if q == nil {
		return nil, errConnectionRefused
	}
	response, err := q.Handle(ctx, msg)
	if _, lost := e.net.route(addr, e.addr, response); lost {
		<-ctx.Done()
		return nil, context.Cause(ctx)
	}
	return response, err
}

// A testCluster is a set of voters that run as real Quorums. Their disks survive restarts.
type testCluster struct {
	t      *testing.T
	net    *fakeNetwork
	voters []Voter
	nodes  map[partition.BrokerID]*testVoter
	slack  func() time.Duration
}

// A testVoter is one voter of a testCluster.
type testVoter struct {
	id        partition.BrokerID
	fs        log.FS
	directory partition.UUID
	quorum    *Quorum
	cancel    context.CancelFunc
	runResult chan error

	mu             sync.Mutex
	appliedEntries []string // entries applied since the last start; "-" stands for an internal entry
	senderCount    int      // number of senders when the last entry was applied
}

func newTestCluster(t *testing.T, n int) *testCluster {
	m := &testCluster{t: t, net: newFakeNetwork(), nodes: make(map[partition.BrokerID]*testVoter)}
	for i := 1; i <= n; i++ {
		id := partition.BrokerID(i)
		m.voters = append(m.voters, Voter{ID: id, Addr: fmt.Sprintf("voter-%d", i)})
		m.nodes[id] = &testVoter{id: id, fs: log.NewMemFS(), directory: partition.UUID{15: byte(i)}}
	}
	return m
}

func (m *testCluster) addr(id partition.BrokerID) string { return fmt.Sprintf("voter-%d", id) }

func (m *testCluster) start(ids ...partition.BrokerID) {
	m.t.Helper()
	var runs []func()
	for _, id := range ids {
		runs = append(runs, m.openVoter(m.nodes[id]))
	}
	for _, run := range runs { // no voter sends before all of them can receive
		go run()
	}
}

func (m *testCluster) openVoter(r *testVoter) (run func()) {
	m.t.Helper()
	id := r.id
	r.appliedEntries = nil
	cfg := Config{Self: id, Directory: r.directory, Dir: "quorum", FS: r.fs, Voters: m.voters, Slack: m.slack}
	q, err := Open(cfg, fakeTransport{m.net, m.addr(id)}, applyFunc(func(index log.Offset, data []byte) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if want := log.Offset(len(r.appliedEntries) + 1); index != want {
			m.t.Errorf("voter %d applied %d, want %d", id, index, want)
		}
		text := "-"
		if data != nil {
			text = string(data)
		}
		r.appliedEntries = append(r.appliedEntries, text)
		r.senderCount = len(r.quorum.runner.senders) // safe, because Apply runs on the Run goroutine
	}))
	require.NoError(m.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	m.net.mu.Lock()
	r.quorum = q
	m.net.mu.Unlock()
	r.cancel, r.runResult = cancel, make(chan error, 1)
	m.net.register(m.addr(id), q)
	return func() { r.runResult <- q.Run(ctx) }
}

// quorum returns the voter's most recently started Quorum.
func (m *testCluster) quorum(id partition.BrokerID) *Quorum {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	return m.nodes[id].quorum
}

// stop stops a voter and returns the result of its Run.
func (m *testCluster) stop(id partition.BrokerID) error {
	r := m.nodes[id]
	m.net.unregister(m.addr(id))
	r.cancel()
	return <-r.runResult
}

func (m *testCluster) stopAll(ids ...partition.BrokerID) {
	for _, id := range ids {
		require.NoError(m.t, m.stop(id))
	}
}

// awaitLeader waits until one of the given voters reports Status.Leading, and returns its ID.
func (m *testCluster) awaitLeader(ids ...partition.BrokerID) partition.BrokerID {
	m.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for time.Now().Before(deadline) {
		for _, id := range ids {
			if m.nodes[id].quorum.Status().Leading {
				return id
			}
		}
		time.Sleep(time.Millisecond)
	}
	for _, id := range ids {
		m.t.Logf("voter %d: %+v", id, m.nodes[id].quorum.Status())
	}
	require.FailNow(m.t, "no leader was elected")
	return partition.NoBroker
}

// awaitEntries waits until the voter has applied at least want non-internal entries, and returns
// them.
func (m *testCluster) awaitEntries(id partition.BrokerID, want int) []string {
	m.t.Helper()
	r := m.nodes[id]
	deadline := time.Now().Add(time.Minute)
	for {
		r.mu.Lock()
		got := slices.DeleteFunc(slices.Clone(r.appliedEntries), func(s string) bool { return s == "-" })
		r.mu.Unlock()
		if len(got) >= want {
			return got
		}
		if time.Now().After(deadline) {
			require.FailNow(m.t, "not applied", "voter %d has %d entries, want %d; %+v", id, len(got), want, r.quorum.Status())
		}
		time.Sleep(time.Millisecond)
	}
}

// appliedEntries returns all entries that the voter has applied since its last start.
func (m *testCluster) appliedEntries(id partition.BrokerID) []string {
	r := m.nodes[id]
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.appliedEntries)
}

// propose proposes text on the given voter, requires it to succeed, and returns its index.
func (m *testCluster) propose(at partition.BrokerID, text string) log.Offset {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	index, err := m.nodes[at].quorum.Propose(ctx, log.NoEpoch, []byte(text))
	require.NoError(m.t, err)
	return index
}

// An applyFunc is an [Applier] that does not support snapshots.
type applyFunc func(index log.Offset, data []byte)

func (f applyFunc) Apply(index log.Offset, data []byte) { f(index, data) }

func (f applyFunc) Snapshot() ([]byte, error) { return nil, errors.New("no snapshots here") }

func (f applyFunc) TracksDeletions() bool                   { return false }
func (f applyFunc) RestoreOwn(i log.Offset, s []byte) error { return f.Restore(i, s) }
func (f applyFunc) Restore(log.Offset, []byte) error        { return errors.New("no snapshots here") }

// noPeers is the transport of a broker that reaches no other.
type noPeers struct{}

func (noPeers) Call(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.New("no peers")
}
func (noPeers) Undisturbed() context.Context { return nil }
func (noPeers) SilenceLimit() time.Duration  { return 0 }
