package remote

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxProduceConns limits the connections to one broker that carry batches with the same acks.
	// Fetches have no such limit, because each consumer has at most one per broker.
	maxProduceConns = 16
	// connIdleTimeout is the time after which an unused connection is closed.
	connIdleTimeout = time.Minute
	// minFetchWait is the shortest long poll to which abandoned fetches reduce a new one.
	minFetchWait = 10 * time.Millisecond
)

// A connPool lends out connections, each to one request at a time. Kafka serves the requests of a
// connection one after another, so a long poll, or a batch that waits for a follower, would delay
// every request behind it.
//
// franz-go keeps one connection per client and broker for such requests, so each connection is a
// client whose only seed is the broker.
type connPool struct {
	options []kgo.Opt
	ctx     context.Context // ends when the pool is closed
	cancel  context.CancelFunc
	fetches sync.WaitGroup

	mu     sync.Mutex // guards the fields below, and those of each connGroup
	groups map[connKey]*connGroup
}

// A connKey identifies interchangeable connections.
type connKey struct {
	addr transport.Addr
	// acks is zero for fetches. It is a property of the connection, because franz-go overwrites the
	// acks of each request with those of its client.
	acks kgo.Acks
}

// A connGroup holds the connections with one connKey.
type connGroup struct {
	key              connKey
	idle             []idleConn    // least recently used first
	requests         int           // requests that hold a connection or wait for one
	abandonedFetches int           // fetches in flight whose caller has returned
	produceSlots     chan struct{} // semaphore with capacity maxProduceConns
}

type idleConn struct {
	client *kgo.Client
	since  time.Time
}

func newConnPool(options []kgo.Opt) *connPool {
	p := &connPool{options: options, groups: make(map[connKey]*connGroup)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// produce sends a produce request with the given acks. If ctx ends first, the connection is closed.
func (p *connPool) produce(ctx context.Context, addr transport.Addr, acks kgo.Acks, req *kmsg.ProduceRequest) (*kmsg.ProduceResponse, error) {
	g := p.enter(connKey{addr, acks})
	defer p.leave(g)
	select {
	case g.produceSlots <- struct{}{}:
		defer func() { <-g.produceSlots }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: all connections to %s are busy: %w", transport.ErrRefused, addr, context.Cause(ctx))
	}
	return sendPooled[*kmsg.ProduceResponse](ctx, p, g, req)
}

// fetch sends a fetch request, and returns as soon as ctx ends.
//
// A consumer cancels its long poll whenever another of its partitions needs data, and only closing
// the connection would cancel it in Kafka. To avoid a TLS and SASL handshake each time, the
// abandoned fetch runs to completion. Each one halves the wait of new fetches, which keeps their
// number small however often consumers cancel.
func (p *connPool) fetch(ctx context.Context, addr transport.Addr, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var (
		resp      *kmsg.FetchResponse
		err       error
		done      = make(chan struct{})
		abandoned int // this fetch's share of g.abandonedFetches; guarded by p.mu
	)
	g := p.enter(connKey{addr: addr})
	defer p.leave(g)
	p.mu.Lock()
	if p.ctx.Err() != nil {
		p.mu.Unlock()
		return nil, kgo.ErrClientClosed
	}
	req.MaxWaitMillis = max(req.MaxWaitMillis>>g.abandonedFetches, min(req.MaxWaitMillis, int32(minFetchWait.Milliseconds())))
	g.requests++
	p.fetches.Go(func() {
		resp, err = sendPooled[*kmsg.FetchResponse](p.ctx, p, g, req)
		p.mu.Lock()
		defer p.mu.Unlock()
		g.requests--
		g.abandonedFetches -= abandoned
		close(done)
	})
	p.mu.Unlock()
	select {
	case <-done:
		return resp, err
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-done:
		return resp, err
	default:
		abandoned = 1
		g.abandonedFetches++
		return nil, ctx.Err()
	}
}

// enter returns the group for key, which is not evicted until the caller calls leave.
func (p *connPool) enter(key connKey) *connGroup {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.groups[key]
	if g == nil {
		g = &connGroup{key: key, produceSlots: make(chan struct{}, maxProduceConns)}
		p.groups[key] = g
	}
	g.requests++
	return g
}

func (p *connPool) leave(g *connGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	g.requests--
}

// sendPooled sends a request, without retries, on a connection of g that no other request uses.
func sendPooled[R kmsg.Response](ctx context.Context, p *connPool, g *connGroup, req kmsg.Request) (resp R, err error) {
	client, err := p.acquire(g)
	if err != nil {
		return resp, fmt.Errorf("%w: %w", transport.ErrRefused, err)
	}
	defer p.release(g, client) // even after an error, because the client reconnects by itself
	return sendRequest[R](ctx, client.SeedBrokers()[0], req)
}

// acquire returns the most recently used idle connection of g, or a new one.
func (p *connPool) acquire(g *connGroup) (*kgo.Client, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(g.idle) - 1; last >= 0 {
		client := g.idle[last].client
		g.idle = slices.Delete(g.idle, last, last+1)
		return client, nil
	}
	own := []kgo.Opt{kgo.SeedBrokers(string(g.key.addr)), kgo.RequiredAcks(g.key.acks), kgo.DisableIdempotentWrite()}
	return kgo.NewClient(slices.Concat(p.options, own)...) // connects on the first request
}

func (p *connPool) release(g *connGroup, client *kgo.Client) {
	p.mu.Lock()
	closed := p.ctx.Err() != nil
	if !closed {
		g.idle = append(g.idle, idleConn{client, time.Now()})
	}
	p.mu.Unlock()
	if closed {
		client.Close()
	}
}

// evictIdle closes the connections that have been unused for connIdleTimeout.
func (p *connPool) evictIdle(now time.Time) {
	p.closeIdle(func(c idleConn) bool { return now.Sub(c.since) >= connIdleTimeout })
}

func (p *connPool) closeIdle(selected func(idleConn) bool) {
	var clients []*kgo.Client
	p.mu.Lock()
	for key, g := range p.groups {
		g.idle = slices.DeleteFunc(g.idle, func(c idleConn) bool {
			if selected(c) {
				clients = append(clients, c.client)
			}
			return selected(c)
		})
		if len(g.idle) == 0 && g.requests == 0 {
			delete(p.groups, key)
		}
	}
	p.mu.Unlock()
	for _, client := range clients {
		client.Close()
	}
}

// close closes the idle connections and ends all fetches. A connection that carries a batch is
// closed when its request returns.
func (p *connPool) close() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.closeIdle(func(idleConn) bool { return true })
	p.fetches.Wait()
}
