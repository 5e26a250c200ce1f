package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// TestCopyModel gives a topic and its groups a random history, and copies it with random
// interruptions. Each group must then receive the same records from the target as from the source.
func TestCopyModel(t *testing.T) {
	for name, start := range map[string]func(*testing.T) copyTarget{"Samsa": startSamsaTarget, "kfake": startFakeKafkaTarget} {
		for seed := range sample.Of(100) {
			t.Run(fmt.Sprint(name, "/seed=", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					m, source := newCopyModel(seed), openSamsaBroker(t, samsa.Config{}).Client()
					m.makeHistory(t, source)
					m.virtualTime = true
					m.copyAndCompare(t, source, start(t))
				})
			})
		}
	}
}

func TestCopyOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	addrs := realkafka.Start(ctx, t, realkafka.Config{Brokers: 1, Properties: []string{"log.cleaner.backoff.ms=200"}}).Addrs()
	testCopyOnKafka(t, addrs)
}

func testCopyOnKafka(t *testing.T, addrs []string) {
	target := copyTarget{addrs, func() transport.Transport { return &Kafka{AcceptWeaker: true} }}
	for seed := range 12 {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			m, cfg := newCopyModel(seed), samsa.Config{Dir: t.TempDir()}
			synctest.Test(t, func(t *testing.T) { m.makeHistory(t, openSamsaBroker(t, cfg).Client()) }) // compaction needs virtual time
			m.copyAndCompare(t, openSamsaBroker(t, cfg).Client(), target)
		})
	}
	t.Run("refusals", func(t *testing.T) { testKafkaRefusals(t, target) })
	t.Run("compacted target", func(t *testing.T) { testResumeAfterTargetCompaction(t, target) })
}

// neverCompact is a MinCompactionLag that also covers the years between virtual and real time.
const neverCompact = 100 * 365 * 24 * time.Hour

// A copyModel is one random topic with four groups: a named one, one that the caller forgets, one
// with external offsets, and one of package handle.
type copyModel struct {
	rng                               *rand.Rand
	config                            samsa.TopicConfig
	named, forgotten, stored, handler string
	store                             *memoryOffsets
	virtualTime                       bool // waiting for a compaction costs nothing
	produced                          int
}

func newCopyModel(seed int) *copyModel {
	rng, name := rand.New(rand.NewPCG(uint64(seed), 0)), func(s string) string { return fmt.Sprint(s, seed) }
	m := &copyModel{
		rng: rng, named: name("pay"), forgotten: name("audit"), stored: name("billing"), handler: name("mail"), store: new(memoryOffsets),
		config: samsa.TopicConfig{
			Name: name("orders"), Partitions: 1 + rng.IntN(3), Compact: seed%2 == 0, Retention: -1, SegmentBytes: 1 << 10, KeyHash: samsa.Murmur2,
		},
	}
	if m.config.Compact {
		m.config.MinCompactionLag = neverCompact // except in compact
	}
	return m
}

func (m *copyModel) makeHistory(t *testing.T, source *samsa.Client) {
	ctx, topic := t.Context(), source.Topic(m.config.Name)
	require.NoError(t, source.CreateTopic(ctx, m.config))
	m.produce(t, source)
	m.runFailingHandlers(t, source, 0)
	require.NoError(t, source.AlterTopic(ctx, samsa.TopicConfig{Name: m.handler + ".dead", MinCompactionLag: neverCompact}))
	for i, letter := range deadLettersOf(t, source, m.handler) {
		if i%3 > 0 {
			require.NoError(t, handle.SendBack(ctx, source, m.handler, letter))
		}
	}
	if m.rng.IntN(2) == 0 {
		m.runFailingHandlers(t, source, 1)
	}
	m.produce(t, source)

	partitions, err := topic.Partitions(ctx)
	require.NoError(t, err)
	for _, p := range partitions {
		info, err := p.Info(ctx)
		require.NoError(t, err)
		random := func() samsa.Offset { return samsa.Offset(m.rng.Int64N(int64(info.End) + 1)) }
		for _, group := range []string{m.named, m.forgotten} {
			if p.ID() == 0 || m.rng.IntN(4) > 0 {
				require.NoError(t, source.Group(group).Commit(ctx, positionAt(m.config.Name, p.ID(), random())))
			}
		}
		m.store.set(storedKey(t, source, m.config.Name, p.ID()), random())
		if m.rng.IntN(2) == 0 {
			_, err := p.DeleteBefore(ctx, random()/3)
			require.NoError(t, err)
		}
	}
	if m.config.Compact && m.rng.IntN(2) == 0 {
		m.compact(t, source)
	}
}

// compact lets the source compact the topic once.
func (m *copyModel) compact(t *testing.T, source *samsa.Client) {
	require.NoError(t, source.AlterTopic(t.Context(), samsa.TopicConfig{Name: m.config.Name, MinCompactionLag: -1}))
	time.Sleep(12 * time.Second)
	require.NoError(t, source.AlterTopic(t.Context(), samsa.TopicConfig{Name: m.config.Name, MinCompactionLag: m.config.MinCompactionLag}))
}

