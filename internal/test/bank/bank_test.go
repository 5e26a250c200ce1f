package bank

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
)

var kills = flag.Int("kills", 0, "number of kills and pauses for each kind of worker, rounded up to whole seeds")

const (
	coins        = 24
	workers      = 3
	killsPerSeed = 50
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

func TestBankWithTransactor(t *testing.T) { runSeeds(t, useTransactor) }

func TestBankWithHandlers(t *testing.T) { runSeeds(t, useHandlers) }

func runSeeds(t *testing.T, p program) {
	total := cmp.Or(*kills, sample.Of(100))
	sample.Seeds(t, 1, (total+killsPerSeed-1)/killsPerSeed, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { run(t, seed, min(total, killsPerSeed), p) })
	})
}

// An orphanDetector reports the errors that brokers log about transactions.
type orphanDetector struct {
	slog.Handler
	cluster *cluster
}

func (h orphanDetector) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}
func (h orphanDetector) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h orphanDetector) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "transaction") {
		h.cluster.violates("orphan", "a broker has logged: %s", r.Message)
	}
	return nil
}

type bank struct {
	*cluster
	program     program
	client      *samsa.Client // its process never fails
	processes   [workers]process
	running     sync.WaitGroup
	lastAttempt atomic.Int64
	closing     atomic.Bool
	lookedUp    map[move]bool // the results of auditRegister, which owns the map until it is stopped

	mu        sync.Mutex
	committed map[int64]bool // the reported outcomes, by attempt
	audited   []move         // the ledger entries that a live reader has seen
	inVault   [coins]bool    // according to that reader
}

type process struct {
	link *link
	stop context.CancelFunc
}

func (c *cluster) violates(rule, format string, args ...any) {
	c.t.Errorf("seed %d violates %s: %s", c.seed, rule, fmt.Sprintf(format, args...))
}

func (b *bank) report(attempt int64, committed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.committed[attempt] = committed
}

func run(t *testing.T, seed uint64, faults int, p program) {
	b := &bank{cluster: startCluster(t, seed), program: p, committed: map[int64]bool{}, lookedUp: map[move]bool{}}
	defer b.close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
	defer cancel()
	var err error
	b.client, err = b.dial(ctx, &link{cluster: b.cluster})
	require.NoError(t, err)
	defer b.client.Close()
	b.mint(ctx)
	stopAudit := b.audit(ctx)
	stopLookups := b.auditRegister(ctx)
	for i := range b.processes {
		b.startWorker(ctx, i)
	}

	b.flaky.Store(true)
	plan := &dice{rand: rand.New(rand.NewPCG(seed, 1))}
	for range faults {
		time.Sleep(plan.upTo(2 * time.Second))
		b.injectFault(ctx, plan)
	}
	b.flaky.Store(false)
	b.closing.Store(true)
	b.awaitVault()
	for _, p := range b.processes {
		p.stop()
	}
	b.running.Wait()
	time.Sleep(15 * time.Second) // longer than any transaction's timeout
	stopLookups()
	stopAudit()
	b.check(ctx)
}

func (b *bank) mint(ctx context.Context) {
	for _, name := range append([]string{ledgerTopic, vaultTopic}, accounts...) {
		require.NoError(b.t, b.client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 2, Replicas: 3}))
	}
	producer, err := b.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b.t, err)
	if b.hasRegister() {
		b.createRegister(ctx, producer)
	}
	for coin := range coins {
		producer.SendAsync(ctx, move{coin: coin}.record(accounts[0], fmt.Sprint(coin)), nil)
	}
	require.NoError(b.t, producer.Close())
}

// audit reads the ledger while it is being written.
func (b *bank) audit(ctx context.Context) (stop func()) {
	consumer, err := b.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{ledgerTopic}, AllPartitions: true})
	require.NoError(b.t, err)
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	reading.Go(func() {
		for rec, err := range consumer.Records(ctx) {
			if err != nil {
				b.violates("stalled", "the auditor has failed: %v", err)
				return
			}
			m := parseMove(rec)
			b.mu.Lock()
			b.audited, b.inVault[m.coin] = append(b.audited, m), b.inVault[m.coin] || string(rec.Key) == "credit "+vaultTopic
			b.mu.Unlock()
		}
	})
	return func() { cancel(); reading.Wait() }
}

func (b *bank) startWorker(ctx context.Context, i int) {
	ctx, stop := context.WithCancel(ctx)
	l := &link{cluster: b.cluster}
	b.processes[i] = process{l, stop}
	b.running.Go(func() {
		client, err := b.dial(ctx, l)
		if err == nil {
			defer client.Close()
			err = b.program(ctx, &worker{b, l, client})
		}
		if ctx.Err() == nil {
			b.violates("stalled", "a worker has stopped: %v", err)
		}
	})
}

func (b *bank) injectFault(ctx context.Context, plan *dice) {
	broker, p := plan.intN(len(b.brokers)), plan.intN(workers)
	switch duration := plan.upTo(7 * time.Second); plan.intN(16) {
	case 0, 1, 2:
		b.kill(plan.intN(2) == 0, broker)
		time.Sleep(duration / 2)
		b.start(broker)
	case 3:
		b.kill(true, 0, 1, 2)
		for i := range b.brokers {
			b.start(i)
		}
	case 4, 5:
		b.network.Pause(b.addr(broker))
		time.Sleep(duration)
		b.network.Resume(b.addr(broker))
	case 6:
		b.isolate(broker)
		time.Sleep(duration)
		b.network.Heal()
	case 7, 8, 9, 10:
		b.processes[p].stop()
		b.processes[p].link.dead.Store(true)
		b.startWorker(ctx, p)
	case 11: // a deployment
		b.processes[p].stop()
		b.startWorker(ctx, p)
	case 12, 13:
		b.processes[p].link.pause(duration)
	default: // long enough to lose its partitions, but not to lose its transaction
		b.processes[p].link.pauseAtCommit.Store(int64(3*time.Second + duration/4))
	}
}

// awaitVault waits until all coins are in the vault.
func (b *bank) awaitVault() {
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		b.mu.Lock()
		missing := slices.Index(b.inVault[:], false)
		b.mu.Unlock()
		if missing < 0 {
			return
		}
		if time.Now().After(deadline) {
			b.violates("stalled", "coin %d has not reached the vault", missing)
			return
		}
	}
}
