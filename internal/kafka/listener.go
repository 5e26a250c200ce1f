package kafka

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
)

// A Config says how a [Listener] serves Kafka's clients.
type Config struct {
	// Client reaches the cluster. Use the client of a broker in this process: it ends with the broker, and
	// so does the listener. A client from samsa.Dial works too.
	//
	// Each request goes through this client, and the brokers see only its identity. See Authorize.
	Client *samsa.Client

	// Listener accepts the connections of Kafka's clients. The [Listener] closes it.
	Listener net.Listener

	// Advertise is the address, as host:port, that clients dial after their first request. All clients
	// must be able to reach it.
	//
	// Empty means the address of Listener, which must then have a host.
	Advertise string

	// Peers are the advertised addresses of the listeners at other brokers. Clients then connect to the
	// listener at each partition's leader, and can go on if this process dies. Give it whenever brokers
	// run in several processes.
	//
	// Clients hear of a peer if it is open and works through the Client of its own broker. If this Client is
	// from samsa.Dial, they hear of each peer with a running broker.
	//
	// Empty means that clients know this listener alone.
	Peers map[samsa.BrokerID]string

	// TLS encrypts connections. If it verifies client certificates, the first name of a certificate is
	// the client's name.
	//
	// Nil means no encryption. Then Listener must have a loopback address, unless Plain is true.
	TLS *tls.Config

	// Plain permits connections without encryption from other machines.
	Plain bool

	// Authenticate returns an error if a user does not have that password. Clients then must log in with
	// SASL PLAIN, which needs TLS. Calls overlap.
	//
	// Nil means that passwords are checked with Secrets.
	Authenticate func(ctx context.Context, user, password string) error

	// Secrets returns what [NewSecret] has made of a user's password, or an error if there is no such user.
	// Clients then must log in with SASL SCRAM-SHA-256, SCRAM-SHA-512 or, with TLS, PLAIN. Calls overlap.
	//
	// Nil means that SCRAM is not offered. If Authenticate and VerifyToken are nil too, clients need not log in.
	Secrets func(user string) (Secret, error)

	// VerifyToken returns what a client's token proves, or an error if it is not valid. Clients may then log in with
	// SASL OAUTHBEARER. It needs TLS, unless Plain is true. A token is often a JWT: check its signature, issuer,
	// audience and time. Calls overlap.
	//
	// Nil means that OAUTHBEARER is not offered.
	VerifyToken func(ctx context.Context, token string) (Identity, error)

	// Authorize returns an error if a client must not do what it asks for. Request.Peer has the name that
	// the client has proved by SASL or its certificate. Calls overlap.
	//
	// Nil means samsa.Config.Authorize of the broker that Client belongs to. A client from samsa.Dial
	// belongs to none. Then each Kafka client may do what Client may do.
	Authorize func(samsa.Request) error

	// AutoCreate creates a topic with default settings when a client asks for one that does not exist. Kafka
	// does so by default. The name may be a typing error.
	//
	// False means that the client gets an error.
	AutoCreate bool

	// Logger receives what an operator should know.
	//
	// Nil means silence.
	Logger *slog.Logger
}

// A Listener serves Kafka's clients until it is closed, or until its Client ends.
type Listener struct {
	cfg      Config
	behind   cluster.Behind
	router   *cluster.Router
	nodes    map[samsa.BrokerID]address // of all listeners; this one has the id self
	self     samsa.BrokerID
	room     *room
	decoding *log.Memory // bounds the batches that the listener decompresses itself
	slots    slots
	peers    peers
	withdraw func() // tells clients, by the listeners at other brokers, that this one accepts no more connections
	name     string // random; the ids of this listener's members begin with it

	ctx   context.Context // ends with the listener
	end   context.CancelFunc
	ended sync.WaitGroup // connections and members

	mu       sync.Mutex // guards all below
	conns    map[*conn]struct{}
	members  map[string]*member  // by the id that the client knows
	stewards map[string]*steward // by their groups
	closing  bool                // there are no new members
	fenced   map[string]bool     // ids of members that have lost their instance to another client
	warned   map[string]bool     // clients and topics with keys in unexpected partitions
}

// An address is where clients reach a listener.
type address struct {
	host string
	port int32
}

// Listen begins to serve Kafka's clients.
func Listen(cfg Config) (*Listener, error) { return listen(cfg, maxRoom) }

// listen bounds the memory of requests and answers.
func listen(cfg Config, memory int) (*Listener, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	l := &Listener{cfg: cfg, room: newRoom(memory), name: rand.Text(), conns: make(map[*conn]struct{}), members: make(map[string]*member), stewards: make(map[string]*steward), fenced: make(map[string]bool), warned: make(map[string]bool)}
	l.decoding = log.NewMemory(0)
	if err := l.prepare(); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	l.ctx, l.end = context.WithCancel(l.router.Context())
	context.AfterFunc(l.ctx, func() { _ = cfg.Listener.Close() })
	l.withdraw = l.router.Listens()
	l.ended.Go(l.accept)
	return l, nil
}

