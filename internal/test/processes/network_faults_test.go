package processes

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
)

// A faultProxy forwards TCP connections to a broker, and injects random network faults while
// faultsEnabled is set.
type faultProxy struct {
	net.Listener
	target        string
	faultsEnabled atomic.Bool
	faults        atomic.Int64
	mu            sync.Mutex // guards rng
	rng           *rand.Rand
}

func (p *faultProxy) run() {
	for {
		in, err := p.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", p.target)
		if err != nil {
			resetConn(in)
			continue
		}
		go p.forward(in, out)
		go p.forward(out, in)
	}
}

// forward copies data from one connection to the other until either fails.
func (p *faultProxy) forward(from, to net.Conn) {
	defer to.Close()
	defer from.Close()
	chunk := make([]byte, 32<<10)
	for {
		n, err := from.Read(chunk)
		if err != nil || !p.writeWithFaults(chunk[:n], to) {
			resetConn(from)
			resetConn(to)
			return
		}
	}
}

// writeWithFaults writes one chunk of data, possibly with a fault, and reports whether the
// connection should stay open.
func (p *faultProxy) writeWithFaults(chunk []byte, to net.Conn) bool {
	p.mu.Lock()
	fault, pos, delay := p.rng.IntN(3000), p.rng.IntN(len(chunk)), time.Duration(p.rng.IntN(50))*time.Millisecond
	p.mu.Unlock()
	if !p.faultsEnabled.Load() {
		fault = -1
	}
	var err error
	switch fault {
	case 0: // reset the connection in the middle of the chunk
		_, _ = to.Write(chunk[:pos])
		p.faults.Add(1)
		return false
	case 1: // flip a bit
		chunk[pos] ^= 1
		p.faults.Add(1)
	case 2: // stall without an error or further data, and then reset
		p.faults.Add(1)
		<-time.After(10 * time.Second)
		return false
	case 3, 4, 5: // write one byte at a time
		p.faults.Add(1)
		for i := range chunk[:min(len(chunk), 500)] {
			if _, err = to.Write(chunk[i : i+1]); err != nil {
				return false
			}
		}
		chunk = chunk[min(len(chunk), 500):]
	case 6, 7, 8, 9:
		p.faults.Add(1)
		<-time.After(delay)
	}
	_, err = to.Write(chunk)
	return err == nil
}

// resetConn closes c with a TCP reset instead of an orderly shutdown.
func resetConn(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

// All broker and client connections are randomly reset, stalled, delayed and corrupted. No
// acknowledged record may be lost or stored twice.
func TestNetworkFaultsLoseNoRecords(t *testing.T) {
	if sample.Of(2) < 2 {
		t.Skip("it builds a program, and runs it for half a minute: set SAMSA_TESTS=full")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c := newCluster(t, func(string) {})
	seed, _ := sample.SeedRange(t, 1, 1)
	var proxies []*faultProxy
	for i, addr := range freeAddrs(t, 3) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		p := &faultProxy{Listener: ln, target: addr, rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		defer p.Close()
		go p.run()
		proxies, c.listenAddrs, c.addrs = append(proxies, p), append(c.listenAddrs, addr), append(c.addrs, ln.Addr().String())
	}
	c.startAll(ctx, c.buildBinary("cluster"))
	require.NoError(t, c.client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 6, Replicas: 3}))
	w := &workload{cluster: c, stop: make(chan struct{})}
	w.startClients(ctx)
	for _, p := range proxies {
		p.faultsEnabled.Store(true)
	}
	for range 30 {
		w.awaitProgress()
	}
	var faults int64
	for _, p := range proxies {
		p.faultsEnabled.Store(false)
		faults += p.faults.Load()
	}
	require.Greater(t, faults, int64(20))
	w.stopAndVerify(cancel)
	t.Logf("%d faults, %d records acknowledged, 0 lost or stored twice, %d delivered again; longest time without an acknowledgement: %v",
		faults, w.acked.Load(), w.redelivered, time.Duration(w.maxAckGap.Load()))
}
