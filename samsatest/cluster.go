package samsatest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// A Config describes a cluster. The zero value is three brokers in memory.
type Config struct {
	// Brokers is the number of brokers. All of them are voters.
	//
	// Zero means 3.
	Brokers int

	// Dir is the directory for the data of all brokers. Broker 1 uses Dir/1, broker 2 uses
	// Dir/2, and so on.
	//
	// Empty means memory.
	Dir string

	// Broker is the configuration of every broker. The cluster sets the fields ID, Dir, FS,
	// Addr, Transport and Voters itself.
	Broker samsa.Config

	// TCP connects brokers and clients by sockets on the loopback interface, as in production. All
	// faults of the cluster work there too. A testing/synctest bubble cannot have such a cluster.
	//
	// False means a network in memory, which is faster.
	TCP bool

	// Logger receives the messages of brokers and clients. If Broker.Logger is set, the brokers
	// use that one.
	//
	// Nil means silence.
	Logger *slog.Logger
}

// A Cluster has several brokers in this process. Its methods may be called at any time, from
// any goroutine. Only calls that name the same broker must not overlap.
type Cluster struct {
	cfg     Config
	network *transport.Network  // decides about faults
	carrier transport.Transport // network, or sockets that obey it
	voters  []samsa.Voter
	mistake func(error) // reports a mistake of the test in a call that returns no error

	mu     sync.Mutex // guards all below
	hosts  []*host
	client *samsa.Client // dialled; what Client returns
	dialed []*samsa.Client
	closed bool
}

// A host is the place of one broker. Its disk stays when the broker ends.
type host struct {
	id     samsa.BrokerID
	dir    string
	disk   *logtest.Disk
	broker *samsa.Broker // nil while it is down
}

// errDown is the error of every call to the disk of a killed broker.
var errDown = errors.New("samsatest: the broker was killed")

// errClosed is the error of opening a broker or a client in a closed cluster.
var errClosed = fmt.Errorf("samsatest: cluster: %w", samsa.ErrClosed)

// New makes a cluster and waits until all its brokers are ready. Close it when you no longer
// need it.
func New(ctx context.Context, cfg Config) (*Cluster, error) {
	if cfg.Brokers == 0 {
		cfg.Brokers = 3
	}
	if cfg.Brokers < 0 {
		return nil, fmt.Errorf("samsatest: Brokers is %d; give 1 or more, or 0 for 3 brokers", cfg.Brokers)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Broker.Assignors = maps.Clone(cfg.Broker.Assignors) // Restart reads it again
	c := &Cluster{cfg: cfg, network: transport.NewNetwork()}
	c.mistake = func(err error) { cfg.Logger.Error("fault has no effect", "error", err) }
	c.carrier = c.network
	if cfg.TCP {
		c.carrier = newSockets(c.network)
	}
	for i := range cfg.Brokers {
		id := samsa.BrokerID(i + 1)
		c.voters = append(c.voters, quorum.Voter{ID: id, Addr: addr(id)})
		h := &host{id: id, dir: "samsa"}
		under := log.FS(log.NewMemFS())
		if cfg.Dir != "" {
			h.dir, under = filepath.Join(cfg.Dir, fmt.Sprint(id)), log.OS()
		}
		h.disk = logtest.NewDisk(under)
		c.hosts = append(c.hosts, h)
	}
	for _, h := range c.hosts {
		if err := c.open(ctx, h); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	for _, h := range c.hosts {
		if err := h.broker.Ready(ctx); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	var err error
	if c.client, err = c.Dial(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// Start makes a cluster of n brokers in memory for a test. If that fails, so does the test.
// When the test ends, Start closes the cluster. If goroutines of Samsa are left then, the test
// fails. It also fails if a fault names a broker that does not exist.
func Start(t testing.TB, n int) *Cluster {
	t.Helper()
	before := ours()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	c, err := New(ctx, Config{Brokers: n})
	if err != nil {
		t.Fatalf("samsatest: %v", err)
	}
	c.mistake = func(err error) { t.Error(err) }
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("samsatest: close: %v", err)
		}
		for try := 0; ; try++ {
			left := ours()
			if len(left) <= len(before) {
				return
			}
			if try == 100 {
				t.Errorf("samsatest: %d goroutines of Samsa are left, %d before; one is\n%s", len(left), len(before), left[len(left)-1])
				return
			}
			time.Sleep(10 * time.Millisecond) // they have been told to end, and do
		}
	})
	return c
}

// ours returns the stacks of the goroutines that Samsa started.
func ours() []string {
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	return slices.DeleteFunc(strings.Split(string(buf), "\n\n"), func(stack string) bool {
		_, by, ok := strings.Cut(stack, "\ncreated by ")
		return !ok || !strings.HasPrefix(by, "github.com/samsalog/samsa") || strings.Contains(by, "_test.go")
	})
}

// addr returns a broker's address. Dialled clients have none, and their id is 0.
func addr(id samsa.BrokerID) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("broker-%d", id)
}

func (c *Cluster) open(ctx context.Context, h *host) error {
	cfg := c.cfg.Broker
	cfg.ID, cfg.Dir, cfg.FS, cfg.Addr, cfg.Transport, cfg.Voters = h.id, h.dir, h.disk, addr(h.id), c.carrier, c.voters
	if cfg.Logger == nil {
		cfg.Logger = c.cfg.Logger
	}
	b, err := samsa.Open(ctx, cfg)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return errors.Join(errClosed, b.Close())
	}
	h.broker = b
	c.mu.Unlock()
	return nil
}

