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
	"syscall"
	"time"

	"github.com/samsalog/samsa/transport"
)

// A Config says how nodes connect. The zero value connects processes of one machine.
type Config struct {
	// Listener accepts connections for the first node with an address that joins. The node closes
	// it. Any further node listens at its own address.
	//
	// Nil: each node listens at its own address.
	Listener net.Listener

	// TLS returns the certificate of this process and the authorities that it trusts. It is called for
	// each connection, so that certificates can change. [Files] reads them from files. Both sides of a
	// connection show a certificate. If TLS returns an error beside a configuration, the node logs the
	// error and uses the configuration.
	//
	// Nil: connections are not encrypted.
	TLS func() (*tls.Config, error)

	// BrokerName is a DNS name that the certificate of each broker has, and that of no client. Without
	// it, any certificate that names the host of a broker can act as that broker.
	//
	// Empty: the certificate of a broker names the host of its address.
	BrokerName string

	// StrictNames requires the certificate of a broker to have its name exactly. Otherwise any holder
	// of a certificate such as *.example.com can act as the broker b.example.com.
	//
	// False: a wildcard matches, and the node logs a warning.
	StrictNames bool

	// Plain allows connections to other machines without TLS. Anyone who reaches the port can then read
	// and change all data.
	//
	// False: without TLS, connections stay on the loopback interface.
	Plain bool

	// Silence is how long another node may send nothing before its connection counts as broken. A
	// node that is there answers a ping.
	//
	// Zero means 3 s.
	Silence time.Duration

	// RequestBytes limits the memory for requests that a node has received and not yet handled, for
	// all connections together. A quarter of it is for small requests, and an eighth for requests to read.
	//
	// Zero means 64 MiB.
	RequestBytes int

	// MaxMessage is the size of the largest message that a node accepts, in bytes.
	//
	// Zero means 80 MiB, which is enough for the largest batch.
	MaxMessage int

	// Logger takes what happens to connections.
	//
	// Nil is silent.
	Logger *slog.Logger
}

// A TCP makes nodes that call one another over TCP. It holds nothing after its nodes have closed.
type TCP struct {
	cfg Config
	id  identity

	// Tests replace these two by a network in memory.
	dial func(ctx context.Context, addr string) (net.Conn, error)
	open func(addr string) (net.Listener, error)

	wildcards sync.Map // names of the wildcard certificates that were logged

	mu       sync.Mutex
	listener net.Listener // until a node has taken it
}

const (
	defaultSilence      = 3 * time.Second
	leastSilence        = 30 * time.Millisecond
	defaultRequestBytes = 64 << 20
	defaultMaxMessage   = 80 << 20
	maxAddr             = 1 << 10
)

// New returns a transport over TCP. It opens no connection and starts no goroutine.
func New(cfg Config) (*TCP, error) {
	if cfg.Silence < 0 || cfg.RequestBytes < 0 || cfg.MaxMessage < 0 || cfg.MaxMessage > 1<<30 {
		return nil, fmt.Errorf("tcp: Silence is %v, RequestBytes is %d, MaxMessage is %d; give values from 0 up, and at most 1 GiB as MaxMessage",
			cfg.Silence, cfg.RequestBytes, cfg.MaxMessage)
	}
	if cfg.Silence > 0 && cfg.Silence < leastSilence {
		return nil, fmt.Errorf("tcp: Silence is %v; give at least %v", cfg.Silence, leastSilence)
	}
	if cfg.Silence == 0 {
		cfg.Silence = defaultSilence
	}
	if cfg.RequestBytes == 0 {
		cfg.RequestBytes = defaultRequestBytes
	}
	if cfg.MaxMessage == 0 {
		cfg.MaxMessage = defaultMaxMessage
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	t := &TCP{cfg: cfg, listener: cfg.Listener, id: identity{tls: cfg.TLS, brokerName: cfg.BrokerName, logger: cfg.Logger}}
	d := &net.Dialer{}
	if t.local() {
		d.ControlContext = func(_ context.Context, _, address string, _ syscall.RawConn) error { return onlyLoopback(address) }
	}
	t.dial = func(ctx context.Context, addr string) (net.Conn, error) { return d.DialContext(ctx, "tcp", addr) }
	t.open = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	return t, nil
}

// local reports whether connections must stay on this machine.
func (t *TCP) local() bool { return t.cfg.TLS == nil && !t.cfg.Plain }

// errNotLoopback says how to leave the machine.
var errNotLoopback = errors.New("the address is not on the loopback interface; set Config.TLS to leave this machine")

// onlyLoopback refuses the address of a socket that is not on the loopback interface.
func onlyLoopback(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return fmt.Errorf("%s: %w", address, errNotLoopback)
	}
	return nil
}

// Join implements [transport.Transport]. Other processes must be able to dial addr, so it has a host
// and a port.
func (t *TCP) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	switch {
	case addr == "" && handler != nil:
		return nil, errors.New("tcp: join: a handler needs an address")
	case addr != "" && handler == nil:
		return nil, fmt.Errorf("tcp: join %q: an address needs a handler", addr)
	case addr == "":
		if t.cfg.TLS != nil {
			if err := t.id.check("", t.id.config); err != nil {
				return nil, fmt.Errorf("tcp: TLS: %w", err)
			}
		}
		n := newNode(t, "", nil, nil)
		n.watchCertificate()
		return n, nil
	}
	if err := dialable(string(addr)); err != nil {
		return nil, fmt.Errorf("tcp: join %q: %w", addr, err)
	}
	if t.cfg.TLS != nil {
		if err := t.checkOwnCertificate(addr); err != nil { // better now than at the first connection
			return nil, fmt.Errorf("tcp: join %q: TLS: %w", addr, err)
		}
	}
	ln, err := t.listen(string(addr))
	if err != nil {
		return nil, fmt.Errorf("tcp: join %q: %w", addr, err)
	}
	n := newNode(t, addr, handler, ln)
	n.work.Go(n.accept)
	n.watchCertificate()
	return n, nil
}

// dialable refuses an address at which no other process can find a node.
func dialable(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if ip := net.ParseIP(host); err != nil || number == 0 || host == "" || ip != nil && ip.IsUnspecified() || len(addr) > maxAddr {
		return errors.New("other processes cannot dial it; give the host and the port at which they reach this one")
	}
	return nil
}

// listen returns the configured listener, or a new one at addr.
func (t *TCP) listen(addr string) (net.Listener, error) {
	t.mu.Lock()
	ln := t.listener
	t.listener = nil
	t.mu.Unlock()
	if ln == nil {
		var err error
		ln, err = t.open(addr)
		if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsInUse) {
			return nil, fmt.Errorf("%w: %w", transport.ErrInUse, err)
		}
		if err != nil {
			return nil, err
		}
	}
	if at, ok := ln.Addr().(*net.TCPAddr); ok && t.local() && !at.IP.IsLoopback() {
		ln.Close()
		return nil, onlyLoopback(at.String())
	}
	return ln, nil
}

// Windows has numbers of its own for these, which no other system uses.
const (
	windowsInUse   = syscall.Errno(10048) // WSAEADDRINUSE
	windowsRefused = syscall.Errno(10061) // WSAECONNREFUSED
)
