package tcp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/deadlines"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/transport"
)

// Config configures a [TCP] transport. The zero value is valid, and connects processes on one
// machine without encryption.
type Config struct {
	// Listener accepts connections for the first node that joins with an address. That node takes
	// ownership of the listener and closes it. Any later node listens on its own address.
	//
	// If nil, every node listens on its own address.
	Listener net.Listener

	// Dial opens the connection to the node at addr, for example through a tunnel or a Unix socket.
	// Without TLS and Plain, a TCP connection that it returns must be on the loopback interface.
	//
	// Dial is called concurrently, also for one address, and must return once ctx is done. If it
	// returns a [*net.DNSError] without IsNotFound, it is called again with the remote IP address
	// and port of the last connection to addr that worked. That does not happen if the port differs
	// from the one in addr, as it does with a proxy.
	//
	// Its connections, like those of Listener, need not support deadlines.
	//
	// If nil, addr is dialed over TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// TLS enables mutual TLS. It returns a configuration with this process's certificate and the
	// certificate authorities that it trusts. It is called for every new connection, so
	// certificates can be rotated without a restart. [Files] returns an implementation that reads
	// PEM files.
	//
	// If TLS returns both a configuration and an error, the node logs the error and uses the
	// configuration.
	//
	// If nil, connections are neither encrypted nor authenticated.
	TLS func() (*tls.Config, error)

	// BrokerName is a DNS name that appears in every broker's certificate and in no client's. A
	// peer must present a certificate with exactly this name to act as a broker.
	//
	// If empty, it is taken from this process's certificate, if the command "samsa certs" has issued
	// that. Otherwise a broker's certificate must name the host in its address instead, and any
	// certificate that names that host can act as that broker.
	BrokerName string

	// StrictNames applies if there is no BrokerName. It requires a broker's certificate to contain its
	// host exactly, rather than match it with a wildcard. Without it, any holder of a certificate for
	// *.example.com can act as the broker b.example.com.
	//
	// If false, a wildcard match is accepted and logged as a warning.
	StrictNames bool

	// Plain allows connections to and from other machines without TLS. Anyone who can reach the
	// port can then read and modify all data.
	//
	// If false and TLS is nil, connections are restricted to the loopback interface.
	Plain bool

	// Silence is how long a peer may send nothing, while calls are in flight, before the connection
	// is considered broken. Live peers respond to pings, so it does not limit how long a handler
	// may run. Idle connections are checked less often.
	//
	// Zero means 3 s. Any other value must be at least 30 ms.
	Silence time.Duration

	// RequestBytes limits the memory used by requests that a node has received but not finished
	// handling, across all of its connections. A quarter is reserved for small requests, an eighth
	// for requests that read records, and the remainder for requests that write records.
	//
	// Zero means 64 MiB. In a process with less than 2 GiB of memory, the part for writes then shrinks
	// in proportion, down to 5 MiB.
	//
	// With 256 MiB of memory, the default is thus 29 MiB. The batches that share one request may take 4 to 32 MiB, by the
	// same rule, and any more are resent alone. The broker has another 12 to 96 MiB for decompression, and at least 16 MiB
	// for the responses to fetches.
	RequestBytes int

	// MaxMessage is the size in bytes of the largest request or response that a node accepts.
	//
	// Zero means 80 MiB, which is enough for the largest record batch. The maximum is 1 GiB.
	MaxMessage int

	// Logger receives connection failures and certificate problems.
	//
	// If nil, nothing is logged.
	Logger *slog.Logger
}

// TCP is a [transport.Transport] whose nodes communicate over TCP. Create one with [New]. It does
// not need to be closed, and holds no resources once its nodes are closed.
type TCP struct {
	cfg      Config
	identity tlsIdentity

	processMemory      int64 // sizes each node's budget for fetch responses
	writeBudgetDivisor int
	maxIncomingConns   int // of a node; beyond it, only nodes with an address may connect

	// Tests replace dial and netListen with an in-memory network.
	dial      func(ctx context.Context, addr string) (net.Conn, error)
	netListen func(addr string) (net.Listener, error)

	warnedWildcardCerts sync.Map // set of the wildcard certificate names that have already been logged

	mu       sync.Mutex
	listener net.Listener // Config.Listener, or nil once a node has taken it
}

const (
	defaultKeepaliveTimeout   = 3 * time.Second
	minKeepaliveTimeout       = 30 * time.Millisecond
	defaultRequestBudgetBytes = 64 << 20
	defaultMaxMessageBytes    = 80 << 20
	memoryPerIncomingConn     = 256 << 10 // sizes maxIncomingConns; several times the use of an idle connection
	minIncomingConns          = 1024
	maxAddrLen                = 1 << 10
)