// prepare checks the configuration.
func (l *Listener) prepare() error {
	cfg := &l.cfg
	if cfg.Client == nil || cfg.Listener == nil {
		return errors.New("Config.Client and Config.Listener are needed")
	}
	if l.behind = cluster.Of(cfg.Client); l.behind.Router == nil {
		return errors.New("Config.Client is not from Broker.Client or samsa.Dial")
	}
	l.router, l.self = l.behind.Router, l.behind.Home.Broker
	l.behind.Home = group.Home{} // the listener's members outlive the broker, because their clients go to other listeners
	if cfg.TLS == nil && !cfg.Plain && !local(cfg.Listener.Addr()) {
		return fmt.Errorf("%v is reached from other machines: set Config.TLS, or Config.Plain if the network is safe", cfg.Listener.Addr())
	}
	if cfg.Authenticate != nil && cfg.TLS == nil {
		return errors.New("Config.Authenticate gets passwords, which need TLS: set Config.TLS, or use Config.Secrets")
	}
	if cfg.VerifyToken != nil && cfg.TLS == nil && !cfg.Plain {
		return errors.New("Config.VerifyToken gets tokens, which need TLS: set Config.TLS, or Config.Plain if the network is safe")
	}
	if cfg.Advertise == "" {
		if ap, err := netip.ParseAddrPort(cfg.Listener.Addr().String()); err == nil && ap.Addr().IsUnspecified() {
			return fmt.Errorf("Config.Advertise is needed, because clients cannot dial %v", ap)
		}
		cfg.Advertise = cfg.Listener.Addr().String()
	}
	l.nodes = make(map[samsa.BrokerID]address)
	for id, text := range cfg.Peers {
		if id < 1 {
			return fmt.Errorf("Config.Peers names broker %d; broker ids begin at 1", id)
		}
		at, err := parseAddress(text)
		if err != nil {
			return fmt.Errorf("Config.Peers of broker %d: %w", id, err)
		}
		l.nodes[id] = at
	}
	cfg.Peers = nil // the map belongs to the caller
	at, err := parseAddress(cfg.Advertise)
	if err != nil {
		return fmt.Errorf("Config.Advertise: %w", err)
	}
	l.nodes[l.self] = at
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

// local reports whether only this machine reaches an address.
func local(a net.Addr) bool {
	if a.Network() == "unix" {
		return true
	}
	ap, err := netip.ParseAddrPort(a.String())
	return err == nil && ap.Addr().IsLoopback()
}

// Addr returns the address that clients dial: Config.Advertise, or that of Config.Listener.
func (l *Listener) Addr() string { return l.cfg.Advertise }

// Close ends all connections. Clients go on with the listeners of other processes, and their consumers stay in their groups
// meanwhile. If there is no other listener, Close takes the consumers out of their groups, so that others get the partitions at
// once. The partitions of a client with a group.instance.id wait for it. Call Close before Broker.Shutdown. A second call has
// no effect.
func (l *Listener) Close() error {
	l.withdraw()
	l.mu.Lock()
	l.closing = true
	members := make([]*member, 0, len(l.members))
	for _, m := range l.members {
		members = append(members, m)
	}
	l.mu.Unlock()
	if len(members) > 0 && len(l.online()) == 1 {
		var leaving sync.WaitGroup
		for _, m := range members {
			if !m.stays() {
				leaving.Go(func() { m.pause(farewell) })
			}
		}
		leaving.Wait()
	}
	l.end()
	l.mu.Lock()
	stewards := slices.Collect(maps.Values(l.stewards))
	l.mu.Unlock()
	for _, s := range stewards {
		s.end(notCoordinator)
	}
	l.ended.Wait()
	return nil
}

// farewell is how long Close waits until coordinators have heard of the members that leave.
const farewell = time.Second

// accept serves one connection after another.
func (l *Listener) accept() {
	defer l.withdraw()
	for pause := time.Millisecond; ; {
		c, err := l.cfg.Listener.Accept()
		switch {
		case l.ctx.Err() != nil || errors.Is(err, net.ErrClosed):
			if err == nil {
				_ = c.Close()
			}
			return
		case err != nil: // such as too many open files
			l.cfg.Logger.Error("connection not accepted", "error", err)
			select {
			case <-time.After(pause):
			case <-l.ctx.Done():
			}
			pause = min(2*pause, time.Second)
		default:
			pause = time.Millisecond
			l.admit(c)
		}
	}
}

// admit serves a connection, unless there are too many.
func (l *Listener) admit(socket net.Conn) {
	c := newConn(l, socket)
	l.mu.Lock()
	full := len(l.conns) >= maxConns
	if !full {
		l.conns[c] = struct{}{}
		l.ended.Add(1)
	}
	l.mu.Unlock()
	if full {
		l.cfg.Logger.Warn("connection refused; too many are open", "remote", socket.RemoteAddr().String(), "limit", maxConns)
		_ = socket.Close()
		return
	}
	go func() {
		defer l.ended.Done()
		defer func() {
			l.mu.Lock()
			delete(l.conns, c)
			l.mu.Unlock()
		}()
		c.run(l.ctx)
	}()
}
