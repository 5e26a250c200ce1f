package samsatest_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/samsatest/internal/history"
	"github.com/stretchr/testify/require"
)

var (
	chaosMinutes = flag.Float64("samsa.minutes", 0, "how long the faults of a chaos test last, in virtual minutes; 0: one or two")
	chaosLogFile = flag.String("samsa.log", "", "write what the brokers and clients say to this file")
)

const topic = "orders"

// Time limits for recovery after all faults have ended.
const (
	recoveryTimeout = time.Minute
	catchUpTimeout  = 3 * time.Minute // a dead member keeps its partitions until its session expires
)

// TestChaosPreservesDeliveryGuarantees runs a cluster under load through a seeded plan of faults,
// and then checks the cluster's guarantees. The seed determines the plan, the load's choices and
// the configuration. A synctest bubble provides virtual time but not determinism: goroutines that
// wake at the same instant run in any order, so a failing seed may need several runs to fail again.
//
// The long run is
//
//	SAMSA_SEEDS=100 go test -race -timeout 12h ./samsatest -run Chaos -samsa.minutes=10
func TestChaosPreservesDeliveryGuarantees(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	sample.Seeds(t, 1, sample.Of(20), func(t *testing.T, seed uint64) {
		begin := time.Now()
		synctest.Test(t, func(t *testing.T) { runChaos(t, seed) })
		t.Logf("took %v", time.Since(begin).Round(time.Millisecond))
	})
}

// chaosRun holds the state of one cluster in a chaos test.
type chaosRun struct {
	t              *testing.T
	rng            *rand.Rand
	seed           uint64
	startTime      time.Time
	cluster        *samsatest.Cluster
	faultPlan      faultPlan
	topicConfig    samsa.TopicConfig
	recorder       *historyRecorder
	clusterClosed  atomic.Bool // the cluster is closed, so nothing may log any more
	logsAfterClose atomic.Int64

	// These fields differ between the clusters of TestChaosKeepsClustersApart.
	name          string                  // the prefix of the topics and groups that only this run creates
	firstSender   uint32                  // keeps the record IDs of the clusters distinct
	loadDivisor   int                     // multiplies the senders' pauses
	logFileSuffix string                  // appended to -samsa.log
	absent        map[samsa.BrokerID]bool // brokers that do not start until the faults end

	timedOutRecords atomic.Int64 // records of embedded clients for which failedByTimeout holds

	ctx            context.Context // ends with the run
	cancel         context.CancelFunc
	faultsEnded    chan struct{} // closed when all faults have ended and the cluster has converged
	senders        sync.WaitGroup
	readers        sync.WaitGroup
	loadStopped    chan struct{} // closed by stopLoad
	readersStopped chan struct{} // closed by stopReaders

	stopLoad, stopReaders     func()
	recoveryTime, catchUpTime time.Duration

	shutdowns  sync.WaitGroup // shutdowns in progress
	adminCalls sync.WaitGroup // admin calls in progress

	mu                  sync.Mutex // guards the fields below
	shuttingDown        map[samsa.BrokerID]bool
	brokersWithDataLoss map[samsa.BrokerID]bool // brokers that lost unsynced data and have not caught up yet
	recreatedTopic      *recreatedTopic
	adminSuccesses      map[string]int // number of successful admin calls by kind
	eventLog            []string       // log of faults and other events, in order
	failureCount        int            // number of failures reported so far
}

func runChaos(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	c := newChaosRun(t, "main", seed, rng)
	c.faultPlan = newFaultPlan(rng, []int{3, 3, 5}[rng.IntN(3)], 1)
	c.topicConfig = randomTopicConfig(rng, c.faultPlan.kinds)
	cluster, err := samsatest.New(c.ctx, samsatest.Config{Brokers: c.faultPlan.brokerCount, Logger: c.logger()})
	require.NoError(t, err)
	c.setCluster(cluster)
	require.NoError(t, c.cluster.Client().CreateTopic(c.ctx, c.topicConfig))
	c.delayDisks()
	c.startWorkload()
	c.injectFaults()
	c.healFaults()
	c.waitForClusterRecovery()
	checkClosed := c.finish()
	checkClosed()
}