// New validates cfg and returns a TCP transport. It does not open connections or start goroutines.
func New(cfg Config) (*TCP, error) {
	if cfg.Silence < 0 || cfg.RequestBytes < 0 || cfg.MaxMessage < 0 || cfg.MaxMessage > 1<<30 {
		return nil, fmt.Errorf("tcp: Silence is %v, RequestBytes is %d, MaxMessage is %d; give values from 0 up, and at most 1 GiB as MaxMessage",
			cfg.Silence, cfg.RequestBytes, cfg.MaxMessage)
	}
	if cfg.Silence > 0 && cfg.Silence < minKeepaliveTimeout {
		return nil, fmt.Errorf("tcp: Silence is %v; give at least %v", cfg.Silence, minKeepaliveTimeout)
	}
	if cfg.Silence == 0 {
		cfg.Silence = defaultKeepaliveTimeout
	}
	memory, divisor := sysmem.Available(), 1
	if cfg.RequestBytes == 0 {
		cfg.RequestBytes, divisor = defaultRequestBudgetBytes, sysmem.BudgetDivisor(memory)
	}
	if cfg.MaxMessage == 0 {
		cfg.MaxMessage = defaultMaxMessageBytes
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	t := &TCP{cfg: cfg, listener: cfg.Listener, identity: tlsIdentity{loadTLSConfig: cfg.loadTLS, brokerName: cfg.BrokerName, logger: cfg.Logger}}
	t.processMemory = memory
	t.writeBudgetDivisor, t.maxIncomingConns = divisor, int(max(memory/memoryPerIncomingConn, minIncomingConns))
	if cfg.BrokerName == "" {
		t.identity.inferredName = new(atomic.Pointer[string])
	}
	t.dial = t.dialTCP
	t.netListen = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	if cfg.Dial != nil {
		t.dial = t.dialCustom
	}
	return t, nil
}

type ownLookupKey struct{}

// withOwnLookup returns a context whose dial does not share its lookup with other dials. A resolver
// merges concurrent lookups of a name, so an extended dial that waits for a lost DNS response would
// otherwise stall the regular dials too.
func withOwnLookup(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownLookupKey{}, true)
}

// dialTCP is the default for Config.Dial.
func (t *TCP) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	if t.loopbackOnly() {
		d.ControlContext = func(_ context.Context, _, address string, _ syscall.RawConn) error { return requireLoopback(address) }
	}
	if r := net.DefaultResolver; r != nil && ctx.Value(ownLookupKey{}) != nil {
		d.Resolver = &net.Resolver{PreferGo: r.PreferGo, StrictErrors: r.StrictErrors, Dial: r.Dial}
	}
	return d.DialContext(ctx, "tcp", addr)
}

// dialCustom calls Config.Dial, and returns its panic as an error.
func (t *TCP) dialCustom(ctx context.Context, addr string) (conn net.Conn, err error) {
	defer callback.Recover("tcp.Config.Dial", &err)
	if conn, err = t.cfg.Dial(ctx, addr); err != nil {
		return nil, err
	}
	if at, ok := conn.RemoteAddr().(*net.TCPAddr); ok && t.loopbackOnly() && !at.IP.IsLoopback() {
		conn.Close()
		return nil, requireLoopback(at.String())
	}
	return deadlines.Ensure(conn), nil
}

// loopbackOnly reports whether connections are restricted to the loopback interface.
func (t *TCP) loopbackOnly() bool { return t.cfg.TLS == nil && !t.cfg.Plain }

var errNotLoopback = errors.New("the address is not on the loopback interface; set Config.TLS to leave this machine")

// requireLoopback returns an error unless the host in address is a loopback IP address.
func requireLoopback(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return fmt.Errorf("%s: %w", address, errNotLoopback)
	}
	return nil
}

// Join implements [transport.Transport]. A non-empty addr must be a host:port that other processes
// can dial, so port 0 and unspecified hosts such as 0.0.0.0 are rejected. With [Config.TLS], Join
// also returns an error if other nodes would reject this node's certificate.
func (t *TCP) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	switch {
	case addr == "" && handler != nil:
		return nil, errors.New("tcp: join: a handler needs an address")
	case addr != "" && handler == nil:
		return nil, fmt.Errorf("tcp: join %q: an address needs a handler", addr)
	case addr == "":
		if t.cfg.TLS != nil {
			if err := t.identity.verifyOwnCertificate("", t.identity.baseConfig); err != nil {
				return nil, fmt.Errorf("tcp: TLS: %w", err)
			}
		}
		n := newNode(t, "", nil, nil)
		n.watchCertificate()
		return n, nil
	}
	if err := checkDialable(string(addr)); err != nil {
		return nil, fmt.Errorf("tcp: join %q: %w", addr, err)
	}
	if t.cfg.TLS != nil {
		if err := t.checkOwnCertificate(addr); err != nil { // fail at startup rather than on the first connection
			return nil, fmt.Errorf("tcp: join %q: TLS: %w", addr, err)
		}
	}
	ln, err := t.listen(string(addr))
	if err != nil {
		return nil, fmt.Errorf("tcp: join %q: %w", addr, err)
	}
	n := newNode(t, addr, handler, ln)
	n.wg.Go(n.acceptLoop)
	n.watchCertificate()
	return n, nil
}

// checkDialable returns an error if addr is not a host and port that another process could dial.
func checkDialable(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if ip := net.ParseIP(host); err != nil || number == 0 || host == "" || ip != nil && ip.IsUnspecified() || len(addr) > maxAddrLen {
		return errors.New("other processes cannot dial it; give the host and the port at which they reach this one")
	}
	return nil
}

// listen takes the configured listener if it is still unused, and otherwise listens on addr.
func (t *TCP) listen(addr string) (net.Listener, error) {
	t.mu.Lock()
	ln := t.listener
	t.listener = nil
	t.mu.Unlock()
	if ln == nil {
		var err error
		ln, err = t.netListen(addr)
		if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, errWindowsAddrInUse) {
			return nil, fmt.Errorf("%w: %w", transport.ErrInUse, err)
		}
		if err != nil {
			return nil, err
		}
	}
	if at, ok := ln.Addr().(*net.TCPAddr); ok && t.loopbackOnly() && !at.IP.IsLoopback() {
		ln.Close()
		return nil, requireLoopback(at.String())
	}
	return ln, nil
}

// Windows uses its own error numbers for these conditions. No other system uses these values, so
// they need no build constraint.
const (
	errWindowsAddrInUse   = syscall.Errno(10048) // WSAEADDRINUSE
	errWindowsConnRefused = syscall.Errno(10061) // WSAECONNREFUSED
)
