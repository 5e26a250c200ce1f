package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/deadlines"
	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/internal/kafka/sasl"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Config configures a [Listener]. It mirrors the Config of package transport/kafka, which documents
// the fields.
type Config struct {
	Client       *samsa.Client
	Listener     net.Listener
	Advertise    string
	Peers        map[samsa.BrokerID]string
	TLS          *tls.Config
	Plain        bool
	Authenticate func(ctx context.Context, user, password string) error
	Secrets      func(user string) (sasl.Secret, error)
	VerifyToken  func(ctx context.Context, token string) (sasl.Identity, error)
	Authorize    func(samsa.Request) error
	AutoCreate   bool
	Logger       *slog.Logger

	DefaultPartitions int
}

// A Listener serves Kafka clients until it or its Samsa client is closed.
type Listener struct {
	cfg                 Config
	clientInternals     cluster.ClientInternals
	router              *cluster.Router
	advertisedAddrs     map[samsa.BrokerID]address // advertised addresses of all listeners, including this one under localBrokerID
	localBrokerID       samsa.BrokerID             // for a client from samsa.Dial, the ID of this address in Config.Peers, or else partition.NoBroker
	memory              *memoryBudget
	fetchBudget         *fetchbudget.Budget // memory for the records in Fetch responses
	connLimit           int
	decompressionBudget *log.Memory // memory budget for the batches that the listener decompresses
	fetchSessions       fetchSessionCache
	shareSessions       shareSessions
	failedBatches       failedBatches
	producerSerial      atomic.Uint64 // of the latest producer ID
	peerListeners       peerListenerCache
	recentTopics        recentTopics // empty without Config.AutoCreate
	loggedDenials       loggedDenials
	stopAdvertising     func() // makes other listeners stop sending clients here
	groups              *groups.Manager
	advertisedAPIs      []kmsg.ApiVersionsResponseApiKey

	ctx    context.Context // canceled when the listener stops
	cancel context.CancelFunc
	wg     sync.WaitGroup // all goroutines, including those of groups

	mu             sync.Mutex // guards the fields below
	conns          map[*conn]struct{}
	loggedWarnings map[string]bool // see shouldWarn
}

// An address is the advertised address of a listener.
type address struct {
	host string
	port int32
}

// Listen validates cfg and starts serving Kafka clients in the background.
func Listen(cfg Config) (*Listener, error) {
	memory := sysmem.Available()
	return listenWithBudgets(cfg, newScaledMemoryBudget(memory), fetchbudget.ForMemory(memory))
}

// listenWithBudgets is like Listen, but takes the budgets, and scales the other limits like memory.
func listenWithBudgets(cfg Config, memory *memoryBudget, fetchBudget *fetchbudget.Budget) (*Listener, error) {
	l := &Listener{
		cfg:                 cfg,
		memory:              memory,
		fetchBudget:         fetchBudget,
		connLimit:           min(2*maxConns/memory.divisor, maxConns), // a connection is cheap, and a refusal is not
		fetchSessions:       fetchSessionCache{maxPartitions: maxFetchSessionPartitions / memory.divisor},
		shareSessions:       shareSessions{maxWeight: maxFetchSessionPartitions / memory.divisor},
		decompressionBudget: log.NewMemory(0),
		conns:               make(map[*conn]struct{}),
		loggedWarnings:      make(map[string]bool),
	}
	if err := l.applyConfig(); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	l.ctx, l.cancel = context.WithCancel(l.router.Context())
	l.producerSerial.Store(rand.Uint64())
	l.advertisedAPIs = advertisedAPIs()
	test, inTest := cfg.Listener.(TestListener)
	l.groups = groups.NewManager(l.ctx, groups.Config{
		Router:         l.router,
		Logger:         l.cfg.Logger,
		IsCoordinator:  l.isGroupCoordinator,
		StartGoroutine: l.wg.Go,
		NoInitialDelay: inTest && !test.DelaysFirstRebalance(),
	})
	if inTest {
		test.Attach(l)
	}
	context.AfterFunc(l.ctx, func() { _ = cfg.Listener.Close() })
	l.stopAdvertising = l.router.RegisterListener()
	if cfg.AutoCreate {
		l.wg.Go(l.trackRecentTopics)
	}
	l.wg.Go(l.acceptLoop)
	return l, nil
}

