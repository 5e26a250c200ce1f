package samsatest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/internal/base/workdir"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// Config configures a [Cluster]. The zero value describes three in-memory brokers.
type Config struct {
	// Brokers is the number of brokers. Their IDs start at 1, and all of them are voters in the
	// metadata quorum.
	//
	// Zero means 3.
	Brokers int

	// Dir is the parent of the brokers' data directories: broker 1 uses Dir/1, broker 2 uses Dir/2,
	// and so on.
	//
	// If Dir is empty, the brokers keep their data in memory.
	Dir string

	// Broker is the configuration template for every broker. The cluster overrides its ID, Dir, FS,
	// Addr, Transport and Voters fields.
	Broker samsa.Config

	// TCP connects brokers and clients through real sockets on the loopback interface. All faults
	// work over TCP too, but such a cluster cannot run in a [testing/synctest] bubble.
	//
	// If TCP is false, the cluster uses an in-memory network, which is faster.
	TCP bool

	// Logger receives the log output of brokers and clients. If Broker.Logger is set, the brokers
	// use that logger instead.
	//
	// If Logger is nil, the output is discarded.
	Logger *slog.Logger

	// Topics are created when the cluster starts.
	Topics []samsa.TopicConfig

	// Timeout limits each call of a function or method that takes a [testing.TB], such as
	// [Cluster.WaitIdle].
	//
	// Zero means 10 s.
	Timeout time.Duration
}

// A Cluster is a set of brokers that run in the current process, with methods to inject faults and
// to wait for recovery. Create one with [Setup], [Start] or [New].
//
// A method that takes a [testing.TB] calls its Fatal method on failure, and so must be called from
// the test's goroutine.
//
// Its methods are safe for concurrent use, except that calls for the same broker must not overlap.
type Cluster struct {
	cfg             Config
	network         *transport.Network  // applies the network faults
	brokerTransport transport.Transport // network, or loopback sockets gated by it
	addrPrefix      string              // distinguishes the clusters on one network
	voters          []samsa.Voter
	reportMisuse    func(error)        // reports invalid arguments to methods that return no error
	hooks           *testhook.Registry // shared by the clients that the application gets
	origin          origin
	exploration     *exploredRun // nil outside Explore
	pauses          *pauseLog    // nil outside an exploration in real time
	timing          timing
	activity        activity
	sqlTurns        sync.Map // by database, a channel that is full while a service writes to it
	deployments     atomic.Int64
	recoveryTime    atomic.Int64          // added to cfg.Timeout; zero until a service has crashed, or a fault has been injected
	failure         atomic.Pointer[error] // the first failure outside the test's goroutine; it ends every wait

	mu            sync.Mutex // guards the fields below
	machines      []*simulatedMachine
	client        *samsa.Client // the dialed client that Client returns
	dialedClients []*samsa.Client
	closed        bool
}

// A simulatedMachine is the simulated machine of one broker. Its disk persists across broker
// restarts.
type simulatedMachine struct {
	id     samsa.BrokerID
	dir    string
	disk   *logtest.Disk
	broker *samsa.Broker // nil while the broker is down

	clockOffset time.Duration
}

// errKilled is returned by every operation on the disk of a killed broker.
var errKilled = errors.New("samsatest: the broker was killed")

// errClosed is returned when a broker or client is opened in a closed cluster.
var errClosed = fmt.Errorf("samsatest: cluster: %w", samsa.ErrClosed)

// New starts a cluster and waits until all of its brokers are ready. ctx bounds only the startup.
// The caller must call [Cluster.Close].
func New(ctx context.Context, cfg Config) (*Cluster, error) { return newCluster(ctx, cfg, newOrigin()) }

