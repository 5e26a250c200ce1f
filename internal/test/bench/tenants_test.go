package bench

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

var tenantHandler = flag.Bool("tenant-handler", true, "run the handler in BenchmarkTenants")

const (
	fewTenants        = 30
	manyTenants       = 3000
	measuredTenants   = 30 // half before and half after the one that is reported
	measuredTransfers = 15

	// tenantPause lets the work for one tenant end before the next is created.
	tenantPause = 50 * time.Millisecond
)

// BenchmarkTenants measures the CPU time of a new tenant: its topic is created, and gets one record,
// which a handler of a pattern handles. The process has three in-memory brokers, and a dialled
// client that does all of this. For the 30th and the 3,000th topic, it reports:
//
//	cpu-ms/30       the CPU time per tenant, without the idle work of the same period
//	leader-ms/30    the same for the transfer of one partition's leadership
//	idle-ms/s/30    the CPU time per second without new tenants
//	ratio           cpu-ms/3000 divided by cpu-ms/30
//
// For stable results: go test ./internal/test/bench -run - -bench Tenants -benchtime 1x -count 5
//
// With 30 and 3,000 topics on two cores, a new topic and its first record cost 2 and 5 ms of CPU time, and a change of
// leader 1 ms. With the handler of a pattern, they cost 3 and 26 ms, and 2 and 5 ms.
func BenchmarkTenants(b *testing.B) {
	for b.Loop() {
		c := openTenantCluster(b)
		few := c.measureAround(fewTenants)
		many := c.measureAround(manyTenants)
		b.ReportMetric(many/few, "ratio")
		c.close()
	}
}

// A tenantCluster has a topic per tenant, and a handler of all of them.
type tenantCluster struct {
	b        *testing.B
	client   *samsa.Client
	producer *samsa.Producer
	handled  chan struct{} // has room for the records of all tenants
	tenants  int
	close    func()
}

func openTenantCluster(b *testing.B) *tenantCluster {
	network := transport.NewNetwork()
	logger := slog.New(slog.DiscardHandler)
	voters := []samsa.Voter{{ID: 1, Addr: "broker1"}, {ID: 2, Addr: "broker2"}, {ID: 3, Addr: "broker3"}}
	var brokers []*samsa.Broker
	for _, v := range voters {
		cfg := samsa.Config{InMemory: true, ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters, Logger: logger}
		broker, err := samsa.Open(b.Context(), cfg)
		require.NoError(b, err)
		brokers = append(brokers, broker)
	}
	awaitReady(b, brokers)
	client, err := samsa.Dial(b.Context(), samsa.DialConfig{Addrs: []string{"broker1"}, Transport: network, Logger: logger})
	require.NoError(b, err)
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	c := &tenantCluster{b: b, client: client, producer: producer, handled: make(chan struct{}, 2*manyTenants)}

	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if !*tenantHandler {
			return
		}
		cfg := handle.Config{Group: "billing", Topics: []string{"tenant.*"}}
		assert.NoError(b, handle.Run(ctx, client, cfg, func(context.Context, samsa.Record) error {
			c.handled <- struct{}{}
			return nil
		}))
	})
	c.close = func() {
		cancel()
		running.Wait()
		require.NoError(b, client.Close())
		for _, broker := range brokers {
			require.NoError(b, broker.Close())
		}
	}
	return c
}

// tenantTopic returns the name of a tenant's topic. The names are not in the order of creation.
func tenantTopic(n int) string { return fmt.Sprintf("tenant.%08x", uint32(n)*2654435761) }

// add creates n tenants concurrently, and waits until a record of each has been handled.
func (c *tenantCluster) add(n int) {
	var creations sync.WaitGroup
	for range n {
		c.tenants++
		topic := tenantTopic(c.tenants)
		creations.Go(func() {
			assert.NoError(c.b, c.client.CreateTopic(c.b.Context(), samsa.TopicConfig{Name: topic, Replicas: 3}))
			_, err := c.producer.Send(c.b.Context(), samsa.Record{Topic: topic, Value: []byte("welcome")})
			assert.NoError(c.b, err)
		})
	}
	creations.Wait()
	if c.b.Failed() {
		c.b.FailNow()
	}
	for i := 0; i < n && *tenantHandler; i++ {
		<-c.handled
	}
}

// measureAround reports the cost of the nth tenant, and returns its CPU time in milliseconds.
func (c *tenantCluster) measureAround(nth int) float64 {
	for first := nth - measuredTenants/2; c.tenants < first; {
		c.add(min(first-c.tenants, 500))
	}
	time.Sleep(1500 * time.Millisecond) // the handler commits
	// Work that earlier changes have scheduled is not idle work, so the quietest period counts.
	runtime.GC()
	idleRate := math.Inf(1)
	for range 3 {
		cpu, elapsed := timeCPU(func() { time.Sleep(500 * time.Millisecond) })
		idleRate = min(idleRate, cpu/elapsed)
	}
	c.b.ReportMetric(1000*idleRate, fmt.Sprint("idle-ms/s/", nth))
	measure := func(unit string, times int, do func(i int)) float64 {
		cpu, elapsed := timeCPU(func() {
			for i := range times {
				do(i)
				time.Sleep(tenantPause)
			}
		})
		each := 1000 * (cpu - idleRate*elapsed) / float64(times)
		c.b.ReportMetric(each, fmt.Sprint(unit, "/", nth))
		return each
	}
	perTenant := measure("cpu-ms", measuredTenants, func(int) { c.add(1) })
	measure("leader-ms", measuredTransfers, func(i int) {
		to := samsa.BrokerID(i%3 + 1)
		require.NoError(c.b, c.client.TransferLeader(c.b.Context(), tenantTopic(1), 0, to))
	})
	return perTenant
}

// timeCPU returns the CPU time of the process and the elapsed time during fn, in seconds.
func timeCPU(fn func()) (cpu, elapsed float64) {
	began := time.Now()
	before := cpuTime()
	fn()
	return (cpuTime() - before).Seconds(), time.Since(began).Seconds()
}
