package model

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

const (
	brokerAddr     = "broker"
	sessionTimeout = 6 * time.Second
)

var errLost = errors.New("connection lost")

// A cluster is one broker with the topics "in" and "out", and the members of the group "g".
type cluster struct {
	t          *testing.T
	network    *transport.Network
	disk       *logtest.Disk
	broker     *samsa.Broker
	restarts   atomic.Int32
	denyOutput atomic.Bool
	members    []*member
	background sync.WaitGroup
}

func withCluster(t *testing.T, partitions int, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, network: transport.NewNetwork(), disk: logtest.NewDisk(log.NewMemFS())}
		c.open()
		defer func() {
			for _, m := range c.members {
				m.kill()
			}
			c.background.Wait()
			require.NoError(t, c.broker.Close())
		}()
		for _, name := range []string{"in", "out"} {
			require.NoError(t, c.broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: partitions}))
		}
		test(c)
	})
}

func (c *cluster) open() {
	var err error
	c.broker, err = samsa.Open(c.t.Context(), samsa.Config{
		Addr: brokerAddr, Transport: c.network, FS: c.disk, HeartbeatInterval: time.Minute, SessionTimeout: time.Hour,
		Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpWrite && r.Topic == "out" && c.denyOutput.Load() {
				return errors.New("not now")
			}
			return nil
		},
	})
	require.NoError(c.t, err)
}

func (c *cluster) crashBroker() {
	c.restarts.Add(1)
	c.network.Detach(brokerAddr)
	c.disk.Fail(errLost)
	_ = c.broker.Close() // fails with the disk
	require.NoError(c.t, c.disk.PowerFail(nil))
	c.disk.Revive()
	c.open()
}

func (c *cluster) produce(recs ...samsa.Record) {
	p, err := c.broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(c.t, err)
	_, err = p.SendAll(c.t.Context(), recs)
	require.NoError(c.t, errors.Join(err, p.Close()))
}

// output returns the committed records of "out", partition by partition.
func (c *cluster) output() (recs []samsa.Record) {
	for _, p := range c.broker.Client().Topic("out").Partitions() {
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
	client, err := samsa.Dial(c.t.Context(), samsa.DialConfig{Transport: m, Addrs: []string{brokerAddr}})
	require.NoError(c.t, err)
	m.setInterceptor(intercept)
	var ctx context.Context
	ctx, m.cancel = context.WithCancel(c.t.Context())
	cfg := handle.Config{
		Group: "g", Topics: []string{"in"}, Workers: 4, BatchSize: 5, Attempts: -1, Grace: time.Second,
		Backoff:  func(int) time.Duration { return 300 * time.Millisecond },
		Consumer: samsa.ConsumerConfig{SessionTimeout: sessionTimeout},
	}
	cfg.Logger = slog.New(slog.NewTextHandler(memberLog{c.t}, nil)).With("member", len(c.members))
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
type memberLog struct{ t *testing.T }

func (l memberLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("invalid partition state")) {
		l.t.Errorf("violates lifecycle: %s", line)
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