// newChaosRun returns a run that still needs a plan, a topic configuration and a cluster.
func newChaosRun(t *testing.T, name string, seed uint64, rng *rand.Rand) *chaosRun {
	c := &chaosRun{
		t: t, name: name, loadDivisor: 1, rng: rng, seed: seed, startTime: time.Now(), shuttingDown: make(map[samsa.BrokerID]bool),
		brokersWithDataLoss: make(map[samsa.BrokerID]bool), adminSuccesses: make(map[string]int),
		faultsEnded: make(chan struct{}), loadStopped: make(chan struct{}), readersStopped: make(chan struct{}),
	}
	c.stopLoad = sync.OnceFunc(func() { close(c.loadStopped) })
	c.stopReaders = sync.OnceFunc(func() { close(c.readersStopped) })
	c.recorder = &historyRecorder{run: c, history: history.New()}
	c.recreatedTopic = newRecreatedTopic(c)
	t.Cleanup(c.logRunSummary)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// setCluster gives the run its cluster, and closes that when the test ends.
func (c *chaosRun) setCluster(cluster *samsatest.Cluster) {
	c.cluster = cluster
	c.t.Cleanup(func() { // after a failure, any of these goroutines may still be running
		c.stopLoad()
		c.stopReaders()
		_ = c.cluster.Close()
		c.cancel()
		c.senders.Wait()
		c.readers.Wait()
		c.shutdowns.Wait()
		c.adminCalls.Wait()
	})
}

func (c *chaosRun) delayDisks() {
	for _, id := range c.cluster.Brokers() {
		c.cluster.Disk(id).Delay(time.Duration(50+c.rng.IntN(400)) * time.Microsecond)
	}
}

func (c *chaosRun) startWorkload() {
	c.startLoad()
	c.startReaders()
	c.readers.Go(c.pollOffsets)
}

// randomTopicConfig returns a random topic configuration that loses no acknowledged records under
// the given kinds of faults.
func randomTopicConfig(rng *rand.Rand, kinds faultKinds) samsa.TopicConfig {
	cfg := samsa.TopicConfig{Name: topic, Partitions: 3 + rng.IntN(2), Replicas: 3, MinISR: 2}
	if rng.IntN(6) == 0 {
		cfg.MinISR = 1
	}
	if rng.IntN(3) == 0 {
		cfg.SegmentBytes = 16 << 10
	}
	switch {
	case kinds&(faultPowerFail|faultPowerFailAll) == 0 && rng.IntN(4) == 0:
		cfg.Durability = samsa.Unsynced // process crashes lose no data
	case kinds&faultPowerFailAll == 0 && cfg.MinISR == 2 && rng.IntN(3) == 0:
		cfg.Durability = samsa.Replicated // one power failure at a time loses no data
	}
	return cfg
}

// logger returns a logger that counts log calls after the cluster has closed. It writes to the file
// named by -samsa.log, if any.
func (c *chaosRun) logger() *slog.Logger {
	if *chaosLogFile == "" {
		return slog.New(&logAfterCloseCounter{Handler: slog.DiscardHandler, run: c})
	}
	f, err := os.Create(*chaosLogFile + c.logFileSuffix)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = f.Close() })
	begin := c.startTime
	return slog.New(&logAfterCloseCounter{run: c, Handler: slog.NewTextHandler(f, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Duration("at", a.Value.Time().Sub(begin))
			}
			return a
		},
	})})
}

// logAfterCloseCounter is a slog.Handler that counts the log calls made after the cluster has
// closed.
type logAfterCloseCounter struct {
	slog.Handler
	run *chaosRun
}

func (h *logAfterCloseCounter) Enabled(ctx context.Context, level slog.Level) bool {
	if h.run.clusterClosed.Load() {
		h.run.logsAfterClose.Add(1)
	}
	return h.Handler.Enabled(ctx, level)
}

func (h *logAfterCloseCounter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logAfterCloseCounter{h.Handler.WithAttrs(attrs), h.run}
}

func (h *logAfterCloseCounter) WithGroup(name string) slog.Handler {
	return &logAfterCloseCounter{h.Handler.WithGroup(name), h.run}
}

// elapsed returns the time since the start of the run.
func (c *chaosRun) elapsed() time.Duration { return time.Since(c.startTime) }

// errorf fails the run. Only the first ten messages are printed.
func (c *chaosRun) errorf(format string, args ...any) {
	c.mu.Lock()
	c.failureCount++
	n := c.failureCount
	c.mu.Unlock()
	if n <= 10 {
		c.t.Errorf("%v: %s: %s", c.elapsed(), c.name, fmt.Sprintf(format, args...))
	} else {
		c.t.Fail()
	}
}

// logEvent adds a line to the run's event log.
func (c *chaosRun) logEvent(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.eventLog = append(c.eventLog, fmt.Sprintf("%12v %s", c.elapsed().Round(time.Microsecond), fmt.Sprintf(format, args...)))
}

// logRunSummary prints the event log of a failed run, or a summary of a successful one in verbose
// mode.
func (c *chaosRun) logRunSummary() {
	c.mu.Lock()
	events, adminSuccesses := strings.Join(c.eventLog, "\n"), fmt.Sprint(c.adminSuccesses)
	c.mu.Unlock()
	switch {
	case c.t.Failed():
		c.t.Logf("%s, seed %d (a replay may need several runs)\nfaults of %v, topic %+v\n%s\n%s",
			c.name, c.seed, c.faultPlan.kinds, c.topicConfig, events, c.recorder.summary())
	case testing.Verbose():
		c.t.Logf("%s, seed %d: %d brokers, %v, %d faults of %v in %v; %s; operators %s; converged in %v, caught up in %v",
			c.name, c.seed, c.faultPlan.brokerCount, c.topicConfig.Durability, len(c.faultPlan.faults), c.faultPlan.kinds, c.elapsed().Round(time.Second), c.recorder.summary(), adminSuccesses,
			c.recoveryTime.Round(time.Millisecond), c.catchUpTime.Round(time.Millisecond))
	}
}
