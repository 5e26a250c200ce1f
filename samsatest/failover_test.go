package samsatest_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

var outageRuns = flag.Int("samsa.outages", 2, "how often the failover test makes each outage")

// An outage takes a broker out of service while a producer with acks=all sends records sequentially
// to one partition, and a group reads them.
type outage struct {
	name               string
	victimIsLeader     bool          // the victim leads that partition
	victimIsController bool          // the victim is the controller
	maxStall           time.Duration // longest allowed time without progress
	inject             func(ctx context.Context, c *samsatest.Cluster, victim samsa.BrokerID) error
}

// The limits assume the default configuration: a session timeout of 3 s, and an election after 1 to
// 2 s of silence, which is repeated after a split vote.
var outages = []outage{
	{"leader-killed", true, false, 500 * time.Millisecond, killBroker},
	{"leader-cut-off", true, false, 3500 * time.Millisecond, isolateBroker},
	{"leader-paused", true, false, 3500 * time.Millisecond, pauseBroker},
	{"controller-killed", false, true, 2500 * time.Millisecond, killBroker},
	{"leader-and-controller-killed", true, true, 2500 * time.Millisecond, killBroker},
	{"leader-shut-down", true, false, 100 * time.Millisecond, shutDownBroker},
	{"leader-and-controller-shut-down", true, true, 2500 * time.Millisecond, shutDownBroker},
	{"rolling-restart", true, false, 100 * time.Millisecond, rollingRestart(true)},
	{"rolling-restart-in-haste", true, false, 4500 * time.Millisecond, rollingRestart(false)},
}

func killBroker(_ context.Context, c *samsatest.Cluster, victim samsa.BrokerID) error {
	return c.Kill(victim)
}

func isolateBroker(_ context.Context, c *samsatest.Cluster, victim samsa.BrokerID) error {
	c.Isolate(victim)
	return nil
}

func pauseBroker(_ context.Context, c *samsatest.Cluster, victim samsa.BrokerID) error {
	c.Pause(victim)
	return nil
}

func shutDownBroker(ctx context.Context, c *samsatest.Cluster, victim samsa.BrokerID) error {
	return c.Broker(victim).Shutdown(ctx)
}

// rollingRestart restarts the brokers one at a time, each after the previous one is ready. If
// waitISR is set, it also waits for a full ISR in between. Otherwise the ISR is temporarily below
// MinISR.
func rollingRestart(waitISR bool) func(context.Context, *samsatest.Cluster, samsa.BrokerID) error {
	return func(ctx context.Context, c *samsatest.Cluster, _ samsa.BrokerID) error {
		for _, id := range c.Brokers() {
			if err := restartBroker(ctx, c, id); err != nil {
				return err
			}
			if !waitISR {
				continue
			}
			if err := c.WaitISR(ctx, topic, 3); err != nil {
				return err
			}
		}
		return nil
	}
}

func restartBroker(ctx context.Context, c *samsatest.Cluster, id samsa.BrokerID) error {
	if err := c.Broker(id).Shutdown(ctx); err != nil {
		return err
	}
	if err := c.Kill(id); err != nil { // Restart requires Kill, even after Shutdown
		return err
	}
	if err := c.Restart(ctx, id); err != nil {
		return err
	}
	return c.Broker(id).Ready(ctx)
}

// progressMonitor measures the progress of a producer and a group on one partition.
type progressMonitor struct {
	partition samsa.PartitionID

	mu            sync.Mutex // guards the fields below
	lastAck       time.Time  // time of the latest acknowledgement
	longestAckGap time.Duration
	ackedOffset   samsa.Offset // offset of the latest acknowledgement
	readOffset    samsa.Offset
	errs          []error
}

