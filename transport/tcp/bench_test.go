package tcp

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// benchCall benchmarks sending req to handler over the loopback interface.
func benchCall(b *testing.B, handler transport.Handler, req transport.Frame) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	tr, err := New(Config{Listener: ln})
	require.NoError(b, err)
	at := transport.Addr(ln.Addr().String())
	joinNode(b, tr, at, handler)
	n := joinNode(b, tr, "", nil)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := n.Call(b.Context(), at, req); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkAnswerOf1MiB measures the throughput of large responses over loopback, without TLS.
//
//	go test ./transport/tcp -run - -bench AnswerOf1MiB -benchtime 3000x -count 3
func BenchmarkAnswerOf1MiB(b *testing.B) {
	resp := transport.Frame{Kind: 1, Data: [][]byte{make([]byte, 1<<20)}}
	b.SetBytes(1 << 20)
	benchCall(b, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) { return resp, nil }, transport.Frame{Kind: 1, Bulk: true})
}

// BenchmarkTLS measures the calls of waiting producers, of a streaming producer, and of a consumer.
//
//	go test ./transport/tcp -run - -bench TLS
func BenchmarkTLS(b *testing.B) {
	for _, tt := range []struct {
		name                                 string
		callers, requestBytes, responseBytes int
	}{
		{"1x1KiB-request", 1, 1 << 10, 0},
		{"32x1KiB-request", 32, 1 << 10, 0},
		{"32x6KiB-request", 32, 6 << 10, 0},
		{"4x512KiB-request", 4, 512 << 10, 0},
		{"1x1MiB-response", 1, 0, 1 << 20},
	} {
		b.Run(tt.name, func(b *testing.B) {
			frame := func(size int) transport.Frame {
				f := transport.Frame{Kind: 1, Head: make([]byte, 40), Bulk: true}
				if size > 0 {
					f.Data = [][]byte{make([]byte, size)}
				}
				return f
			}
			req, resp := frame(tt.requestBytes), frame(tt.responseBytes)
			ca := newTestCA(b)
			cfg := mutualTLSConfig(ca, ca.issue("127.0.0.1"))
			_, at := joinLoopback(b, cfg, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) { return resp, nil })
			n := joinNode(b, mustNew(b, cfg), "", nil)
			b.SetBytes(int64(tt.requestBytes + tt.responseBytes))
			b.ReportAllocs()
			b.ResetTimer()
			var started atomic.Int64
			var callers sync.WaitGroup
			for range tt.callers {
				callers.Go(func() {
					for started.Add(1) <= int64(b.N) {
						if _, err := n.Call(b.Context(), at, req); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			callers.Wait()
		})
	}
}

// latencyPercentile times sequential calls, and returns the given percentile in microseconds.
func latencyPercentile(b *testing.B, calls, percent int, call func() error) float64 {
	all := make([]time.Duration, calls)
	for i := range all {
		began := time.Now()
		if err := call(); err != nil {
			b.Fatal(err)
		}
		all[i] = time.Since(began)
	}
	slices.Sort(all)
	return float64(all[calls*percent/100].Nanoseconds()) / 1000
}

// benchUnderLoad compares the latency of small calls with and without background load. The
// startLoad function must return once the load is running.
func benchUnderLoad(b *testing.B, percent int, limit float64, startLoad func(tr *TCP, at transport.Addr) (stop func())) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	tr, err := New(Config{Listener: ln})
	require.NoError(b, err)
	at := transport.Addr(ln.Addr().String())
	large := transport.Frame{Kind: 2, Data: [][]byte{make([]byte, 8<<20)}}
	joinNode(b, tr, at, func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
		if req.Kind == 2 {
			return large, nil
		}
		return req, nil
	})
	n := joinNode(b, tr, "", nil)
	const calls = 20_000
	var alone, loaded []float64
	for b.Loop() {
		alone = append(alone, latencyPercentile(b, calls, percent, func() error { return makeSmallCall(b, n, at) }))
		stop := startLoad(tr, at)
		loaded = append(loaded, latencyPercentile(b, calls, percent, func() error { return makeSmallCall(b, n, at) }))
		stop()
	}
	reportMedianRatio(b, "alone", alone, "beside", loaded, limit)
}

// reportMedianRatio reports the medians of two alternately sampled measurements, the median ratio
// of the second to the first, and the acceptable limit for that ratio.
func reportMedianRatio(b *testing.B, first string, base []float64, second string, all []float64, limit float64) {
	ratios := make([]float64, len(all))
	for i := range all {
		ratios[i] = all[i] / base[i]
	}
	median := func(v []float64) float64 {
		slices.Sort(v)
		return v[len(v)/2]
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(base), first+"-µs")
	b.ReportMetric(median(all), second+"-µs")
	b.ReportMetric(median(ratios), "ratio")
	b.ReportMetric(limit, "ratio-limit")
}

// BenchmarkHeartbeatBesideBulk measures a small call while the same node serves eight concurrent 8
// MiB responses.
//
// The target is at most ten times the duration of the call alone.
//
//	go test ./transport/tcp -run - -bench BesideBulk -benchtime 5x
func BenchmarkHeartbeatBesideBulk(b *testing.B) {
	benchUnderLoad(b, 50, 10, func(tr *TCP, at transport.Addr) func() {
		n := joinNode(b, tr, "", nil)
		stop := make(chan struct{})
		var running sync.WaitGroup
		for range 8 {
			running.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					if _, err := n.Call(b.Context(), at, transport.Frame{Kind: 2, Bulk: true}); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		return func() {
			close(stop)
			running.Wait()
		}
	})
}

// BenchmarkBesideStrangers measures a small call while another process holds 10,000 idle
// connections to the port, and keeps opening more that send invalid data.
//
// The target is at most twice the p99 of the call alone.
//
//	go test ./transport/tcp -run - -bench BesideStrangers -benchtime 5x
func BenchmarkBesideStrangers(b *testing.B) {
	benchUnderLoad(b, 99, 2, func(_ *TCP, at transport.Addr) (stop func()) {
		return startHelperProcess(b, "strangers", string(at))
	})
}

// BenchmarkSmallCall compares a small call with a round trip of the same size over a bare socket.
// Both ends are in one process.
//
// The target is at most twice the time of the socket. On Linux without TLS, a call wakes no more
// goroutines than the socket does. With TLS, and on other systems, it wakes two more.
//
//	go test ./transport/tcp -run - -bench SmallCall -benchtime 12x
func BenchmarkSmallCall(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	tr, err := New(Config{Listener: ln})
	require.NoError(b, err)
	at := transport.Addr(ln.Addr().String())
	joinNode(b, tr, at, echo)
	bare, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer bare.Close()
	go serveBareSocketEcho(bare)
	benchAgainstBareSocket(b, at, bare.Addr().String())
}

// BenchmarkSmallCallToProcess is like BenchmarkSmallCall, with the server in a separate process.
func BenchmarkSmallCallToProcess(b *testing.B) {
	var at transport.Addr
	var bare string
	defer startHelperProcess(b, "echo", "", &at, &bare)()
	benchAgainstBareSocket(b, at, bare)
}

func benchAgainstBareSocket(b *testing.B, at transport.Addr, bareAddr string) {
	tr, err := New(Config{})
	require.NoError(b, err)
	n := joinNode(b, tr, "", nil)
	c, err := net.Dial("tcp", bareAddr)
	require.NoError(b, err)
	defer c.Close()
	in := bufio.NewReader(c)
	message := func() error {
		m := binary.BigEndian.AppendUint32(make([]byte, 0, smallCallBytes), smallCallBytes-4)
		if _, err := c.Write(m[:smallCallBytes]); err != nil {
			return err
		}
		_, err := readLengthPrefixed(in)
		return err
	}
	const calls = 2000
	var bare, call []float64
	for b.Loop() {
		bare = append(bare, latencyPercentile(b, calls, 50, message))
		call = append(call, latencyPercentile(b, calls, 50, func() error { return makeSmallCall(b, n, at) }))
	}
	reportMedianRatio(b, "bare", bare, "call", call, 2)
}

// smallCallBytes is the size of a small call on the wire.
const smallCallBytes = fragmentHeaderSize + 2 + 76

func makeSmallCall(b *testing.B, n transport.Node, at transport.Addr) error {
	_, err := n.Call(b.Context(), at, transport.Frame{Kind: 1, Head: make([]byte, 76)})
	return err
}