func newCluster(ctx context.Context, cfg Config, o origin) (*Cluster, error) {
	if cfg.Brokers == 0 {
		cfg.Brokers = 3
	}
	if cfg.Brokers < 0 {
		return nil, fmt.Errorf("samsatest: Brokers is %d; give 1 or more, or 0 for 3 brokers", cfg.Brokers)
	}
	if cfg.Timeout < 0 {
		return nil, fmt.Errorf("samsatest: Timeout is %v; give a positive time, or 0 for 10 s", cfg.Timeout)
	}
	c := newStoppedCluster(cfg, o, transport.NewNetwork(), "broker")
	for _, h := range c.machines {
		if err := c.openBroker(ctx, h); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	for _, h := range c.machines {
		if err := h.broker.Ready(ctx); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	var err error
	if c.client, err = c.Dial(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	for _, topic := range cfg.Topics {
		if err := c.client.CreateTopic(ctx, topic); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return c, nil
}

// newStoppedCluster returns a cluster with empty disks, whose brokers have not been started.
func newStoppedCluster(cfg Config, o origin, network *transport.Network, addrPrefix string) *Cluster {
	cfg.Timeout = cmp.Or(cfg.Timeout, 10*time.Second)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Broker.Assignors = maps.Clone(cfg.Broker.Assignors) // Restart reads the map again later
	c := &Cluster{cfg: cfg, network: network, addrPrefix: addrPrefix, origin: o, timing: newTiming()}
	c.hooks = &testhook.Registry{TopicWaitAdded: make(chan struct{}, 1), WatchClock: c.panicIfClockStops}
	openClusters.Add(1)
	c.reportMisuse = func(err error) { cfg.Logger.Error("fault has no effect", "error", err) }
	c.brokerTransport = c.network
	if cfg.TCP {
		c.brokerTransport = newSocketTransport(c.network)
	}
	for i := range cfg.Brokers {
		id := samsa.BrokerID(i + 1)
		c.voters = append(c.voters, quorum.Voter{ID: id, Addr: c.brokerAddr(id)})
		h := &simulatedMachine{id: id, dir: "samsa"}
		fsys := log.FS(log.NewMemFS())
		if cfg.Dir != "" {
			h.dir, fsys = filepath.Join(workdir.Resolve(cfg.Dir), fmt.Sprint(id)), log.OS()
		}
		h.disk = logtest.NewDisk(fsys)
		c.machines = append(c.machines, h)
	}
	return c
}

// Start starts a cluster of n in-memory brokers, waits until they are ready, and closes the cluster
// when the test ends.
//
// The test fails if the cluster cannot be started or closed, if a fault names a broker that does
// not exist, or if more of Samsa's goroutines are running after the cluster has closed than before
// it started. That check is skipped while another cluster is open, as in parallel tests.
func Start(t testing.TB, n int) *Cluster {
	t.Helper()
	return start(t, Config{Brokers: n})
}

// Setup starts one in-memory broker with the given topics, each with one partition. It is short for
// [SetupConfig].
func Setup(t testing.TB, topics ...string) *Cluster {
	t.Helper()
	cfg := Config{Brokers: 1}
	for _, name := range topics {
		cfg.Topics = append(cfg.Topics, samsa.TopicConfig{Name: name})
	}
	return SetupConfig(t, cfg)
}

// SetupConfig is like [Start], for any configuration. In addition, a send to or a read from a topic
// that does not exist fails at once, and so does the test, unless one of the test's goroutines is
// still running and may be about to create the topic.
//
// A service may therefore create its own topics. While one of its goroutines waits for something other
// than Samsa, such as a database, it has Config.Timeout to do so.
func SetupConfig(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	c := start(t, cfg)
	c.prepareForServices(t)
	return c
}

func (c *Cluster) prepareForServices(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { c.watchTopicWaits(ctx, t) })
	t.Cleanup(func() { cancel(); watcher.Wait() })
	// Otherwise the first consumer would join before its coordinator has started, and back off.
	if _, err := routerOf(c.client).OffsetsTopic(ctx); err != nil {
		t.Fatalf("samsatest: %v", err)
	}
}

func start(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	before := samsaGoroutines()
	t.Cleanup(func() {
		for try := 0; ; try++ {
			shared := openClusters.Load() > 0
			left := samsaGoroutines()
			if len(left) <= len(before) || shared || openClusters.Load() > 0 {
				return
			}
			if try == 100 {
				t.Errorf("samsatest: %d goroutines of Samsa are left, %d before; one is\n%s", len(left), len(before), left[len(left)-1])
				return
			}
			time.Sleep(10 * time.Millisecond) // goroutines may still be exiting
		}
	})
	return startUnchecked(t, cfg, newOrigin())
}

// startUnchecked is start without its check for leaked goroutines.
func startUnchecked(t testing.TB, cfg Config, o origin) *Cluster {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := newCluster(ctx, cfg, o)
	if err != nil {
		t.Fatalf("samsatest: %v", err)
	}
	c.reportMisuse = func(err error) { t.Error(err) }
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("samsatest: close: %v", err)
		}
	})
	return c
}

// openClusters counts the clusters of this process. A stack trace does not tell which of them a
// goroutine belongs to.
var openClusters atomic.Int64

// samsaGoroutines returns the stacks of the goroutines that were started by Samsa's non-test code.
func samsaGoroutines() []string {
	return slices.DeleteFunc(allStacks(), func(stack string) bool {
		_, by, ok := strings.Cut(stack, "\ncreated by ")
		return !ok || !strings.HasPrefix(by, "github.com/samsalog/samsa") || strings.Contains(by, "_test.go")
	})
}

// brokerAddr returns a broker's network address. ID 0 stands for dialed clients, whose address is
// empty.
func (c *Cluster) brokerAddr(id samsa.BrokerID) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%s-%d", c.addrPrefix, id)
}