// produce sends random records. The first header makes each of them unique.
func (m *copyModel) produce(t *testing.T, source *samsa.Client) {
	recs := make([]samsa.Record, 20+m.rng.IntN(40))
	for i := range recs {
		m.produced++
		recs[i] = samsa.Record{
			Topic: m.config.Name, Partition: samsa.PartitionID(m.rng.IntN(m.config.Partitions)),
			Key:     [][]byte{{}, {'a'}, fmt.Append(nil, "key ", m.produced), fmt.Append(nil, "key ", m.produced)}[m.rng.IntN(4)],
			Value:   [][]byte{nil, {}, make([]byte, 1+m.rng.IntN(300)), make([]byte, 100)}[m.rng.IntN(4)],
			Time:    []time.Time{{}, time.UnixMilli(-1), time.UnixMilli(0), time.Now().AddDate(0, 0, -30)}[m.rng.IntN(4)],
			Headers: []samsa.Header{{Key: "n", Value: []byte{byte(m.produced)}}, {Key: "nil"}, {Key: "empty", Value: []byte{}}}[:1+m.rng.IntN(3)],
		}
		switch {
		case m.config.Compact && len(recs[i].Key) < 4:
			recs[i].Time = time.Time{} // the timestamps of a repeated key increase
		case !m.config.Compact && m.rng.IntN(4) == 0:
			recs[i].Key = nil
		}
	}
	sendEach(t, source, recs...)
}

// runFailingHandlers leaves records that wait for a retry, and dead letters.
func (m *copyModel) runFailingHandlers(t *testing.T, source *samsa.Client, round int) {
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	salt, cfg := m.rng.IntN(7), m.handlerConfig()
	cfg.Backoff = func(int) time.Duration { return time.Second }
	require.NoError(t, handle.Run(ctx, source, cfg, func(_ context.Context, rec samsa.Record) error {
		switch (int(rec.Headers[0].Value[0])*(1+round) + salt) % 7 {
		case 0:
			return errors.New("not now")
		case 1:
			return handle.Permanent(errors.New("never"))
		}
		return nil
	}))
}

func (m *copyModel) handlerConfig() handle.Config {
	return handle.Config{Group: m.handler, Topics: []string{m.config.Name}, Consumer: samsa.ConsumerConfig{CommitInterval: 50 * time.Millisecond}}
}

func (m *copyModel) copyAndCompare(t *testing.T, source *samsa.Client, target copyTarget) {
	ctx, name, to := t.Context(), m.config.Name, target.dial(t)
	cfg := m.config
	cfg.SegmentBytes, cfg.MaxBatchBytes = 0, 500+m.rng.IntN(1000) // many batches
	require.NoError(t, to.CreateTopic(ctx, cfg))
	original := formatTopic(t, source, name)

	faults := new(interrupter)
	attempt := func(ctx context.Context) error { // with a new client, as after a restart
		client := dialTransport(t, target.addrs, interruptedTransport{target.transport(), faults})
		return CopyWithExternalOffsets(ctx, source, client, name, map[string]samsa.ExternalOffsets{m.stored: m.store}, m.named, m.handler)
	}
	for range 3 {
		ctx, cancel := context.WithCancel(ctx)
		kind := []transport.Kind{protocol.Produce.Kind, protocol.Produce.Kind, protocol.Produce.Kind, protocol.Read.Kind, protocol.Commit.Kind}[m.rng.IntN(5)]
		faults.schedule(kind, m.rng.IntN(4), interruption(m.rng.IntN(int(interruptionKinds))), cancel)
		if err := attempt(ctx); err != nil {
			require.ErrorIs(t, err, context.Canceled)
		}
		cancel()
		switch {
		case m.rng.IntN(2) == 0:
		case !m.config.Compact:
			m.expireCopiedRecord(t, source, to)
		case m.virtualTime:
			faults.schedule(0, 0, 0, nil)
			faults.deliverLateRequests() // none is in flight for that long
			m.compact(t, source)
		}
	}
	faults.schedule(0, 0, 0, nil)
	require.NoError(t, attempt(ctx))
	faults.deliverLateRequests()
	require.NoError(t, attempt(ctx), "a complete copy has nothing to resume")

	// The target also has the records that the source has removed after they were copied.
	copied, remaining := formatTopic(t, to, name), formatTopic(t, source, name)
	require.Equal(t, slices.DeleteFunc(slices.Clone(original), func(rec string) bool { return !slices.Contains(copied, rec) }), copied)
	withoutRemoved := func(recs []string) []string {
		return append([]string(nil), slices.DeleteFunc(recs, func(text string) bool {
			rec, _, _ := strings.Cut(text, " attempt ")
			return slices.Contains(original, rec) && !slices.Contains(remaining, rec)
		})...)
	}
	require.Equal(t, remaining, withoutRemoved(copied))
	for _, group := range []string{m.named, m.forgotten} {
		require.Equal(t, unreadRecords(t, source, name, group), withoutRemoved(unreadRecords(t, to, name, group)), group)
	}
	for p := range samsa.PartitionID(m.config.Partitions) {
		unread := func(c *samsa.Client) []string {
			return formatPartitionFrom(t, c, name, p, m.store.get(storedKey(t, c, name, p)))
		}
		require.Equal(t, unread(source), withoutRemoved(unread(to)), "external offset of partition %d", p)
	}
	require.Equal(t, withoutRemoved(m.drainHandlers(t, source)), withoutRemoved(m.drainHandlers(t, to)))
	require.Equal(t, deadLettersOf(t, source, m.handler), deadLettersOf(t, to, m.handler))
}

