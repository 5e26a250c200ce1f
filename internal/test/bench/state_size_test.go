//go:build linux

package bench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/transport"
)

var stateSizes = flag.String("keys", "1e4", "the numbers of keys of BenchmarkLargeState and BenchmarkLargeStateDeploy, separated by commas")

// BenchmarkLargeState runs a service with one handler, whose state has values of 500 bytes and half as many superseded
// ones, under a GOMEMLIMIT of 200 MiB. The state was written in batches of 8 KiB, or two records at a time. It reports:
//
//	get-heap-KB    the growth of the live heap through one State.Get
//	restart-MB     read from the disk until a new record of each partition is handled
//	crash-MB       the same after a kill that follows those updates
//	update-KB      read from the disk per update of a random key, for its value and the index
//	cleanup-KB     read meanwhile by compaction and scrubbing. They work off the initial writes at a fixed rate, so
//	               this depends on the time that the updates take
//	peak-rss-MiB   of the process, from the first write to the last update
//
// go test ./internal/test/bench -run - -bench 'LargeState$' -benchtime 1x -timeout 1h -keys 1e5,1e6,1e7
func BenchmarkLargeState(b *testing.B) {
	forEachStateSize(b, func(b *testing.B, keys int) {
		for _, batchBytes := range []int{8 << 10, 1200} {
			b.Run(fmt.Sprint("batch=", batchBytes), func(b *testing.B) {
				defer debug.SetMemoryLimit(debug.SetMemoryLimit(200 << 20))
				for b.Loop() {
					measureLargeState(b, keys, batchBytes)
				}
			})
		}
	})
}

func measureLargeState(b *testing.B, keys, batchBytes int) {
	debug.FreeOSMemory()
	_ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // resets the peak, unless a sandbox forbids it
	s := newStatefulService(b, 1)
	defer s.remove()
	s.seed(keys, batchBytes)
	megabytesToRestart := func() float64 {
		before := s.bytesRead.Load()
		s.start(1, true)
		s.probe()
		return float64(s.bytesRead.Load()-before) / 1e6
	}
	b.ReportMetric(megabytesToRestart(), "restart-MB")

	heap := liveHeapBytes()
	_, ok, err := profiles.Get(b.Context(), s.instances[1].app, customerKey(keys/2))
	require.NoError(b, err)
	require.True(b, ok)
	b.ReportMetric(float64(liveHeapBytes()-heap)/1e3, "get-heap-KB")

	updates, before, cleanupBefore := min(keys, 50_000), s.bytesRead.Load(), s.cleanupBytesRead.Load()
	s.update(updates, func(int) int { return rand.N(keys) })
	cleanup := s.cleanupBytesRead.Load() - cleanupBefore
	b.ReportMetric(float64(s.bytesRead.Load()-before-cleanup)/1e3/float64(updates), "update-KB")
	b.ReportMetric(float64(cleanup)/1e3/float64(updates), "cleanup-KB")

	s.instances[1].killed.Store(true)
	_ = s.stop(1)
	b.ReportMetric(megabytesToRestart(), "crash-MB")
	require.NoError(b, s.stop(1))
	b.ReportMetric(peakResidentMiB(b), "peak-rss-MiB")
}

// BenchmarkLargeStateDeploy restarts one of three instances of that service, each of which embeds a broker, while a
// record arrives for each partition every 50 ms. It reports the bytes between the instances, and the longest time
// that such records took.
//
// go test ./internal/test/bench -run - -bench LargeStateDeploy -benchtime 1x -timeout 1h -keys 1e5,1e6,1e7
func BenchmarkLargeStateDeploy(b *testing.B) {
	forEachStateSize(b, func(b *testing.B, keys int) {
		for b.Loop() {
			measureDeploy(b, keys)
		}
	})
}

