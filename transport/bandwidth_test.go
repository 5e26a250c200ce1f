package transport_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
)

const mbit = 1_000_000

// A timedCall describes one call and its expected result. Sizes are in megabits (125,000 bytes), so
// one unit takes a second at 1 Mbit/s.
type timedCall struct {
	startAt           time.Duration // when to send the request, relative to the start of the test
	timeout           time.Duration // 0 means one hour
	reqSize, respSize int
	wantDoneAt        time.Duration // when the call must return, relative to the start of the test
	wantErr           error
}

// payloadOfMegabits returns a payload of n megabits.
func payloadOfMegabits(n int) []byte { return make([]byte, n*mbit/8) }

// runTimedCalls makes the given calls from "a" to "b" and checks their results. It returns the
// indexes of the calls in the order in which their requests arrived.
func runTimedCalls(t *testing.T, network *transport.Network, calls []timedCall) (arrived []int) {
	var mu sync.Mutex // guards arrived
	b, err := network.Join("b", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		i := int(req.Kind)
		time.Sleep(time.Duration(i)) // orders the requests that arrive at the same instant
		mu.Lock()
		defer mu.Unlock()
		arrived = append(arrived, i)
		return transport.Frame{Data: [][]byte{payloadOfMegabits(calls[i].respSize)}}, nil
	})
	require.NoError(t, err)
	a, err := network.Join("a", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{}, nil
	})
	require.NoError(t, err)
	start, done := time.Now(), make(chan struct{})
	for i, l := range calls {
		go func() {
			defer func() { done <- struct{}{} }()
			time.Sleep(l.startAt + time.Duration(i)) // the extra nanoseconds make simultaneous calls start in index order
			if l.timeout == 0 {
				l.timeout = time.Hour
			}
			ctx, cancel := context.WithTimeout(t.Context(), l.timeout)
			defer cancel()
			_, err := a.Call(ctx, "b", transport.Frame{Kind: transport.Kind(i), Head: payloadOfMegabits(l.reqSize)})
			if l.wantErr == nil && err != nil || l.wantErr != nil && err == nil {
				t.Errorf("call %d: error %v, want %v", i, err, l.wantErr)
			}
			if took := time.Since(start); took.Round(time.Millisecond) != l.wantDoneAt {
				t.Errorf("call %d returned after %v, want %v", i, took, l.wantDoneAt)
			}
		}()
	}
	for range calls {
		<-done
	}
	require.NoError(t, a.Close())
	require.NoError(t, b.Close())
	return arrived
}

func TestBandwidthLimitsAndQueuesFrames(t *testing.T) {
	const s = time.Second
	limitRequests := func(mbits int) func(*transport.Network) {
		return func(n *transport.Network) { n.Bandwidth("a", "b", mbits*mbit) }
	}
	limitResponses := func(mbits int) func(*transport.Network) {
		return func(n *transport.Network) { n.Bandwidth("b", "a", mbits*mbit) }
	}
	for _, tt := range []struct {
		name  string
		set   func(*transport.Network)
		calls []timedCall
		order []int
	}{
		{"unlimited link adds no delay", limitRequests(0), []timedCall{{reqSize: 100, respSize: 100}}, []int{0}},
		{"negative limit means unlimited", limitRequests(-1), []timedCall{{reqSize: 100, respSize: 100}}, []int{0}},
		{"request takes time proportional to its size", limitRequests(1), []timedCall{{reqSize: 3, respSize: 100, wantDoneAt: 3 * s}}, []int{0}},
		{"response takes time proportional to its size", limitResponses(1), []timedCall{{reqSize: 100, respSize: 3, wantDoneAt: 3 * s}}, []int{0}},
		{"ten times the rate takes a tenth of the time", limitResponses(10), []timedCall{{respSize: 3, wantDoneAt: 300 * time.Millisecond}}, []int{0}},
		{"a heartbeat waits behind a long request", limitRequests(1), []timedCall{{reqSize: 8, wantDoneAt: 8 * s}, {startAt: s, wantDoneAt: 8 * s}}, []int{0, 1}},
		{"a heartbeat waits behind a long response", limitResponses(1), []timedCall{{respSize: 8, wantDoneAt: 8 * s}, {startAt: s, wantDoneAt: 8 * s}}, []int{0, 1}},
		{"directions are independent", limitRequests(1), []timedCall{{reqSize: 8, wantDoneAt: 8 * s}, {startAt: 8 * s, respSize: 9, wantDoneAt: 8 * s}}, []int{0, 1}},
		{"frames are sent in FIFO order", limitRequests(1), []timedCall{{reqSize: 2, wantDoneAt: 2 * s}, {reqSize: 1, wantDoneAt: 3 * s}, {reqSize: 4, wantDoneAt: 7 * s}}, []int{0, 1, 2}},
		{"idle time does not accumulate credit", limitRequests(1), []timedCall{{reqSize: 1, wantDoneAt: s}, {startAt: 5 * s, reqSize: 2, wantDoneAt: 7 * s}}, []int{0, 1}},
		{"latency is added after transmission and blocks no other frame", func(n *transport.Network) {
			limitRequests(1)(n)
			n.Delay("a", "b", 10*s)
		}, []timedCall{{reqSize: 1, wantDoneAt: 11 * s}, {reqSize: 1, wantDoneAt: 12 * s}}, []int{0, 1}},
		{"timeout discards the unsent part of the request", limitRequests(1), []timedCall{
			{reqSize: 8, timeout: 2 * s, wantDoneAt: 2 * s, wantErr: context.DeadlineExceeded},
			{reqSize: 1, wantDoneAt: 3 * s},
		}, []int{1}},
		{"timeout removes a queued request", limitRequests(1), []timedCall{
			{reqSize: 4, wantDoneAt: 4 * s},
			{reqSize: 8, timeout: 2 * s, wantDoneAt: 2 * s, wantErr: context.DeadlineExceeded},
			{reqSize: 1, wantDoneAt: 5 * s},
		}, []int{0, 2}},
		{"timeout discards the unsent part of the response", limitResponses(1), []timedCall{
			{respSize: 8, timeout: 2 * s, wantDoneAt: 2 * s, wantErr: context.DeadlineExceeded},
			{respSize: 1, wantDoneAt: 3 * s},
		}, []int{0, 1}},
		{"dropped frame uses no bandwidth", func(n *transport.Network) {
			limitRequests(1)(n)
			n.Lose(func(_, _ transport.Addr, f transport.Frame) bool { return f.Kind == 0 && len(f.Head) > 0 })
		}, []timedCall{{reqSize: 8, timeout: 9 * s, wantDoneAt: 9 * s, wantErr: context.DeadlineExceeded}, {reqSize: 1, wantDoneAt: s}}, []int{1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transport.NewNetwork()
				tt.set(network)
				require.Equal(t, tt.order, runTimedCalls(t, network, tt.calls))
			})
		})
	}
}

