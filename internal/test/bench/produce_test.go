package bench

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
)

// These benchmarks compare producing to three brokers with acks=all against the limit of the
// machine; see baseline. Each iteration runs one round of each side on fresh files, so that a
// temporary slowdown of the machine affects both. They report medians over the rounds:
//
//	share            throughput of the brokers as a fraction of the baseline's in the same round
//	rec/s            records per second through the brokers
//	limit-rec/s      records per second through the baseline
//	allocs/rec       allocations per record, in the brokers and the client together
//	limit-of-figure  throughput of the baseline as a fraction of that on the reference machine;
//	                 below 0.7 the machine was busy, and the metric "void" is 1
//
// The first round is short and is discarded if others follow, so a single round is only a smoke
// test. For stable results: go test -bench 'Produce|Ack' -benchtime 6x

// A workload is one combination of benchmark parameters.
type workload struct {
	onDisk      bool // use the real file system instead of memory
	durability  samsa.Durability
	syncSenders int // number of synchronous senders; 0 means one asynchronous sender
	recordBytes int
	partitions  int
}

func (c workload) String() string {
	where, how, mode := "mem", "Synced", "async"
	if c.onDisk {
		where = "disk"
	}
	if c.durability == samsa.Replicated {
		how = "Replicated"
	}
	if c.syncSenders > 0 {
		mode = fmt.Sprintf("%dwait", c.syncSenders)
	}
	return fmt.Sprintf("%s/%s/%s/%dB/%dparts", where, how, mode, c.recordBytes, c.partitions)
}

// recordsPerRun returns enough records for a round of a few tenths of a second.
func (c workload) recordsPerRun(short bool) int {
	slow := c.onDisk && c.durability == samsa.Synced
	var n int
	switch {
	case c.syncSenders == 0:
		n = min(48<<20/c.recordBytes, 250_000)
	case c.syncSenders == 1 && slow:
		n = 300
	case c.syncSenders == 1:
		n = 6_000
	case slow:
		n = 6_400
	default:
		n = 25_600
	}
	if short {
		n = max(n/100, c.syncSenders, 10)
	}
	return n
}

// referenceMachineRate returns the baseline's records per second on the reference machine, or 0 if
// that is unknown.
func (c workload) referenceMachineRate() float64 {
	switch {
	case !c.onDisk || c.recordBytes != 1<<10:
		return 0
	case c.syncSenders == 0 && c.durability == samsa.Replicated:
		return map[int]float64{1: 619e3, 3: 675e3, 12: 770e3}[c.partitions]
	case c.syncSenders == 0:
		return 398e3
	case c.syncSenders == 1 && c.durability == samsa.Replicated:
		return 94e3
	}
	return 0
}

// allWorkloads returns every workload with the given record sizes and numbers of senders.
func allWorkloads(sizes []int, senders ...int) (all []workload) {
	for _, disk := range []bool{false, true} {
		for _, durability := range []samsa.Durability{samsa.Synced, samsa.Replicated} {
			for _, n := range senders {
				for _, bytes := range sizes {
					for _, partitions := range []int{1, 3, 12} {
						all = append(all, workload{disk, durability, n, bytes, partitions})
					}
				}
			}
		}
	}
	return all
}

// A systemUnderTest is the system under test for one round: either the brokers or the baseline.
type systemUnderTest struct {
	sendSync  func(sender int)
	sendAsync func(done func(samsa.Record, error))
	close     func()
}

// benchEnv holds the clusters that all rounds share: three brokers in memory and three on disk.
type benchEnv struct {
	*testing.B      // the parent benchmark
	clientsByOnDisk map[bool]*samsa.Client
	topicCount      int
}

// client returns a client of the on-disk or in-memory cluster, which it opens on first use.
func (env *benchEnv) client(disk bool) *samsa.Client {
	if c := env.clientsByOnDisk[disk]; c != nil {
		return c
	}
	network := transport.NewNetwork()
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	var brokers []*samsa.Broker
	for _, v := range voters {
		cfg := samsa.Config{ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters}
		if disk {
			cfg.Dir = filepath.Join(env.TempDir(), v.Addr)
		}
		cfg.InMemory = cfg.Dir == ""
		broker, err := samsa.Open(env.Context(), cfg)
		require.NoError(env, err)
		env.Cleanup(func() { _ = broker.Close() })
		brokers = append(brokers, broker)
	}
	awaitReady(env.B, brokers)
	if env.clientsByOnDisk == nil {
		env.clientsByOnDisk = make(map[bool]*samsa.Client)
	}
	env.clientsByOnDisk[disk] = brokers[0].Client()
	return env.clientsByOnDisk[disk]
}