func measureDeploy(b *testing.B, keys int) {
	s := newStatefulService(b, 3)
	defer s.remove()
	s.seed(keys, 8<<10)
	s.eachInstance(func(id int) { s.start(id, true) })
	s.probe()
	time.Sleep(3 * time.Second) // for the assignment to become even

	var longest time.Duration
	var done atomic.Bool
	var traffic sync.WaitGroup
	before := s.bytesTransferred.Load()
	traffic.Go(func() {
		for ; !done.Load(); time.Sleep(50 * time.Millisecond) {
			began := time.Now()
			s.probe()
			longest = max(longest, time.Since(began))
		}
	})
	require.NoError(b, s.stop(3))
	time.Sleep(time.Second)
	s.start(3, true)
	time.Sleep(3 * time.Second)
	done.Store(true)
	traffic.Wait()
	b.ReportMetric(float64(s.bytesTransferred.Load()-before)/1e6, "network-MB")
	b.ReportMetric(longest.Seconds(), "longest-pause-s")
	s.eachInstance(func(id int) { require.NoError(b, s.stop(id)) })
}

func forEachStateSize(b *testing.B, run func(b *testing.B, keys int)) {
	for size := range strings.SplitSeq(*stateSizes, ",") {
		keys, err := strconv.ParseFloat(size, 64)
		require.NoError(b, err)
		b.Run("keys="+size, func(b *testing.B) { run(b, int(keys)) })
	}
}

// A profile has about 500 bytes.
type profile struct {
	Orders int
	Recent string
}

var (
	customerOrders = service.JSON("orders", func(customer string) string { return customer })
	profiles       = service.StructState[profile]("profiles")
	recentOrders   = strings.Repeat("x", 475)
)

func customerKey(i int) string { return fmt.Sprintf("customer-%08d", i) }

// A statefulService is one or three instances of a service on real disks. Instance 1 takes the requests.
type statefulService struct {
	b         *testing.B
	dir       string
	size      int
	network   *transport.Network
	instances [4]*serviceInstance

	skipsSyncs                  bool
	sent                        int64
	handled                     atomic.Int64
	bytesRead, bytesTransferred atomic.Int64
	cleanupBytesRead            atomic.Int64 // the part of bytesRead in reads that only compaction and scrubbing make
}

// A serviceInstance is also the file system and the transport of its broker.
type serviceInstance struct {
	log.FS
	transport.Node
	service *statefulService
	app     *service.App
	killed  atomic.Bool // nothing reaches the disk any more
}

func newStatefulService(b *testing.B, size int) *statefulService {
	return &statefulService{b: b, dir: b.TempDir(), size: size, network: transport.NewNetwork()}
}

func (s *statefulService) remove() { require.NoError(s.b, os.RemoveAll(s.dir)) }

func (s *statefulService) eachInstance(do func(id int)) {
	var all sync.WaitGroup
	for i := range s.size {
		all.Go(func() { do(i + 1) })
	}
	all.Wait()
}

func (s *statefulService) start(id int, withHandler bool) {
	in := &serviceInstance{FS: log.OS(), service: s}
	if s.skipsSyncs {
		in.FS = noSyncFS{in.FS}
	}
	cfg := service.Config{Dir: filepath.Join(s.dir, strconv.Itoa(id)), Logger: slog.New(slog.DiscardHandler), Broker: samsa.Config{FS: in}}
	if s.size > 1 {
		cfg.Broker.ID, cfg.Broker.Addr, cfg.Broker.Transport = samsa.BrokerID(id), strconv.Itoa(id), in
		for i := range s.size {
			cfg.Broker.Voters = append(cfg.Broker.Voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: strconv.Itoa(i + 1)})
		}
	}
	var err error
	in.app, err = service.Open(s.b.Context(), cfg)
	require.NoError(s.b, err)
	if withHandler {
		service.HandleState(in.app, "statistics", customerOrders, profiles, func(_ context.Context, _ string, p *profile) error {
			*p = profile{p.Orders + 1, recentOrders}
			s.handled.Add(1)
			return nil
		})
	}
	go in.app.Run(context.Background())
	for !in.isReady() {
		time.Sleep(5 * time.Millisecond)
	}
	s.instances[id] = in
}

func (in *serviceInstance) isReady() bool {
	w := httptest.NewRecorder()
	in.app.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/samsa/ready", nil))
	return w.Code == http.StatusOK
}

func (s *statefulService) stop(id int) error { return s.instances[id].app.Close() }