// The limit changes while one frame is being transmitted and another is queued.
func TestBandwidthChangeAppliesToFramesInFlight(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		name          string
		change        func(*transport.Network)
		first, second time.Duration
	}{
		{"faster", func(n *transport.Network) { n.Bandwidth("a", "b", 2*mbit) }, 5 * s, 6 * s},
		{"slower", func(n *transport.Network) { n.Bandwidth("a", "b", mbit/2) }, 14 * s, 18 * s},
		{"no limit", func(n *transport.Network) { n.Bandwidth("a", "b", 0) }, 2 * s, 2 * s},
		{"healed", (*transport.Network).Heal, 2 * s, 2 * s},
		{"healed and limited again", func(n *transport.Network) {
			n.Heal()
			synctest.Wait() // or the scheduler would decide which frames pass without a limit
			n.Bandwidth("a", "b", 2*mbit)
		}, 2 * s, 2 * s},
		{"another link", func(n *transport.Network) { n.Bandwidth("b", "a", 1) }, 8 * s, 10 * s},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transport.NewNetwork()
				network.Bandwidth("a", "b", mbit)
				go func() {
					time.Sleep(2 * s)
					tt.change(network)
				}()
				runTimedCalls(t, network, []timedCall{{reqSize: 8, wantDoneAt: tt.first}, {reqSize: 2, wantDoneAt: tt.second}})
			})
		})
	}
}

// If the link breaks or the called node detaches during a transmission, the call fails immediately
// and the link is free for the next frame.
func TestBandwidthIsFreedWhenCallIsAborted(t *testing.T) {
	for _, limited := range []transport.Addr{"a", "b"} {
		for name, end := range map[string]func(*nodePair){
			"break":  func(p *nodePair) { p.network.Break("a", "b") },
			"detach": func(p *nodePair) { p.network.Detach("b") },
		} {
			t.Run(fmt.Sprintf("%s while %s sends", name, limited), func(t *testing.T) {
				withNodePair(t, func(p *nodePair) {
					other := transport.Addr("a")
					if limited == "a" {
						other = "b"
					}
					p.network.Bandwidth(limited, other, 8) // the 5 bytes of "hello" take 5 s
					r := p.startCall(p.a, "b", kindEcho)
					time.Sleep(time.Second)
					end(p)
					p.wantError(r, transport.ErrBroken, time.Second)
					if name == "detach" {
						p.wantError(p.startCall(p.a, "b", kindEcho), transport.ErrRefused, 0)
						p.b = p.joinNetwork("b")
					}
					p.wantResponse(p.startCall(p.a, "b", kindEcho), 5*time.Second)
				})
			})
		}
	}
	t.Run("the caller closes", func(t *testing.T) {
		withNodePair(t, func(p *nodePair) {
			p.network.Bandwidth("a", "b", 8)
			r := p.startCall(p.a, "b", kindEcho)
			time.Sleep(time.Second)
			require.NoError(t, p.a.Close())
			p.wantError(r, transport.ErrClosed, time.Second)
			require.Zero(t, p.handledRequests.Load())
		})
	})
}

// Real timers fire late. That lateness must not accumulate over the queued frames.
func TestBandwidthLimitHoldsWithRealClock(t *testing.T) {
	sample.Heavy(t)
	const frames, size = 500, 1000 // each frame takes 1 ms at 8 Mbit/s
	network := transport.NewNetwork()
	network.Bandwidth("", "b", 8*mbit)
	b, err := network.Join("b", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{}, nil
	})
	require.NoError(t, err)
	a, err := network.Join("", nil)
	require.NoError(t, err)
	begin, done := time.Now(), make(chan error)
	for range frames {
		go func() {
			_, err := a.Call(t.Context(), "b", transport.Frame{Head: make([]byte, size)})
			done <- err
		}()
	}
	for range frames {
		require.NoError(t, <-done)
	}
	took := time.Since(begin)
	require.GreaterOrEqual(t, took, frames*time.Millisecond)
	t.Logf("%d frames of 1 ms took %v", frames, took)
	require.NoError(t, a.Close())
	require.NoError(t, b.Close())
}