// produce sends records until ctx ends. It pauses between them to leave CPU time for the brokers.
func (p *progressMonitor) produce(ctx context.Context, producer *samsa.Producer) {
	for ctx.Err() == nil {
		rec, err := producer.Send(context.Background(), samsa.Record{Topic: topic, Partition: p.partition, Value: []byte("v")})
		now := time.Now()
		p.mu.Lock()
		if err != nil {
			p.errs = append(p.errs, fmt.Errorf("send: %w", err))
		}
		p.longestAckGap, p.lastAck, p.ackedOffset = max(p.longestAckGap, now.Sub(p.lastAck)), now, rec.Offset
		p.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
}

// consume reads records until ctx ends.
func (p *progressMonitor) consume(ctx context.Context, consumer *samsa.Consumer) {
	for rec, err := range consumer.Records(ctx) {
		p.mu.Lock()
		if err != nil {
			p.errs = append(p.errs, fmt.Errorf("read: %w", err))
		} else if rec.Partition == p.partition {
			p.readOffset = rec.Offset
		}
		p.mu.Unlock()
	}
}

// waitForMoreRecords waits until n more records have been acknowledged and read by the group.
func (p *progressMonitor) waitForMoreRecords(ctx context.Context, t testing.TB, n samsa.Offset) {
	p.mu.Lock()
	until := p.ackedOffset + n
	p.mu.Unlock()
	for {
		p.mu.Lock()
		done := p.ackedOffset >= until && p.readOffset >= until
		p.mu.Unlock()
		if done {
			return
		}
		require.NoError(t, ctx.Err(), "progress stopped before offset %d", until)
		time.Sleep(time.Millisecond)
	}
}

// measureStall causes the outage in a new cluster, and returns the longest interval between two
// acknowledgements from the start of the outage until the cluster has recovered.
func (o outage) measureStall(t testing.TB, syncDelay time.Duration) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := samsatest.New(ctx, samsatest.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	for _, id := range c.Brokers() {
		c.Disk(id).Delay(syncDelay)
	}
	client := c.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 3, Replicas: 3}))
	p, victim := o.chooseVictim(ctx, t, c)
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "live", Topics: []string{topic}})
	require.NoError(t, err)
	working, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	p.lastAck = time.Now()
	work.Go(func() { p.produce(working, producer) })
	work.Go(func() { p.consume(working, consumer) })
	p.waitForMoreRecords(ctx, t, 50)

	p.mu.Lock()
	p.longestAckGap = 0
	p.mu.Unlock()
	require.NoError(t, o.inject(ctx, c, victim))
	p.waitForMoreRecords(ctx, t, 100)
	stop()
	work.Wait()
	require.Empty(t, p.errs, "neither producer nor consumer sees an error")
	require.NoError(t, consumer.Close())
	return p.longestAckGap
}

// chooseVictim returns a probe for a suitable partition, and the broker to take out of service.
func (o outage) chooseVictim(ctx context.Context, t testing.TB, c *samsatest.Cluster) (*progressMonitor, samsa.BrokerID) {
	require.NoError(t, c.WaitISR(ctx, topic, 3))
	info, err := c.Client().Topic(topic).Info(ctx)
	require.NoError(t, err)
	controller := c.Client().Cluster().Controller
	i := slices.IndexFunc(info.Partitions, func(p samsa.PartitionInfo) bool {
		return (p.Leader == controller) == (o.victimIsLeader && o.victimIsController)
	})
	require.GreaterOrEqual(t, i, 0, "%+v", info.Partitions)
	victim := info.Partitions[i].Leader
	if !o.victimIsLeader {
		victim = controller
	}
	return &progressMonitor{partition: info.Partitions[i].ID}, victim
}

// After each kind of outage, records must be acknowledged again within the limit. In virtual time a
// request takes no time and a sync takes 200 µs, so the test measures only the protocol's own
// waits.
func TestClientsResumeWithinTimeLimitAfterBrokerOutage(t *testing.T) {
	sample.SkipInPlainRun(t)
	table := []string{fmt.Sprintf("%-32s %9s %9s %9s", "time without progress", "p50 ms", "p99 ms", "limit ms")}
	for _, o := range outages {
		t.Run(o.name, func(t *testing.T) {
			var all []time.Duration
			for range *outageRuns {
				synctest.Test(t, func(t *testing.T) { all = append(all, o.measureStall(t, 200*time.Microsecond)) })
			}
			p50, p99 := percentile(all, 50), percentile(all, 99)
			table = append(table, fmt.Sprintf("%-32s %9.1f %9.1f %9.1f", o.name, p50, p99, milliseconds(o.maxStall)))
			require.LessOrEqual(t, slices.Max(all), o.maxStall)
		})
	}
	t.Logf("%d runs each\n%s", *outageRuns, strings.Join(table, "\n"))
}

// BenchmarkOutage runs the same outages in memory on the real clock. Use -benchtime=50x for 50 runs
// of each.
func BenchmarkOutage(b *testing.B) {
	for _, o := range outages {
		b.Run(o.name, func(b *testing.B) {
			var all []time.Duration
			for b.Loop() {
				all = append(all, o.measureStall(b, 0))
			}
			b.ReportMetric(percentile(all, 50), "p50-ms")
			b.ReportMetric(percentile(all, 99), "p99-ms")
		})
	}
}

func percentile(all []time.Duration, p int) float64 {
	all = slices.Sorted(slices.Values(all))
	return milliseconds(all[min(len(all)*p/100, len(all)-1)])
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
