//go:build unix

package node

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// fetchTraffic counts a cluster's fetch requests and their total size.
type fetchTraffic struct{ fetches, requestBytes atomic.Int64 }

// newBenchCluster starts an in-memory cluster that counts its fetches. It has one topic with the
// given number of partitions, each in sync on all brokers.
func newBenchCluster(b *testing.B, brokers, partitions int) (*testCluster, []partition.ID, *fetchTraffic) {
	c, seen := newCluster(b, 0), &fetchTraffic{}
	c.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
		if f.Kind == transport.Kind(KindFetch) {
			seen.fetches.Add(1)
			seen.requestBytes.Add(int64(len(f.Head)))
		}
		return false
	})
	for id := range partition.BrokerID(brokers) {
		c.brokers[id+1] = &testBroker{id: id + 1}
		cfg := c.brokerConfig(id + 1)
		cfg.FS = log.NewMemFS()
		n, err := Open(context.Background(), cfg)
		require.NoError(b, err)
		c.runNode(id+1, n)
		c.waitUnfenced(id + 1)
	}
	first := c.createTopic(partition.TopicConfig{
		Name: "rides", Partitions: partitions, Replicas: brokers, MinISR: min(brokers, 2), Durability: partition.Synced,
	})
	ids := make([]partition.ID, partitions)
	for i := range ids {
		ids[i] = partition.ID{Topic: first.Topic, Partition: partition.PartitionID(i)}
		c.waitFor("leader", func() bool { return c.leaderNode(ids[i]) != nil })
		c.waitForISRSize(ids[i], brokers)
	}
	time.Sleep(2 * time.Second) // let the cluster go idle
	return c, ids, seen
}

// cpuTime returns the user and system CPU time of this process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkColdBesideHot measures the overhead that idle partitions add to ten busy ones.
func BenchmarkColdBesideHot(b *testing.B) {
	for _, partitions := range []int{10, 2000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			c, ids, seen := newBenchCluster(b, 3, partitions)
			data := newBatch(1, 1000)
			leaders := make([]*Node, 10)
			for i := range leaders {
				leaders[i] = c.leaderNode(ids[i])
			}
			before, asked, begun := cpuTime(), seen.requestBytes.Load(), seen.fetches.Load()
			b.ResetTimer()
			var next atomic.Int64
			b.SetParallelism(10 / runtime.GOMAXPROCS(0))
			b.RunParallel(func(pb *testing.PB) {
				at := int(next.Add(1)) % 10
				for pb.Next() {
					mustProduce(b, leaders[at], ids[at], data)
				}
			})
			b.StopTimer()
			n := float64(b.N)
			b.ReportMetric(float64(cpuTime()-before)/n/1000, "cpu-µs/op")
			b.ReportMetric(float64(seen.requestBytes.Load()-asked)/n, "request-B/op")
			b.ReportMetric(float64(seen.fetches.Load()-begun)/n, "fetches/op")
		})
	}
}

// BenchmarkFirstRecord measures the latency of a single record on a busy partition and on an idle
// one.
func BenchmarkFirstRecord(b *testing.B) {
	c, ids, _ := newBenchCluster(b, 3, 2000)
	data := newBatch(1, 1000)
	for _, id := range ids {
		mustProduce(b, c.leaderNode(id), id, data) // the very first record also starts an epoch in the log
	}
	time.Sleep(2 * time.Second)
	for name, pick := range map[string]func(i int) partition.ID{
		"hot":  func(int) partition.ID { return ids[0] },
		"cold": func(i int) partition.ID { return ids[1+i%(len(ids)-1)] },
	} {
		b.Run(name, func(b *testing.B) {
			var took []time.Duration
			for i := 0; b.Loop(); i++ {
				id := pick(i)
				n := c.leaderNode(id)
				begun := time.Now()
				require.Equal(b, partition.OK, n.Produce(context.Background(), acksAllRequest(id), data).Code)
				took = append(took, time.Since(begun))
				time.Sleep(2 * time.Millisecond)
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
		})
	}
}

// BenchmarkIdle measures the resource usage of an idle cluster.
//
//	go test ./replica/node -run - -bench Idle
func BenchmarkIdle(b *testing.B) {
	for _, partitions := range []int{10, 2000} {
		b.Run(fmt.Sprintf("%d partitions", partitions), func(b *testing.B) {
			_, _, seen := newBenchCluster(b, 3, partitions)
			runtime.GC()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			before, asked := cpuTime(), seen.requestBytes.Load()
			begun := time.Now()
			for b.Loop() {
				time.Sleep(time.Second)
			}
			took := time.Since(begun).Seconds()
			b.ReportMetric((cpuTime()-before).Seconds()/took*100, "cpu-%")
			b.ReportMetric(float64(seen.requestBytes.Load()-asked)/took, "request-B/s")
			b.ReportMetric(float64(runtime.NumGoroutine()), "goroutines")
			b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MiB")
		})
	}
}
