package requests

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
)

const (
	fsync = 500 * time.Microsecond

	// Broker 2 leads all partitions. Broker 1 follows those of fast, and broker 3 those of slow.
	fast, slow = "fast", "slow"
	blocked    = "blocked" // see blockEightSends
)

type target struct {
	topic     string
	partition samsa.PartitionID
}

// targets has every partition of fast and slow. They alternate, so that most requests have both topics.
var targets = func() (all []target) {
	for p := range samsa.PartitionID(8) {
		all = append(all, target{fast, p}, target{slow, p})
	}
	return all
}()

type setup struct {
	embedded  bool // the producer is on broker 1, instead of a dialled client
	onDisk    bool
	producer  samsa.ProducerConfig
	authorize func(samsa.Request) error
}

// A senderSite has three brokers and one producer, and remembers the outcome of each send.
type senderSite struct {
	setup
	*spy
	t        *testing.T
	network  *transport.Network
	brokers  [4]*samsa.Broker // by ID, like disks
	disks    [4]*logtest.Disk
	admin    *samsa.Client
	client   *samsa.Client
	producer *samsa.Producer

	mu       sync.Mutex
	outcomes []*outcome
}

type outcome struct {
	target
	sender int
	value  string
	offset samsa.Offset
	took   time.Duration
	err    error
}

// forEachSetup runs test with each kind of client and storage.
func forEachSetup(t *testing.T, base setup, test func(*testing.T, *senderSite)) {
	for _, base.embedded = range []bool{false, true} {
		forEachStorage(t, base, test)
	}
}

func forEachStorage(t *testing.T, base setup, test func(*testing.T, *senderSite)) {
	for _, base.onDisk = range []bool{false, true} {
		base.run(t, test)
	}
}

// run calls test with a new site, and then checks the stored records and the frames.
func (cfg setup) run(t *testing.T, test func(*testing.T, *senderSite)) {
	t.Run(fmt.Sprintf("embedded=%t,disk=%t", cfg.embedded, cfg.onDisk), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := cfg.start(t)
			test(t, s)
			s.network.Heal()
			s.requireStoredAsReported()
			s.requireFramesUnchanged(t)
		})
	})
}

func (cfg setup) start(t *testing.T) *senderSite {
	s := &senderSite{setup: cfg, t: t, network: transport.NewNetwork()}
	s.spy = &spy{network: s.network}
	for id := 1; id <= 3; id++ {
		s.disks[id] = logtest.NewDisk(log.NewMemFS())
		s.disks[id].Limit(1 << 30)
		testhook.KeepBuffering(s.disks[id])
		s.open(id)
	}
	s.admin = s.brokers[1].Client()
	for _, name := range []string{fast, slow, blocked} {
		require.NoError(t, s.admin.CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: 8}))
	}
	for _, to := range targets {
		replicas := map[string][]samsa.BrokerID{fast: {2, 1}, slow: {2, 3}}[to.topic]
		require.NoError(t, s.admin.Reassign(t.Context(), to.topic, to.partition, replicas))
	}
	s.leadAllFromBroker2()

	var err error
	s.client = s.admin
	if !cfg.embedded {
		s.client, err = samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"1"}, Transport: s.spy})
		require.NoError(t, err)
		t.Cleanup(func() { _ = s.client.Close() })
	}
	cfg.producer.Partitioner = samsa.Manual
	s.producer, err = s.client.NewProducer(cfg.producer)
	require.NoError(t, err)
	s.requireWaves(1, 0)
	if cfg.onDisk { // only busy partitions buffer
		for range 2 {
			s.requireWaves(8, 0)
			time.Sleep(1200 * time.Millisecond)
		}
	}
	s.forgetCalls()
	return s
}

func (s *senderSite) open(id int) {
	cfg := samsa.Config{
		ID: samsa.BrokerID(id), Addr: fmt.Sprint(id), Transport: s.network, Voters: []samsa.Voter{{ID: 1, Addr: "1"}},
		DisableSelfHealing: true, Authorize: s.authorize,
	}
	if s.onDisk {
		s.disks[id].Delay(fsync)
		cfg.FS = s.disks[id]
		cfg.Dir = "data"
	}
	if s.embedded && id == 1 {
		cfg.Transport = s.spy
	}
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(s.t.Context(), cfg)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = broker.Close() })
	require.NoError(s.t, broker.Ready(s.within(time.Minute)))
	s.brokers[id] = broker
}