// applyConfig validates l.cfg and initializes the fields that derive from it.
func (l *Listener) applyConfig() error {
	cfg := &l.cfg
	if cfg.Client == nil || cfg.Listener == nil {
		return errors.New("Config.Client and Config.Listener are needed")
	}
	if l.clientInternals = unexported.Client(cfg.Client); l.clientInternals.Router == nil {
		return errors.New("Config.Client is not from Broker.Client or samsa.Dial")
	}
	l.router, l.localBrokerID = l.clientInternals.Router, l.clientInternals.Home.Broker
	if l.router.IsKafka() {
		return fmt.Errorf("%w: Config.Client is connected to Apache Kafka; let your Kafka clients dial that directly", samsa.ErrUnsupported)
	}
	cfg.Logger = cmp.Or(cfg.Logger, l.router.Logger)
	cfg.guardCallbacks()
	if cfg.TLS == nil && !cfg.Plain && !isLocalAddr(cfg.Listener.Addr()) {
		return fmt.Errorf("%v is reached from other machines: set Config.TLS, or Config.Plain if the network is safe", cfg.Listener.Addr())
	}
	if cfg.Authenticate != nil && cfg.TLS == nil {
		return errors.New("Config.Authenticate gets passwords, which need TLS: set Config.TLS, or use Config.Secrets")
	}
	if cfg.VerifyToken != nil && cfg.TLS == nil && !cfg.Plain {
		return errors.New("Config.VerifyToken gets tokens, which need TLS: set Config.TLS, or Config.Plain if the network is safe")
	}
	if err := CheckDefaultPartitions(cfg.DefaultPartitions); err != nil {
		return fmt.Errorf("Config.DefaultPartitions: %w", err)
	}
	if cfg.Advertise == "" {
		if ap, err := netip.ParseAddrPort(cfg.Listener.Addr().String()); err == nil && ap.Addr().IsUnspecified() {
			return fmt.Errorf("Config.Advertise is needed, because clients cannot dial %v", ap)
		}
		cfg.Advertise = cfg.Listener.Addr().String()
	}
	l.advertisedAddrs = make(map[samsa.BrokerID]address)
	for id, text := range cfg.Peers {
		if id < 1 {
			return fmt.Errorf("Config.Peers names broker %d; broker ids begin at 1", id)
		}
		addr, err := parseAddress(text)
		if err != nil {
			return fmt.Errorf("Config.Peers of broker %d: %w", id, err)
		}
		l.advertisedAddrs[id] = addr
	}
	cfg.Peers = nil // do not retain the caller's map
	addr, err := parseAddress(cfg.Advertise)
	if err != nil {
		return fmt.Errorf("Config.Advertise: %w", err)
	}
	for _, id := range slices.Sorted(maps.Keys(l.advertisedAddrs)) {
		if l.localBrokerID == partition.NoBroker && l.advertisedAddrs[id] == addr {
			l.localBrokerID = id // otherwise clients would see this listener under two IDs
		}
	}
	l.advertisedAddrs[l.localBrokerID] = addr
	return nil
}

func parseAddress(text string) (address, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return address{}, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 || host == "" {
		return address{}, fmt.Errorf("%q is not host:port with a port from 1 to 65535", text)
	}
	return address{host, int32(n)}, nil
}

// isLocalAddr reports whether a is reachable only from this machine.
func isLocalAddr(a net.Addr) bool {
	if a.Network() == "unix" {
		return true
	}
	ap, err := netip.ParseAddrPort(a.String())
	return err == nil && ap.Addr().IsLoopback()
}

// Addr returns the address that clients dial: Config.Advertise, or else the address of
// Config.Listener.
func (l *Listener) Addr() string { return l.cfg.Advertise }

// Close closes all connections and waits for the listener's goroutines to exit. A second call has
// no effect.
//
// The order matters. Clients are first directed to other listeners. Group members then leave, if
// they have to, while their heartbeats can still be sent. Only then is the context canceled.
func (l *Listener) Close() error {
	l.stopAdvertising()
	l.groups.Drain(func() bool { return len(l.advertisedBrokers()) == 1 })
	l.cancel()
	l.wg.Wait()
	l.memory.dropIdleBuffers()
	return nil
}

// acceptLoop accepts connections until the listener stops. It backs off after errors.
func (l *Listener) acceptLoop() {
	defer l.stopAdvertising()
	for backoff := time.Millisecond; ; {
		c, err := l.cfg.Listener.Accept()
		switch {
		case l.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			if err == nil {
				_ = c.Close()
			}
			return
		case err != nil: // for example, too many open files
			l.cfg.Logger.Error("connection not accepted", "error", err)
			sleep.For(l.ctx, backoff)
			backoff = min(2*backoff, time.Second)
		default:
			backoff = time.Millisecond
			l.startConn(deadlines.Ensure(c))
		}
	}
}

// startConn serves a new connection in its own goroutine, or closes it if too many are open.
func (l *Listener) startConn(socket net.Conn) {
	c := newConn(l, socket)
	l.mu.Lock()
	full := len(l.conns) >= l.connLimit
	if !full {
		l.conns[c] = struct{}{}
		l.wg.Add(1)
	}
	l.mu.Unlock()
	if full {
		l.cfg.Logger.Warn("connection refused; too many are open", "remote", socket.RemoteAddr().String(), "limit", l.connLimit,
			"remedy", "find the client that opens too many connections")
		_ = socket.Close()
		return
	}
	go func() {
		defer l.wg.Done()
		defer func() {
			l.mu.Lock()
			delete(l.conns, c)
			l.mu.Unlock()
		}()
		c.run(l.ctx)
	}()
}