// expireCopiedRecord imitates retention in the source between two attempts.
func (m *copyModel) expireCopiedRecord(t *testing.T, source, to *samsa.Client) {
	have, copied := formatPartitionFrom(t, source, m.config.Name, 0, 0), formatPartitionFrom(t, to, m.config.Name, 0, 0)
	if len(have) < 2 || !slices.Contains(copied, have[1]) {
		return
	}
	p := source.Topic(m.config.Name).Partition(0)
	info, err := p.Info(t.Context())
	require.NoError(t, err)
	_, err = p.DeleteBefore(t.Context(), info.Start+1)
	require.NoError(t, err)
}

// drainHandlers runs the handlers until they have finished all records, and returns the attempts
// that they made, sorted.
func (m *copyModel) drainHandlers(t *testing.T, client *samsa.Client) (attempts []string) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	done := make(chan error)
	go func() {
		done <- handle.Run(ctx, client, m.handlerConfig(), func(ctx context.Context, rec samsa.Record) error {
			mu.Lock()
			defer mu.Unlock()
			_, attempt := handle.Current(ctx)
			attempts = append(attempts, fmt.Sprint(formatRecord(rec), " attempt ", attempt))
			return nil
		})
	}()
	pollUntilTrue(t, func() bool {
		info, err := client.Group(m.handler).Info(ctx)
		require.NoError(t, err)
		return len(info.Partitions) == m.config.Partitions+1 && !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.Lag > 0 })
	})
	cancel()
	require.NoError(t, <-done)
	slices.Sort(attempts)
	return attempts
}

// An interruption is the fate of the request at which an attempt is interrupted.
type interruption int

const (
	requestLost      interruption = iota // the attempt is canceled, and the request never arrives
	responseLost                         // the attempt is canceled after the request has been handled
	requestLate                          // the attempt is canceled, and the request arrives just before the next attempt's first write
	connectionBroken                     // the response is lost, and the attempt continues
	interruptionKinds
)

// An interrupter decides which request to the target is interrupted.
type interrupter struct {
	mu        sync.Mutex
	kind      transport.Kind
	countdown int
	how       interruption
	cancel    context.CancelFunc
	late      []func() // requests of the current attempt
	due       []func() // requests of earlier attempts
	delivered chan struct{}
}

// schedule starts an attempt, and interrupts it after n requests of a kind. cancel ends it.
func (f *interrupter) schedule(kind transport.Kind, n int, how interruption, cancel context.CancelFunc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.kind, f.countdown, f.how, f.cancel = kind, n, how, cancel
	f.due, f.late, f.delivered = append(f.due, f.late...), nil, nil
}

// deliverLateRequests returns once the late requests of earlier attempts have been handled.
func (f *interrupter) deliverLateRequests() {
	f.mu.Lock()
	if f.delivered == nil {
		due, done := f.due, make(chan struct{})
		f.due, f.delivered = nil, done
		go func() {
			defer close(done)
			for _, deliver := range due {
				deliver()
			}
		}()
	}
	done := f.delivered
	f.mu.Unlock()
	<-done
}

type interruptedTransport struct {
	transport.Transport
	faults *interrupter
}

func (t interruptedTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := t.Transport.Join(addr, h)
	return interruptedNode{n, t.faults}, err
}

type interruptedNode struct {
	transport.Node
	faults *interrupter
}

func (n interruptedNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	f := n.faults
	if req.Kind == protocol.Produce.Kind {
		f.deliverLateRequests()
	}
	// A request that has been sent is handled even if its caller gives up.
	deliver := func() (transport.Frame, error) { return n.Node.Call(context.WithoutCancel(ctx), to, req) }
	f.mu.Lock()
	if req.Kind == f.kind {
		f.countdown--
	}
	hit, how, cancel := req.Kind == f.kind && f.countdown == -1, f.how, f.cancel
	if hit && how == requestLate {
		f.late = append(f.late, func() { _, _ = deliver() })
	}
	f.mu.Unlock()
	switch {
	case !hit && req.Kind == protocol.Metadata.Kind:
		return n.Node.Call(ctx, to, req)
	case !hit:
		return deliver()
	case how == responseLost || how == connectionBroken:
		_, _ = deliver()
	}
	if how != connectionBroken {
		cancel()
	}
	return transport.Frame{}, transport.ErrBroken
}
