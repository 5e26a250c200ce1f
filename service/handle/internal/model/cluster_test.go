package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/statetest"
	"github.com/samsalog/samsa/transport"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

const sessionTimeout = 6 * time.Second

// A topology describes the brokers of a cluster.
type topology struct {
	brokers   int
	unindexed bool // clients act as on Apache Kafka, which has no index by key
}

var (
	oneBroker       = topology{brokers: 1}
	unindexedBroker = topology{brokers: 1, unindexed: true}
	threeBrokers    = topology{brokers: 3}
)

// A machine runs one broker.
type machine struct {
	samsa.Voter
	disk   *logtest.Disk
	broker *samsa.Broker
}

var errLost = errors.New("connection lost")

// A cluster has brokers with the topics "in" and "out", and the members of the group "g".
type cluster struct {
	t            *testing.T
	network      *transport.Network
	machines     []*machine
	broker       *samsa.Broker // of the first machine
	restarts     atomic.Int32
	denyOutput   atomic.Bool
	denyLetters  atomic.Bool // reading the dead letters is denied
	searchFailed atomic.Bool // a member has handled a record although it may have had a dead letter
	members      []*member
	background   sync.WaitGroup
}

func withCluster(t *testing.T, partitions int, test func(*cluster)) {
	withClusterOf(t, oneBroker, partitions, test)
}

func withClusterOf(t *testing.T, brokers topology, partitions int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, network: transport.NewNetwork()}
		for id := range samsa.BrokerID(brokers.brokers) {
			files := log.NewMemFS()
			if brokers.unindexed {
				statetest.WriteUnindexedBroker(t, files, "samsa")
			}
			c.machines = append(c.machines, &machine{ID: id + 1, Addr: fmt.Sprint("broker-", id+1), disk: logtest.NewDisk(files)})
		}
		for _, m := range c.machines {
			c.open(m)
		}
		for _, m := range c.machines {
			require.NoError(t, m.broker.Ready(t.Context()))
		}
		defer func() {
			for _, m := range c.members {
				m.kill()
			}
			c.background.Wait()
			for _, m := range c.machines {
				require.NoError(t, m.broker.Close())
			}
		}()
		for _, name := range []string{"in", "out"} {
			require.NoError(t, c.broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: partitions}))
		}
		test(c)
	})
}

func (c *cluster) open(m *machine) {
	cfg := samsa.Config{
		ID: m.ID, Addr: m.Addr, Transport: c.network, FS: m.disk, HeartbeatInterval: time.Minute, SessionTimeout: time.Hour,
		Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpWrite && r.Topic == "out" && c.denyOutput.Load() {
				return errors.New("not now")
			}
			if r.Operation == samsa.OpRead && r.Topic == "g.dead" && c.denyLetters.Load() {
				return errors.New("not now")
			}
			return nil
		},
	}
	if len(c.machines) > 1 {
		cfg.HeartbeatInterval, cfg.SessionTimeout = 0, 0 // the defaults, so that leaders fail over
		for _, voter := range c.machines {
			cfg.Voters = append(cfg.Voters, voter.Voter)
		}
	}
	var err error
	m.broker, err = samsa.Open(c.t.Context(), cfg)
	require.NoError(c.t, err)
	c.broker = c.machines[0].broker
}

// crashBroker cuts the power of a machine. If there are others, it stays down until they have taken over.
func (c *cluster) crashBroker(m *machine) {
	c.restarts.Add(1)
	c.network.Detach(transport.Addr(m.Addr))
	m.disk.Fail(errLost)
	_ = m.broker.Close() // fails with the disk
	require.NoError(c.t, m.disk.PowerFail(nil))
	m.disk.Revive()
	if len(c.machines) > 1 {
		time.Sleep(5 * time.Second)
	}
	c.open(m)
	require.NoError(c.t, m.broker.Ready(c.t.Context()))
}

// fillDiskFor leaves space for commits and tombstones, but not for the other entries of a wait topic. Other
// topics accept records until the broker next queries the free space.
func (c *cluster) fillDiskFor(d time.Duration) {
	const freeBytes = 27 << 20 // a broker keeps 32 MiB free, of which jobs may use 4 and commits 8
	disk := c.machines[0].disk
	disk.Limit(disk.Used() + freeBytes)
	c.background.Go(func() {
		time.Sleep(d)
		disk.Limit(-1)
	})
}

