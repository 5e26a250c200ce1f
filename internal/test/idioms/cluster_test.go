package idioms

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

var quiet = slog.New(slog.DiscardHandler)

// A cluster has brokers on disks in memory. It is also a transport that counts its traffic.
type cluster struct {
	t         *testing.T
	network   *transport.Network
	voters    []samsa.Voter
	disks     []*logtest.Disk
	brokers   []*samsa.Broker
	diskLimit int64

	bytes, requests atomic.Int64
}

func startCluster(t *testing.T, size int, diskLimit int64) *cluster {
	c := &cluster{t: t, diskLimit: diskLimit, network: transport.NewNetwork(), brokers: make([]*samsa.Broker, size)}
	for i := range size {
		c.voters = append(c.voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: fmt.Sprint(i + 1)})
		c.disks = append(c.disks, logtest.NewDisk(log.NewMemFS()))
	}
	t.Cleanup(func() {
		for _, b := range c.brokers {
			if b != nil {
				b.Close()
			}
		}
	})
	for i := range size {
		require.NoError(t, c.open(i))
	}
	for _, b := range c.brokers {
		require.NoError(t, b.Ready(t.Context()))
	}
	return c
}

func (c *cluster) open(i int) (err error) {
	c.brokers[i], err = samsa.Open(context.Background(), samsa.Config{
		ID: c.voters[i].ID, Addr: c.voters[i].Addr, Voters: c.voters, Transport: c, Dir: "data", FS: c.disks[i], Logger: quiet,
		DiskLimit: c.diskLimit,
	})
	return err
}

// stopFirstBrokerFor disconnects broker 1 without a warning, and starts it again after d.
func (c *cluster) stopFirstBrokerFor(d time.Duration) error {
	back := time.After(d)
	c.network.Detach(transport.Addr(c.voters[0].Addr))
	c.brokers[0].Close()
	<-back
	return c.open(0)
}

// slowDown gives the links and disks their speeds. The preparation of a run takes no time until then.
func (c *cluster) slowDown() {
	addrs := []transport.Addr{""}
	for i, v := range c.voters {
		addrs = append(addrs, transport.Addr(v.Addr))
		c.disks[i].Delay(time.Millisecond)
	}
	for _, from := range addrs {
		for _, to := range addrs {
			if from != to {
				c.network.Delay(from, to, time.Millisecond/2)
				c.network.Bandwidth(from, to, 1e9)
			}
		}
	}
}

func (c *cluster) dial(via transport.Transport) *samsa.Client {
	cfg := samsa.DialConfig{Transport: via, Logger: quiet}
	for _, v := range c.voters {
		cfg.Addrs = append(cfg.Addrs, v.Addr)
	}
	client, err := samsa.Dial(c.t.Context(), cfg)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { client.Close() })
	return client
}

func (c *cluster) fileBytes() (n int64) {
	for _, d := range c.disks {
		n += d.Used()
	}
	return n
}

// Join implements [transport.Transport].
func (c *cluster) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	node, err := c.network.Join(addr, handler)
	if err != nil {
		return nil, err
	}
	return countingNode{node, c}, nil
}

type countingNode struct {
	transport.Node
	cluster *cluster
}

func (n countingNode) ReportsGone() bool { return transport.ReportsGone(n.Node) }

// Call copies the response, as a socket does. Otherwise a consumer's buffer might take no memory.
func (n countingNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	n.cluster.requests.Add(1)
	n.cluster.bytes.Add(sizeOf(req))
	resp, err := n.Node.Call(ctx, to, req)
	n.cluster.bytes.Add(sizeOf(resp))
	copied := make([][]byte, len(resp.Data))
	for i, part := range resp.Data {
		copied[i] = bytes.Clone(part)
	}
	resp.Data = copied
	return resp, err
}

func sizeOf(f transport.Frame) int64 {
	n := len(f.Head)
	for _, part := range f.Data {
		n += len(part)
	}
	return int64(n)
}
