package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
)

// An endpoint is one of the ports of samsa serve.
type endpoint struct {
	flag, advertiseFlag string // the flags that set the next two fields

	listen    string // after complete: host:port, or empty if the endpoint is off
	advertise string // the address that others dial; until open, port 0 stands for the listener's port

	listener net.Listener // nil unless the endpoint is open
}

// off is the address that disables an endpoint.
const off = "off"

func isOff(addr string) bool { return strings.EqualFold(strings.TrimSpace(addr), off) }

// complete normalizes both addresses, and derives a missing one from the other. listed is this
// broker's entry in the flag listFlag, if it has one. fallback applies if no address is given.
func (e *endpoint) complete(fallback, listed, listFlag string) (err error) {
	if isOff(e.listen) {
		e.listen, e.advertise = "", ""
		return nil
	}
	if e.listen != "" {
		if e.listen, err = parseListenAddr(e.listen); err != nil {
			return fmt.Errorf("-%s: %w", e.flag, err)
		}
	}
	if e.advertise != "" {
		_, port, _ := net.SplitHostPort(cmp.Or(listed, e.listen, fallback))
		if e.advertise, err = parseAdvertisedAddr(e.advertise, port); err != nil {
			return fmt.Errorf("-%s: %w", e.advertiseFlag, err)
		}
		if listed != "" && listed != e.advertise {
			return fmt.Errorf("-%s is %s, but -%s has %s for this broker; correct one of them, or -id", e.advertiseFlag, e.advertise, listFlag, listed)
		}
	}
	e.advertise = cmp.Or(e.advertise, listed, e.listen, fallback)
	e.listen = cmp.Or(e.listen, e.advertise)
	return nil
}

// isRemote reports whether other machines can connect to the endpoint.
func (e *endpoint) isRemote() bool { return e.listen != "" && !isLoopback(e.listen) }

// errWindowsAddrInUse is WSAEADDRINUSE. No other system uses its number.
const errWindowsAddrInUse = syscall.Errno(10048)

// open binds the endpoint's port, unless it is off.
func (e *endpoint) open() (err error) {
	if e.listen == "" {
		return nil
	}
	e.listener, err = net.Listen("tcp", e.listen)
	if errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, errWindowsAddrInUse) {
		return fmt.Errorf("%s is in use; stop the program that listens there, or give another address with -%s (port 0 takes any free port)", e.listen, e.flag)
	} else if err != nil {
		return fmt.Errorf("%w; give an address of this machine with -%s", err, e.flag)
	}
	if host, port, _ := net.SplitHostPort(e.advertise); port == "0" {
		_, port, _ = net.SplitHostPort(e.listener.Addr().String())
		e.advertise = net.JoinHostPort(host, port)
	}
	return nil
}

// close releases the port. It may already have been closed by the server that accepted on it.
func (e *endpoint) close() {
	if e.listener != nil {
		_ = e.listener.Close()
	}
}

// hostPattern matches a host name, an IP address, or the empty host of :7070.
var hostPattern = regexp.MustCompile(`^[\w.:%-]*$`)

// parseHostPort validates host:port, and returns it in canonical form.
func parseHostPort(text string) (string, error) {
	host, port, err := net.SplitHostPort(strings.TrimSpace(text))
	number, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || !hostPattern.MatchString(host) {
		return "", fmt.Errorf("%q is no address; give HOST:PORT, with a port from 0 to 65535", text)
	}
	return net.JoinHostPort(host, strconv.FormatUint(number, 10)), nil
}

// parseListenAddr parses host:port, or a port alone, which is on the loopback interface.
func parseListenAddr(text string) (string, error) {
	if port, err := strconv.ParseUint(strings.TrimSpace(text), 10, 16); err == nil {
		return fmt.Sprint("127.0.0.1:", port), nil
	}
	return parseHostPort(text)
}

// parseAdvertisedAddr parses host:port, or a host alone, which gets the given port.
func parseAdvertisedAddr(text, port string) (string, error) {
	host := strings.Trim(strings.TrimSpace(text), "[]")
	_, ipErr := netip.ParseAddr(host)
	if _, numberErr := strconv.Atoi(host); ipErr == nil || numberErr != nil && !strings.Contains(host, ":") {
		text = net.JoinHostPort(host, port)
	}
	return parseHostPort(text)
}

// isLoopback reports whether host:port certainly names this machine. It does not resolve names,
// because they may resolve differently later.
func isLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// isWildcard reports whether host:port stands for all interfaces.
func isWildcard(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified() || host == ""
}

// brokerAddrs is the value of a flag that lists an address for each broker, as in
// 1=a:7070,2=b:7070. Kafka's form, 1@a:7070, works too. A repeated flag adds to the list.
type brokerAddrs map[samsa.BrokerID]string

var brokerAddrSeparator = regexp.MustCompile(`\s*[=@]\s*`)

func (b *brokerAddrs) Set(text string) error {
	if *b == nil {
		*b = make(brokerAddrs)
	}
	text = brokerAddrSeparator.ReplaceAllString(text, "=")
	for _, entry := range cli.SplitList(text) {
		number, addr, _ := strings.Cut(entry, "=")
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil || n < 1 {
			return fmt.Errorf("%q does not begin with a broker ID from 1 up, as in 1=a:7070", entry)
		}
		id := samsa.BrokerID(n)
		if addr, err = parseHostPort(addr); err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
		switch {
		case isWildcard(addr):
			return fmt.Errorf("others cannot dial %s; give the host of broker %d", addr, id)
		case (*b)[id] != "":
			return fmt.Errorf("broker %d is listed twice", id)
		case slices.Contains(slices.Collect(maps.Values(*b)), addr):
			return fmt.Errorf("%s is listed for two brokers", addr)
		}
		(*b)[id] = addr
	}
	return nil
}

func (b *brokerAddrs) String() string {
	var entries []string
	for _, id := range slices.Sorted(maps.Keys(*b)) {
		entries = append(entries, fmt.Sprint(id, "=", (*b)[id]))
	}
	return strings.Join(entries, ",")
}

// without returns a copy of the list that lacks one broker.
func (b brokerAddrs) without(id samsa.BrokerID) brokerAddrs {
	others := maps.Clone(b)
	delete(others, id)
	return others
}

// firstRemote returns the lowest ID of a broker that may be on another machine.
func (b brokerAddrs) firstRemote() (samsa.BrokerID, bool) {
	for _, id := range slices.Sorted(maps.Keys(b)) {
		if !isLoopback(b[id]) {
			return id, true
		}
	}
	return 0, false
}