// brokerTarget creates a topic for one round, and warms up each partition with a record.
func (env *benchEnv) brokerTarget(b *testing.B, c workload) systemUnderTest {
	ctx, client := b.Context(), env.client(c.onDisk)
	env.topicCount++
	topic := fmt.Sprintf("t%d", env.topicCount)
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{
		Name: topic, Partitions: c.partitions, Replicas: 3, MinISR: 2, Durability: c.durability,
	}))
	first, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(b, err)
	for n := range samsa.PartitionID(c.partitions) {
		_, err := first.Send(ctx, samsa.Record{Topic: topic, Partition: n, Value: []byte("first")})
		require.NoError(b, err)
		info, err := client.Topic(topic).Partition(n).Info(ctx)
		require.NoError(b, err)
		require.Len(b, info.ISR, 3)
	}
	require.NoError(b, first.Close())
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	rec := samsa.Record{Topic: topic, Value: make([]byte, c.recordBytes)}
	return systemUnderTest{
		sendSync: func(int) {
			if _, err := producer.Send(ctx, rec); err != nil {
				b.Error(err)
			}
		},
		sendAsync: func(done func(samsa.Record, error)) { producer.SendAsync(ctx, rec, done) },
		close: func() {
			require.NoError(b, producer.Close())
			require.NoError(b, client.DeleteTopic(ctx, topic))
		},
	}
}

// baselineTarget creates the baseline's files for one round.
func (env *benchEnv) baselineTarget(b *testing.B, c workload) systemUnderTest {
	fsys, dir := log.FS(log.NewMemFS()), "."
	if c.onDisk {
		fsys, dir = log.OS(), b.TempDir()
	}
	l, err := newBaselineLog(fsys, dir, c.partitions, c.durability == samsa.Synced)
	require.NoError(b, err)
	value, sent := make([]byte, c.recordBytes), 0
	waiting := make([]chan struct{}, c.syncSenders)
	callbacks := make([]func(samsa.Record, error), c.syncSenders)
	for i := range waiting {
		waiting[i] = make(chan struct{}, 1)
		callbacks[i] = func(samsa.Record, error) { waiting[i] <- struct{}{} }
	}
	return systemUnderTest{
		sendSync: func(sender int) {
			l.partitions[sender%c.partitions].send(value, true, callbacks[sender])
			<-waiting[sender]
		},
		sendAsync: func(done func(samsa.Record, error)) {
			// Like the producer with unkeyed records, fill one batch before moving to the next
			// partition.
			sent++
			l.partitions[sent*c.recordBytes/baselineBatchBytes%c.partitions].send(value, false, done)
		},
		close: func() { require.NoError(b, l.close()) },
	}
}

// alternateBaselineAndBrokers alternates between the baseline and the brokers, and returns the
// result of each round for both. The first round is short, and is omitted if others follow.
func alternateBaselineAndBrokers[T any](b *testing.B, env *benchEnv, c workload, round func(r systemUnderTest, short bool) T) (baselineResults, brokerResults []T) {
	for i := 0; b.Loop(); i++ {
		for n := range 2 {
			isBaseline := n == i%2
			newTarget := env.brokerTarget
			if isBaseline {
				newTarget = env.baselineTarget
			}
			r := newTarget(b, c)
			runtime.GC() // so that neither side pays for the other's garbage
			got := round(r, i == 0)
			r.close()
			if isBaseline {
				baselineResults = append(baselineResults, got)
			} else {
				brokerResults = append(brokerResults, got)
			}
		}
	}
	b.ReportMetric(0, "ns/op") // the duration of a round is meaningless
	if len(brokerResults) > 1 {
		baselineResults, brokerResults = baselineResults[1:], brokerResults[1:]
	}
	return baselineResults, brokerResults
}

// medianOf returns the median of a metric over the rounds.
func medianOf[T any](rounds []T, metric func(T) float64) float64 {
	var v []float64
	for _, r := range rounds {
		v = append(v, metric(r))
	}
	slices.Sort(v)
	return v[len(v)/2]
}

// reportRelativeMachineSpeed reports the baseline's throughput relative to the reference machine,
// and marks the run as void if it is too low.
func reportRelativeMachineSpeed(b *testing.B, share float64) {
	if share == 0 {
		return
	}
	b.ReportMetric(share, "limit-of-figure")
	if share < 0.7 && b.N > 1 {
		b.ReportMetric(1, "void")
	}
}

// throughputResult is the result of one round of BenchmarkProduce.
type throughputResult struct{ perSecond, allocs float64 }

