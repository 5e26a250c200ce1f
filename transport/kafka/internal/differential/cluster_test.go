package differential

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/require"
)

// A cluster is the system that a scenario runs on.
type cluster struct {
	isKafka   bool
	bootstrap string
	loginAddr string // with options.acls, a further listener that requires a login
	dial      func(addr string) (net.Conn, error)
}

// kafkaProperties keep Kafka's responses from depending on real time.
var kafkaProperties = []string{
	"group.initial.rebalance.delay.ms=0",
	"group.consumer.assignment.interval.ms=0",
	"group.consumer.assignor.offload.enable=false",
	"group.share.assignment.interval.ms=0",
	"group.share.assignor.offload.enable=false",
	"offsets.retention.check.interval.ms=86400000",
	"transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
}

// A kafkaKind has the options that need a separate Kafka cluster.
type kafkaKind struct {
	brokers     int
	shortExpiry bool
}

// startedKafkas holds the clusters that the tests share.
var startedKafkas = make(map[kafkaKind]*realkafka.Cluster)

func connectToKafka(t *testing.T, opts options) cluster {
	c := cluster{isKafka: true, bootstrap: *kafkaFlag, dial: func(addr string) (net.Conn, error) { return net.Dial("tcp", addr) }}
	if opts.acls {
		return connectToKafkaWithACLs(t, c)
	}
	if c.bootstrap != "" {
		return c
	}
	kind, properties := kafkaKind{opts.kafkaBrokers(), opts.shortExpiry}, kafkaProperties
	if opts.shortExpiry {
		properties = slices.Concat(properties, shortExpiryProperties)
	}
	if startedKafkas[kind] == nil {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		started, err := realkafka.New(ctx, realkafka.Config{Brokers: kind.brokers, Properties: properties})
		require.NoError(t, err)
		startedKafkas[kind] = started
	}
	if c.bootstrap = startedKafkas[kind].Brokers[0].Addr; opts.sasl {
		c.bootstrap = startedKafkas[kind].Brokers[0].SASLAddr
	}
	return c
}

func (o options) kafkaBrokers() int {
	if o.threeBrokers {
		return 3
	}
	return 1
}

func stopKafka() {
	if kafkaWithACLs != nil {
		kafkaWithACLs.Close()
	}
	for _, c := range startedKafkas {
		c.Close()
	}
}

// startSamsa starts three brokers with a listener each, on an in-memory network. As in Kafka, topics
// are created automatically.
func startSamsa(t *testing.T, opts options) cluster {
	brokers := samsatest.Start(t, 3)
	synctest.Wait() // a session lists the brokers only once, so the first one must know them all
	peers, ports := make(map[samsa.BrokerID]string), make(map[string]*pipeListener)
	for _, id := range brokers.Brokers() {
		port := &pipeListener{addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9090 + int(id)}, conns: make(chan net.Conn), closed: make(chan struct{})}
		peers[id], ports[port.addr.String()] = port.addr.String(), port
	}
	for _, id := range brokers.Brokers() {
		cfg := kafka.Config{Client: brokers.Broker(id).Client(), Listener: ports[peers[id]], Peers: peers, AutoCreate: true}
		if opts.sasl {
			cfg.Secrets = lookUpSecret
		}
		if opts.configure != nil {
			opts.configure(&cfg)
		}
		l, err := kafka.Listen(cfg)
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
	}
	var loginAddr string
	if opts.acls {
		port := enforceACLs(t, brokers.Broker(1).Client())
		loginAddr, ports[port.addr.String()] = port.addr.String(), port
	}
	return cluster{bootstrap: peers[1], loginAddr: loginAddr, dial: func(addr string) (net.Conn, error) {
		if ports[addr] == nil {
			return nil, fmt.Errorf("no listener has the address %s", addr)
		}
		return ports[addr].dial()
	}}
}

var userSecret = sync.OnceValue(func() kafka.Secret { return kafka.NewSecret(realkafka.Password) })

func lookUpSecret(user string) (kafka.Secret, error) {
	if user != realkafka.User {
		return kafka.Secret{}, errors.New("unknown user")
	}
	return userSecret(), nil
}

// A pipeListener is a net.Listener for in-memory connections, which work in a synctest bubble.
type pipeListener struct {
	addr      net.Addr
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (l *pipeListener) dial() (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- loopbackConn{far}:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return l.addr }

// A loopbackConn gives a pipe the remote address of a local TCP client.
type loopbackConn struct{ net.Conn }

func (loopbackConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 50000}
}