// openBroker starts the broker of h on that machine's disk.
func (c *Cluster) openBroker(ctx context.Context, h *simulatedMachine) error {
	cfg := c.cfg.Broker
	cfg.ID, cfg.Dir, cfg.FS, cfg.Addr, cfg.Transport, cfg.Voters = h.id, h.dir, h.disk, c.brokerAddr(h.id), c.brokerTransport, c.voters
	cfg.InMemory = false // the machine has a simulated disk
	if cfg.FoundingDelay == 0 {
		cfg.FoundingDelay = -1 // Voters is never outdated
	}
	if cfg.Logger == nil {
		cfg.Logger = c.cfg.Logger
	}
	testhook.EditConfig(ctx, &cfg)
	b, err := samsa.Open(wallclock.NewContext(ctx, h.newClock()), cfg)
	if err != nil {
		return err
	}
	routerOf(b.Client()).SetTestHooks(c.hooks)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return errors.Join(errClosed, b.Close())
	}
	h.broker = b
	c.mu.Unlock()
	return nil
}

// Client returns the cluster's shared client. It is connected over the cluster's network rather
// than embedded in a broker, so it survives the failure of any broker. Every call returns the same
// client, and [Cluster.Close] closes it.
func (c *Cluster) Client() *samsa.Client { return c.client }

// Dial returns a new client with its own connections, for example to simulate a second process.
// [Cluster.Close] closes the client if the caller has not.
func (c *Cluster) Dial(ctx context.Context) (*samsa.Client, error) {
	return c.dialObserved(ctx, identity{})
}

func (c *Cluster) dialObserved(ctx context.Context, id identity) (*samsa.Client, error) {
	client, err := c.dial(ctx, id)
	if err != nil {
		return nil, err
	}
	routerOf(client).SetTestHooks(c.hooks)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, errors.Join(errClosed, client.Close())
	}
	c.dialedClients = append(c.dialedClients, client)
	c.mu.Unlock()
	return client, nil
}

// dialUnobserved returns a client that reports no activity and triggers no injected fault. The
// caller must close it.
func (c *Cluster) dialUnobserved(ctx context.Context) (*samsa.Client, error) {
	return c.dial(ctx, identity{exempt: true})
}

func (c *Cluster) dial(ctx context.Context, id identity) (*samsa.Client, error) {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return nil, errClosed
	}
	return c.dialThrough(ctx, identifiedTransport{c.brokerTransport, id}, c.cfg.Logger)
}

func (c *Cluster) dialThrough(ctx context.Context, t transport.Transport, logger *slog.Logger) (*samsa.Client, error) {
	var addrs []string
	for _, v := range c.voters {
		addrs = append(addrs, v.Addr)
	}
	return samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: t, Logger: logger})
}

func routerOf(client *samsa.Client) *cluster.Router { return unexported.Router(client) }

// Broker returns the broker with the given ID, or nil if it has been killed or does not exist.
// [Cluster.Restart] creates a new [samsa.Broker], so call Broker again after a restart.
func (c *Cluster) Broker(id samsa.BrokerID) *samsa.Broker {
	h, err := c.machineOf(id)
	if err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.broker
}

// Brokers returns the IDs of all brokers in ascending order, including those that are down.
func (c *Cluster) Brokers() []samsa.BrokerID {
	ids := make([]samsa.BrokerID, len(c.machines))
	for i, h := range c.machines {
		ids[i] = h.id
	}
	return ids
}

// Disk returns a broker's disk, through which a test can inject storage faults, or nil if the
// broker does not exist. The same disk is used across restarts of the broker.
func (c *Cluster) Disk(id samsa.BrokerID) *logtest.Disk {
	h, err := c.machineOf(id)
	if err != nil {
		return nil
	}
	return h.disk
}

func (c *Cluster) machineOf(id samsa.BrokerID) (*simulatedMachine, error) {
	if id < 1 || int(id) > len(c.machines) {
		return nil, fmt.Errorf("samsatest: there is no broker %d; the ids are 1 to %d", id, len(c.machines))
	}
	return c.machines[id-1], nil
}

// Close closes all clients and then all brokers. It returns the errors from closing the brokers,
// except for brokers that had already failed. Further calls do nothing.
func (c *Cluster) Close() error {
	c.mu.Lock()
	dialed, closed := c.dialedClients, c.closed
	c.closed = true
	c.mu.Unlock()
	if closed {
		return nil
	}
	defer openClusters.Add(-1)
	var errs []error
	var clients sync.WaitGroup // close clients first, so that consumers can leave their groups
	for _, client := range dialed {
		clients.Go(func() { _ = client.Close() }) // a test may end with records in flight
	}
	for _, h := range c.machines {
		if broker := c.Broker(h.id); broker != nil {
			clients.Go(func() { _ = broker.Client().Close() })
		}
	}
	clients.Wait()
	for _, h := range c.machines {
		if broker := c.Broker(h.id); broker != nil {
			failed := broker.Err() != nil // expected if the test broke the disk
			if err := broker.Close(); !failed {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
