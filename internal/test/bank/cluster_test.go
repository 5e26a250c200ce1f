package bank

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/indexfault"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

// dice is a random source that is safe for concurrent use.
type dice struct {
	mu   sync.Mutex
	rand *rand.Rand
}

func (d *dice) intN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.IntN(n)
}

func (d *dice) upTo(limit time.Duration) time.Duration {
	return time.Duration(1+d.intN(int(limit.Milliseconds()))) * time.Millisecond
}

// sleep waits for d, and reports whether ctx is still live.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// A cluster is three brokers whose disks and network a test can break.
type cluster struct {
	t       *testing.T
	seed    uint64
	dice    *dice
	network *transport.Network
	voters  []samsa.Voter
	disks   []*logtest.Disk
	brokers []*samsa.Broker
	flaky   atomic.Bool // requests of transactions are lost and delayed
	late    sync.WaitGroup

	indexFaults indexfault.Injector
}

var errKilled = errors.New("killed")

func startCluster(t *testing.T, seed uint64) *cluster {
	c := &cluster{t: t, seed: seed, dice: &dice{rand: rand.New(rand.NewPCG(seed, 0))}, network: transport.NewNetwork(), brokers: make([]*samsa.Broker, 3)}
	for i := range c.brokers {
		c.voters = append(c.voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprint("broker", i+1)})
		c.disks = append(c.disks, logtest.NewDisk(log.NewMemFS()))
		c.indexFaults.Watch(c.disks[i])
	}
	for i := range c.brokers {
		c.start(i)
	}
	return c
}

func (c *cluster) addr(i int) transport.Addr { return transport.Addr(c.voters[i].Addr) }

func (c *cluster) start(i int) {
	c.disks[i].Revive()
	if c.dice.intN(2) == 0 {
		c.damageIndex(i)
	}
	c.disks[i].Delay(time.Millisecond)
	var err error
	c.brokers[i], err = samsa.Open(c.t.Context(), samsa.Config{
		ID: c.voters[i].ID, Addr: c.voters[i].Addr, Voters: c.voters, Transport: &link{cluster: c}, FS: c.disks[i], Logger: c.indexFaults.Logger(orphanDetector{slog.DiscardHandler, c}),
	})
	require.NoError(c.t, err)
}

func (c *cluster) kill(power bool, victims ...int) {
	for _, i := range victims {
		c.network.Detach(c.addr(i))
		c.disks[i].Fail(errKilled)
	}
	for _, i := range victims {
		_ = c.brokers[i].Close() // fails with the disk
		if power {
			require.NoError(c.t, c.disks[i].PowerFail(c.tornWrites()))
		}
	}
}

// tornWrites returns the source that selects the unsynced data that survives a power cut, or nil if none does.
func (c *cluster) tornWrites() *mathrand.Rand {
	if !c.hasRegister() {
		return nil
	}
	return mathrand.New(mathrand.NewSource(int64(c.dice.intN(1 << 30))))
}

func (c *cluster) isolate(i int) {
	for other := range c.brokers {
		if other != i {
			c.network.Cut(c.addr(i), c.addr(other))
			c.network.Cut(c.addr(other), c.addr(i))
		}
	}
}

func (c *cluster) close() {
	for _, b := range c.brokers {
		require.NoError(c.t, b.Close())
	}
	c.late.Wait()
}

func (c *cluster) dial(ctx context.Context, l *link) (*samsa.Client, error) {
	cfg := samsa.DialConfig{Transport: l}
	for _, v := range c.voters {
		cfg.Addrs = append(cfg.Addrs, v.Addr)
	}
	return samsa.Dial(ctx, cfg)
}

// A link is the network as one process sees it.
type link struct {
	cluster       *cluster
	dead          atomic.Bool
	pausedUntil   atomic.Int64 // Unix nanoseconds
	pauseAtCommit atomic.Int64 // the duration of a pause that begins when the process next sends offsets
}

func (l *link) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := l.cluster.network.Join(addr, h)
	return linkedNode{n, l}, err
}

func (l *link) pause(d time.Duration) { l.pausedUntil.Store(time.Now().Add(d).UnixNano()) }

// awaitResume blocks while the process is paused.
func (l *link) awaitResume(ctx context.Context) {
	if d := time.Until(time.Unix(0, l.pausedUntil.Load())); d > 0 {
		sleep(ctx, d)
	}
}

type linkedNode struct {
	transport.Node
	*link
}

var flakyKinds = []transport.Kind{
	protocol.Produce.Kind, protocol.InitTransactions.Kind, protocol.JoinTransaction.Kind, protocol.CommitInTransaction.Kind,
	protocol.EndTransaction.Kind, protocol.MarkTransaction.Kind,
}

var errConnectionLost = errors.New("connection lost")

func (n linkedNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	c, fault := n.cluster, -1
	if c.flaky.Load() && slices.Contains(flakyKinds, f.Kind) {
		fault = c.dice.intN(150)
	}
	if f.Kind == protocol.CommitInTransaction.Kind && n.pauseAtCommit.Load() > 0 {
		n.pause(time.Duration(n.pauseAtCommit.Swap(0)))
	}
	n.awaitResume(ctx)
	switch {
	case n.dead.Load():
		return transport.Frame{}, transport.ErrClosed
	case fault == 0: // the request arrives long after its sender has given up
		c.late.Go(func() {
			time.Sleep(c.dice.upTo(2 * time.Second))
			_, _ = n.Node.Call(context.WithoutCancel(c.t.Context()), to, f)
		})
		return transport.Frame{}, errConnectionLost
	case fault == 1:
		sleep(ctx, c.dice.upTo(4*time.Second))
	}
	resp, err := n.Node.Call(ctx, to, f)
	switch fault {
	case 2:
		return transport.Frame{}, errConnectionLost
	case 3:
		sleep(ctx, c.dice.upTo(4*time.Second))
	}
	n.awaitResume(ctx)
	if ctx.Err() != nil {
		return transport.Frame{}, ctx.Err()
	}
	return resp, err
}
