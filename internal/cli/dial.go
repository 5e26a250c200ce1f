package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
)

// DefaultAddr is the address at which samsa serve listens if it is given none.
const DefaultAddr = "127.0.0.1:7070"

// DefaultTimeout is the default of -timeout.
const DefaultTimeout = 15 * time.Second

// A Dialer holds the connection flags and connects to the cluster.
type Dialer struct {
	Dir string // of a running broker, whose admin socket replaces the network

	addrs         string
	tlsDir        string // directory of the certificates; empty for no TLS
	tlsServerName string
}

// DefineFlags registers -dir, -addr, -tls and -broker-name.
func (n *Dialer) DefineFlags(f Flags) {
	DefineDirFlag(f, &n.Dir, "data `directory` of a running broker on this machine, instead of -addr")
	n.DefineNetworkFlags(f)
}

// DefineNetworkFlags is DefineFlags for a command that has its own -dir.
func (n *Dialer) DefineNetworkFlags(f Flags) {
	f.StringVar(&n.addrs, "addr", os.Getenv("SAMSA_ADDR"), "`addresses` of brokers, such as a:7070,b:7070; or SAMSA_ADDR. Without it, a local samsa serve is tried")
	f.StringVar(&n.tlsDir, "tls", os.Getenv("SAMSA_TLS"), "`directory` with tls.crt, tls.key and ca.crt; or SAMSA_TLS. Without it, only this machine is reached")
	f.StringVar(&n.tlsServerName, "broker-name", os.Getenv("SAMSA_BROKER_NAME"), "`name` in the certificate of each broker, unless that is the host or samsa certs has chosen it; or SAMSA_BROKER_NAME")
}

// HasAddrFlag reports whether -addr has overridden SAMSA_ADDR.
func (n *Dialer) HasAddrFlag() bool { return n.addrs != os.Getenv("SAMSA_ADDR") }

const errNoAddr = UsageError("which cluster? Give the address of a broker with -addr, or in SAMSA_ADDR")

// firstDialTimeout limits the first connection attempt. If its error points to a wrong flag, dial
// fails then. Other errors may be transient, so dial keeps trying.
const firstDialTimeout = 2 * time.Second

// dialNetwork connects over TCP. ctx has the timeout already.
func (n *Dialer) dialNetwork(ctx context.Context, con *Console, timeout time.Duration) (*samsa.Client, error) {
	guessed := n.addrs == ""
	if guessed {
		n.addrs = con.FallbackAddr
	}
	addrs, err := n.parseAddrs(con)
	if err != nil {
		return nil, err
	}
	if HasComment(n.tlsServerName) {
		con.Warn("-broker-name or SAMSA_BROKER_NAME: the comment counts as part of the name %#q; put it on its own line", n.tlsServerName)
	}
	cfg := tcp.Config{BrokerName: n.tlsServerName}
	if n.tlsDir != "" {
		if err := CheckPath("-tls or SAMSA_TLS", n.tlsDir); err != nil {
			return nil, err
		}
		file := func(name string) string { return filepath.Join(n.tlsDir, name) }
		cfg.TLS = tcp.Files(file("tls.crt"), file("tls.key"), file("ca.crt"))
	}
	t, err := tcp.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("-tls %s: %w", n.tlsDir, err)
	}
	first, cancel := context.WithTimeout(ctx, firstDialTimeout)
	defer cancel()
	dialCfg := samsa.DialConfig{Addrs: addrs, Transport: t, Logger: slog.New(slog.DiscardHandler)} // a command prints its own messages
	client, err := samsa.Dial(first, dialCfg)
	if guessed && errors.Is(err, transport.ErrGone) {
		return nil, UsageError(fmt.Sprintf("%s. No samsa serve listens at %s\n%s", errNoAddr, n.addrs, dirHint))
	}
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && n.flagHintForDialError(err) == "" {
		con.ShowProgress("no broker answers at %s; trying for %v", n.addrs, timeout)
		client, err = samsa.Dial(ctx, dialCfg)
	}
	file, isPathErr := errors.AsType[*fs.PathError](err)
	switch {
	case isPathErr:
		return nil, fmt.Errorf("-tls %s needs tls.crt, tls.key and ca.crt: %w", n.tlsDir, file)
	case !errors.Is(err, context.DeadlineExceeded):
		return client, err
	case n.flagHintForDialError(err) != "":
		return nil, fmt.Errorf("no broker answers at %s: %s", n.addrs, n.flagHintForDialError(err))
	case errors.Is(err, transport.ErrGone):
		return nil, fmt.Errorf("no broker answers at %s: the connection is refused; start the brokers, or check -addr\n%s", n.addrs, dirHint)
	}
	return nil, fmt.Errorf("no broker answers; check -addr, -tls and the brokers: %w\n%s", err, dirHint)
}

// parseAddrs returns the broker addresses in -addr.
func (n *Dialer) parseAddrs(con *Console) ([]string, error) {
	setting := "SAMSA_ADDR"
	if n.HasAddrFlag() {
		setting = "-addr"
	}
	var all []string
	for addr := range strings.SplitSeq(n.addrs, ",") {
		if addr = strings.TrimSpace(addr); addr == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, UsageError(fmt.Sprintf("%s: %q is no address such as host:7070", setting, addr))
		}
		if HasQuotes(addr) { // another address of the list may work
			con.Warn("%s: the quotes count as part of the address %#q; remove them", setting, addr)
		}
		if HasComment(addr) {
			con.Warn("%s: the comment counts as part of the address %#q; put it on its own line", setting, addr)
		}
		all = append(all, addr)
	}
	if len(all) == 0 {
		return nil, errNoAddr + "\n" + dirHint
	}
	return all, nil
}

// flagHintForDialError returns advice on which flag to correct after a failed dial, or "" if the
// error points to no flag.
func (n *Dialer) flagHintForDialError(err error) string {
	if host, ok := errors.AsType[x509.HostnameError](err); ok {
		names := strings.Join(host.Certificate.DNSNames, " or ")
		if names == "" {
			names = "nothing"
		}
		return fmt.Sprintf("the certificate there names %s, and not %s; give the name of the brokers with -broker-name", names, host.Host)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "another authority has issued the certificate there; check ca.crt in -tls " + n.tlsDir
	}
	if refused, ok := errors.AsType[*net.OpError](err); ok && refused.Op == "remote error" {
		return fmt.Sprintf("the certificate in -tls %s is refused there: %v", n.tlsDir, refused.Err)
	}
	switch {
	case !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET):
		return ""
	case n.tlsDir == "":
		return "the connection is closed at once; if the brokers use TLS, give -tls; " + kafkaPortHint + "\n" + dirHint
	}
	return "the connection is closed at once; if the brokers use no TLS, leave out -tls; " + kafkaPortHint
}

const kafkaPortHint = "if this is the port of -kafka, give that of -listen instead"