// BenchmarkProduce measures the maximum produce throughput.
//
//	go test ./internal/test/bench -run - -bench 'Produce/(disk|mem)/(Synced|Replicated)/(async|1wait)/1024B/(1|12)parts' -benchtime 6x
func BenchmarkProduce(b *testing.B) {
	env := &benchEnv{B: b}
	for _, c := range allWorkloads([]int{100, 1 << 10}, 1, 64, 0) {
		b.Run(c.String(), func(b *testing.B) {
			baselineResults, brokerResults := alternateBaselineAndBrokers(b, env, c, func(r systemUnderTest, short bool) throughputResult {
				return measureProduceThroughput(b, r, c, c.recordsPerRun(short))
			})
			var shares []float64
			for i := range brokerResults {
				shares = append(shares, brokerResults[i].perSecond/baselineResults[i].perSecond)
			}
			perSecond := func(p throughputResult) float64 { return p.perSecond }
			b.ReportMetric(medianOf(shares, func(s float64) float64 { return s }), "share")
			b.ReportMetric(medianOf(brokerResults, perSecond), "rec/s")
			b.ReportMetric(medianOf(baselineResults, perSecond), "limit-rec/s")
			b.ReportMetric(medianOf(brokerResults, func(p throughputResult) float64 { return p.allocs }), "allocs/rec")
			if f := c.referenceMachineRate(); f > 0 {
				reportRelativeMachineSpeed(b, medianOf(baselineResults, perSecond)/f)
			}
		})
	}
}

func measureProduceThroughput(b *testing.B, r systemUnderTest, c workload, records int) throughputResult {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var acked sync.WaitGroup
	began := time.Now()
	if c.syncSenders == 0 {
		acked.Add(records)
		done := func(_ samsa.Record, err error) {
			if err != nil {
				b.Error(err)
			}
			acked.Done()
		}
		for range records {
			r.sendAsync(done)
		}
	}
	for sender := range c.syncSenders {
		acked.Go(func() {
			for n := sender; n < records; n += c.syncSenders {
				r.sendSync(sender)
			}
		})
	}
	acked.Wait()
	took := time.Since(began)
	runtime.ReadMemStats(&after)
	return throughputResult{float64(records) / took.Seconds(), float64(after.Mallocs-before.Mallocs) / float64(records)}
}

// ackBenchmarkSendRate is the send rate of BenchmarkAck, in records per second.
const ackBenchmarkSendRate = 2000

// latencyResult holds the acknowledgement latencies of one round of BenchmarkAck.
type latencyResult struct{ p50, p99 time.Duration }

// BenchmarkAck sends at a fixed rate far below the maximum throughput, and times each
// acknowledgement. Sends overlap if the latency exceeds the send interval. It reports the latency
// of the brokers and of the baseline in microseconds, and the ratio of their medians.
//
//	go test ./internal/test/bench -run - -bench Ack -benchtime 3x
func BenchmarkAck(b *testing.B) {
	env := &benchEnv{B: b}
	for _, c := range allWorkloads([]int{1 << 10}, 0) {
		b.Run(c.String(), func(b *testing.B) {
			baselineResults, brokerResults := alternateBaselineAndBrokers(b, env, c, func(r systemUnderTest, short bool) latencyResult { return measureAckLatency(b, r, short) })
			var times []float64
			for i := range brokerResults {
				times = append(times, float64(brokerResults[i].p50)/float64(baselineResults[i].p50))
			}
			micros := func(of func(latencyResult) time.Duration) func(latencyResult) float64 {
				return func(d latencyResult) float64 { return float64(of(d).Nanoseconds()) / 1e3 }
			}
			p50 := micros(func(d latencyResult) time.Duration { return d.p50 })
			p99 := micros(func(d latencyResult) time.Duration { return d.p99 })
			b.ReportMetric(medianOf(times, func(s float64) float64 { return s }), "p50-of-limit")
			b.ReportMetric(medianOf(brokerResults, p50), "p50-µs")
			b.ReportMetric(medianOf(brokerResults, p99), "p99-µs")
			b.ReportMetric(medianOf(baselineResults, p50), "limit-p50-µs")
			b.ReportMetric(medianOf(baselineResults, p99), "limit-p99-µs")
		})
	}
}

func measureAckLatency(b *testing.B, r systemUnderTest, short bool) latencyResult {
	records := ackBenchmarkSendRate / 2
	if short {
		records = 20
	}
	took := make([]time.Duration, records)
	var acked sync.WaitGroup
	began := time.Now()
	for i := range records {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / ackBenchmarkSendRate)))
		sent := time.Now()
		acked.Add(1)
		r.sendAsync(func(_ samsa.Record, err error) {
			took[i] = time.Since(sent)
			if err != nil {
				b.Error(err)
			}
			acked.Done()
		})
	}
	acked.Wait()
	slices.Sort(took)
	return latencyResult{took[records/2], took[records*99/100]}
}