// Client returns a client of the cluster. Every call returns the same one. It survives the
// death of any broker. [Cluster.Close] closes it.
func (c *Cluster) Client() *samsa.Client { return c.client }

// Dial returns a new client with connections of its own. If you do not close it,
// [Cluster.Close] does.
func (c *Cluster) Dial(ctx context.Context) (*samsa.Client, error) {
	var addrs []string
	for _, v := range c.voters {
		addrs = append(addrs, v.Addr)
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: c.carrier, Logger: c.cfg.Logger})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, errors.Join(errClosed, client.Close())
	}
	c.dialed = append(c.dialed, client)
	c.mu.Unlock()
	return client, nil
}

// Broker returns a broker. If the broker is down or does not exist, Broker returns nil.
func (c *Cluster) Broker(id samsa.BrokerID) *samsa.Broker {
	h, err := c.host(id)
	if err != nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.broker
}

// Brokers returns the ids of all brokers, including those that are down.
func (c *Cluster) Brokers() []samsa.BrokerID {
	ids := make([]samsa.BrokerID, len(c.hosts))
	for i, h := range c.hosts {
		ids[i] = h.id
	}
	return ids
}

// Disk returns the disk of a broker. It stays the same when the broker is killed and restarted.
// If the broker does not exist, Disk returns nil.
func (c *Cluster) Disk(id samsa.BrokerID) *logtest.Disk {
	h, err := c.host(id)
	if err != nil {
		return nil
	}
	return h.disk
}

func (c *Cluster) host(id samsa.BrokerID) (*host, error) {
	if id < 1 || int(id) > len(c.hosts) {
		return nil, fmt.Errorf("samsatest: there is no broker %d; the ids are 1 to %d", id, len(c.hosts))
	}
	return c.hosts[id-1], nil
}

// Close closes all clients and brokers. A second call has no effect.
func (c *Cluster) Close() error {
	c.mu.Lock()
	dialed, closed := c.dialed, c.closed
	c.closed = true
	c.mu.Unlock()
	if closed {
		return nil
	}
	var errs []error
	var clients sync.WaitGroup // consumers leave their groups while all brokers still serve
	for _, client := range dialed {
		clients.Go(func() { _ = client.Close() }) // a test may end with records in flight
	}
	for _, h := range c.hosts {
		if broker := c.Broker(h.id); broker != nil {
			clients.Go(func() { _ = broker.Client().Close() })
		}
	}
	clients.Wait()
	for _, h := range c.hosts {
		if broker := c.Broker(h.id); broker != nil {
			failed := broker.Err() != nil // a test that broke its disk knows
			if err := broker.Close(); !failed {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