func (c *cluster) produce(recs ...samsa.Record) {
	p, err := c.broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(c.t, err)
	_, err = p.SendAll(c.t.Context(), recs)
	require.NoError(c.t, errors.Join(err, p.Close()))
}

// output returns the committed records of "out", partition by partition.
func (c *cluster) output() (recs []samsa.Record) {
	for _, p := range unexported.KnownPartitions(c.broker.Client(), "out") {
		for rec, err := range p.Range(c.t.Context(), 0, -1) {
			require.NoError(c.t, err)
			recs = append(recs, rec)
		}
	}
	return recs
}

// An interceptor stands in for a request of a member, which call performs.
type interceptor func(ctx context.Context, kind transport.Kind, call request) (transport.Frame, error)

type request func(context.Context) (transport.Frame, error)

// A member is a process that runs handlers.
type member struct {
	cluster   *cluster
	intercept atomic.Pointer[interceptor]
	dead      atomic.Bool
	cancel    context.CancelFunc
	done      chan struct{}
}

// start starts a member. intercept may be nil.
func (c *cluster) start(intercept interceptor, run func(context.Context, *samsa.Client, handle.Config) error) *member {
	m := &member{cluster: c, done: make(chan struct{})}
	var addrs []string
	for _, machine := range c.machines {
		addrs = append(addrs, machine.Addr)
	}
	client, err := samsa.Dial(c.t.Context(), samsa.DialConfig{Transport: m, Addrs: addrs})
	require.NoError(c.t, err)
	m.setInterceptor(intercept)
	var ctx context.Context
	ctx, m.cancel = context.WithCancel(c.t.Context())
	cfg := handle.Config{
		Group: "g", Topics: []string{"in"}, Workers: 4, BatchSize: 5, Attempts: -1, Grace: time.Second,
		Backoff:  func(int) time.Duration { return 300 * time.Millisecond },
		Consumer: samsa.ConsumerConfig{SessionTimeout: sessionTimeout},
	}
	cfg.Logger = slog.New(slog.NewTextHandler(memberLog{c}, nil)).With("member", len(c.members))
	c.members = append(c.members, m)
	c.background.Go(func() {
		defer close(m.done)
		err := run(ctx, client, cfg)
		if ctx.Err() == nil {
			assert.NoError(c.t, err, "violates stalled: a member has ended")
		}
		_ = client.Close() // the member may be cut off
	})
	return m
}

// A memberLog fails the test on an illegal transition, from which the member would recover unnoticed.
type memberLog struct{ *cluster }

func (l memberLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("invalid partition state")) {
		l.t.Errorf("violates lifecycle: %s", line)
	}
	if bytes.Contains(line, []byte("dead letters not readable")) {
		l.searchFailed.Store(true)
	}
	if testing.Verbose() {
		return l.t.Output().Write(line)
	}
	return len(line), nil
}

func (m *member) setInterceptor(intercept interceptor) { m.intercept.Store(&intercept) }

func (m *member) stop() {
	m.cancel()
	<-m.done
}

func (m *member) kill() {
	m.dead.Store(true)
	m.cancel()
}

// Join implements [transport.Transport].
func (m *member) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := m.cluster.network.Join(addr, h)
	return memberNode{n, m}, err
}

type memberNode struct {
	transport.Node
	member *member
}

func (n memberNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	c := n.member.cluster
	restarts := c.restarts.Load()
	call := func(ctx context.Context) (transport.Frame, error) {
		switch {
		case n.member.dead.Load():
			<-ctx.Done()
			return transport.Frame{}, ctx.Err()
		case restarts != c.restarts.Load(): // a request does not outlive its connection
			return transport.Frame{}, errLost
		}
		return n.Node.Call(ctx, to, f)
	}
	if intercept := n.member.intercept.Load(); intercept != nil && *intercept != nil {
		return (*intercept)(ctx, f.Kind, call)
	}
	return call(ctx)
}

// hang drops a request or its response.
func hang(ctx context.Context) (transport.Frame, error) {
	<-ctx.Done()
	return transport.Frame{}, ctx.Err()
}

// deliverLate performs a request after a delay, whatever has become of its sender.
func (c *cluster) deliverLate(delay time.Duration, call request) {
	c.background.Go(func() {
		time.Sleep(delay)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, _ = call(ctx)
	})
}