// seed lets the handler claim its state, and then writes the values directly. It leaves all instances stopped.
func (s *statefulService) seed(keys, batchBytes int) {
	stopAll := func() { s.eachInstance(func(id int) { require.NoError(s.b, s.stop(id)) }) }
	s.eachInstance(func(id int) { s.start(id, true) })
	s.probe()
	stopAll()

	s.skipsSyncs = true
	s.eachInstance(func(id int) { s.start(id, false) })
	s.skipsSyncs = false
	ctx, app := s.b.Context(), s.instances[1].app
	producer, err := app.Client().NewProducer(samsa.ProducerConfig{BatchBytes: batchBytes, BufferBytes: 4 << 20})
	require.NoError(s.b, err)
	rec, err := profiles.Codec.Record(nil, profile{1, recentOrders})
	require.NoError(s.b, err)
	for i := range keys + keys/2 {
		if i >= keys {
			i = rand.N(keys)
		}
		rec.Key = []byte(customerKey(i))
		producer.SendAsync(ctx, rec, nil)
	}
	require.NoError(s.b, errors.Join(producer.Flush(ctx), producer.Close()))
	time.Sleep(min(time.Duration(keys)*10*time.Microsecond, 11*time.Second)) // for the indexes to catch up
	stopAll()
	syscall.Sync()
}

// update sends n orders, and waits until they are handled.
func (s *statefulService) update(n int, customer func(i int) int) {
	ctx, producer := s.b.Context(), s.instances[1].app.Producer()
	s.sent = max(s.sent, s.handled.Load()) + int64(n) // a crash repeats some calls
	for i := range n {
		rec, err := customerOrders.Record(customerKey(customer(i)))
		require.NoError(s.b, err)
		producer.SendAsync(ctx, rec, nil)
	}
	require.NoError(s.b, producer.Flush(ctx))
	for s.handled.Load() < s.sent {
		time.Sleep(time.Millisecond)
	}
}

// probe updates enough keys to reach all partitions.
func (s *statefulService) probe() { s.update(30, func(i int) int { return i }) }

var errKilled = errors.New("the process was killed")

func (in *serviceInstance) unlessKilled(do func() error) error {
	if in.killed.Load() {
		return errKilled
	}
	return do()
}

func (in *serviceInstance) Open(name string) (log.File, error) { return in.wrap(in.FS.Open(name)) }

func (in *serviceInstance) Create(name string) (log.File, error) {
	if in.killed.Load() {
		return nil, errKilled
	}
	return in.wrap(in.FS.Create(name))
}

func (in *serviceInstance) Rename(from, to string) error {
	return in.unlessKilled(func() error { return in.FS.Rename(from, to) })
}

func (in *serviceInstance) Remove(name string) error {
	return in.unlessKilled(func() error { return in.FS.Remove(name) })
}

func (in *serviceInstance) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return instanceFile{f, in}, nil
}

type instanceFile struct {
	log.File
	in *serviceInstance
}

const largestIndexRead = 128 << 10

func (f instanceFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.in.service.bytesRead.Add(int64(n))
	if n > largestIndexRead {
		f.in.service.cleanupBytesRead.Add(int64(n))
	}
	return n, err
}

func (f instanceFile) WriteAt(p []byte, off int64) (int, error) {
	if f.in.killed.Load() {
		return 0, errKilled
	}
	return f.File.WriteAt(p, off)
}

func (f instanceFile) Truncate(size int64) error {
	return f.in.unlessKilled(func() error { return f.File.Truncate(size) })
}

func (in *serviceInstance) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	in.Node, err = in.service.network.Join(addr, h)
	return in, err
}

func (in *serviceInstance) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	resp, err := in.Node.Call(ctx, to, req)
	for _, f := range []transport.Frame{req, resp} {
		in.service.bytesTransferred.Add(int64(len(f.Head)))
		for _, data := range f.Data {
			in.service.bytesTransferred.Add(int64(len(data)))
		}
	}
	return resp, err
}

func liveHeapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func peakResidentMiB(b *testing.B) float64 {
	status, err := os.ReadFile("/proc/self/status")
	require.NoError(b, err)
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kib, err := strconv.ParseFloat(strings.Fields(rest)[0], 64)
	require.NoError(b, err)
	return kib / 1024
}