// restart kills a broker on a disk, and opens it after the given time.
func (s *senderSite) restart(id int, downtime time.Duration) {
	s.network.Detach(transport.Addr(fmt.Sprint(id)))
	s.disks[id].Fail(errors.New("killed"))
	_ = s.brokers[id].Close()
	time.Sleep(downtime)
	s.disks[id].Revive()
	s.open(id)
}

func (s *senderSite) leadAllFromBroker2() {
	time.Sleep(2 * time.Second) // for replicas to join the ISR
	for _, to := range append(targets, target{blocked, 0}) {
		require.NoError(s.t, s.admin.TransferLeader(s.t.Context(), to.topic, to.partition, 2))
	}
}

func (s *senderSite) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	s.t.Cleanup(cancel)
	return ctx
}

// blockEightSends starts sends that the spy drops, so that all later ones qualify for shared requests.
func (s *senderSite) blockEightSends() {
	for range 8 {
		go func() { _, _ = s.producer.Send(s.t.Context(), samsa.Record{Topic: blocked, Value: []byte(dropMarker)}) }()
	}
	synctest.Wait()
}

func (s *senderSite) send(ctx context.Context, sender int, to target, padding int) *outcome {
	o := &outcome{target: to, sender: sender}
	s.mu.Lock()
	o.value = fmt.Sprintf("<record %d>%s", len(s.outcomes), strings.Repeat(".", padding))
	s.outcomes = append(s.outcomes, o)
	s.mu.Unlock()
	began := time.Now()
	sent, err := s.producer.Send(ctx, samsa.Record{Topic: to.topic, Partition: to.partition, Value: []byte(o.value)})
	o.offset = sent.Offset
	o.took = time.Since(began)
	o.err = err
	return o
}

// startWave sends one record to each target at the same time. wait returns the outcomes by topic.
func (s *senderSite) startWave(ctx context.Context, padding int) (wait func() map[string][]*outcome) {
	outcomes := map[string][]*outcome{fast: make([]*outcome, 8), slow: make([]*outcome, 8)}
	var senders sync.WaitGroup
	for sender, to := range targets {
		senders.Go(func() { outcomes[to.topic][to.partition] = s.send(ctx, sender, to, padding) })
	}
	return func() map[string][]*outcome {
		senders.Wait()
		return outcomes
	}
}

func (s *senderSite) wave(ctx context.Context) map[string][]*outcome { return s.startWave(ctx, 0)() }

func (s *senderSite) requireWaves(n, padding int) {
	s.t.Helper()
	for range n {
		for _, outcomes := range s.startWave(s.t.Context(), padding)() {
			s.requireAcked(outcomes, time.Minute)
		}
	}
}

func (s *senderSite) requireAcked(outcomes []*outcome, within time.Duration) {
	s.t.Helper()
	for _, o := range outcomes {
		require.NoError(s.t, o.err, "%v", o.target)
		require.LessOrEqual(s.t, o.took, within, "%v", o.target)
	}
}

// requireFailed requires errors that do or do not say that the record may have been written.
func (s *senderSite) requireFailed(outcomes []*outcome, possiblyWritten bool) {
	s.t.Helper()
	for _, o := range outcomes {
		require.Error(s.t, o.err, "%v", o.target)
		require.Equal(s.t, possiblyWritten, errors.Is(o.err, samsa.ErrOutcomeUnknown), "%v: %v", o.target, o.err)
	}
}

// requireStoredAsReported checks that each acknowledged record is at its offset, that no record is
// stored twice or after a definite failure, and that a partition has each sender's records in order.
func (s *senderSite) requireStoredAsReported() {
	ctx := s.within(time.Minute)
	stored := make(map[*outcome]bool)
	for _, to := range targets {
		latest := make(map[int]int) // by sender
		for rec, err := range s.admin.Topic(to.topic).Partition(to.partition).Range(ctx, 0, -1) {
			require.NoError(s.t, err)
			var n int
			_, err = fmt.Sscanf(string(rec.Value), "<record %d>", &n)
			require.NoError(s.t, err)
			o := s.outcomes[n]
			asReported := (o.err == nil && o.offset == rec.Offset) || errors.Is(o.err, samsa.ErrOutcomeUnknown)
			if !asReported || stored[o] || n < latest[o.sender] || o.target != to || o.value != string(rec.Value) {
				s.t.Fatalf("%v has record %d at offset %d, after record %d of its sender; duplicate: %t; reported: %v, offset %d, %v",
					to, n, rec.Offset, latest[o.sender], stored[o], o.target, o.offset, o.err)
			}
			stored[o] = true
			latest[o.sender] = n
		}
	}
	for n, o := range s.outcomes {
		require.True(s.t, stored[o] || o.err != nil, "acknowledged record %d is lost", n)
	}
}
