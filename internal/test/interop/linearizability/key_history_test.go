package linearizability

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/indexfault"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

const brokerDir = "data"

var allBrokers = []samsa.BrokerID{1, 2, 3}

// A keySite is a site whose brokers have disks, and run clients of a topic with KeyHistory.
type keySite struct {
	*site
	rng         *rand.Rand // only for the goroutine that injects faults
	recorder    *keyRecorder
	disks       [voters]*logtest.Disk
	indexFaults indexfault.Injector

	killEmbedded [voters]context.CancelFunc
	stopping     atomic.Bool
	running      sync.WaitGroup

	mu         sync.Mutex // guards networkRNG
	networkRNG *rand.Rand
}

func upTo(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(1 + rng.Int64N(int64(limit)))
}

func (s *keySite) roll(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.networkRNG.IntN(n)
}

func newKeySite(t *testing.T, seed uint64, recorder *keyRecorder) *keySite {
	s := &keySite{recorder: recorder, rng: rand.New(rand.NewPCG(seed, 1)), networkRNG: rand.New(rand.NewPCG(seed, 2))}
	s.site = newStoppedSite(t, voters, s.rng.IntN(4) > 0)
	s.config.Dir = brokerDir
	s.config.Logger = s.indexFaults.Logger(slog.DiscardHandler)
	for _, id := range allBrokers {
		s.disks[id-1] = logtest.NewDisk(log.NewMemFS())
		s.openOnDisk(id)
	}
	s.awaitReady()
	events := samsa.TopicConfig{Name: eventTopic, Partitions: partitions, KeyHistory: true, SegmentBytes: 128 << 10}
	require.NoError(t, s.client(1).CreateTopic(t.Context(), events))
	s.intercept(protocol.MarkTransaction.Kind, func(ctx context.Context, _ transport.Addr, _ transport.Frame) error {
		if s.roll(4) == 0 {
			sleep.For(ctx, 2*txn.MaxWait) // the commit is reported after half of that
		}
		return ctx.Err()
	})
	return s
}

func (s *keySite) openOnDisk(id samsa.BrokerID) {
	s.disks[id-1].Delay(200 * time.Microsecond)
	cfg := s.config
	cfg.FS = s.disks[id-1]
	s.open(id, cfg)
}

// startProcess starts two writers of the given keys and a reader, and also pads if that is set.
func (s *keySite) startProcess(client *samsa.Client, keys []string, pads bool) (kill context.CancelFunc) {
	ctx, kill := context.WithCancel(s.t.Context())
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(s.t, err)
	steps := []func(*keyClient, context.Context, string){(*keyClient).read, (*keyClient).write, (*keyClient).write}
	if pads {
		steps = append(steps, (*keyClient).pad)
	}
	var process sync.WaitGroup
	for slot, step := range steps {
		c := &keyClient{keySite: s, ctx: ctx, client: client, producer: producer, slot: slot, keys: keys}
		if slot == 0 {
			c.keys = accountKeys
		}
		c.rng = rand.New(rand.NewPCG(s.rng.Uint64(), 0))
		c.unresolved = make(map[string]keyOperation)
		process.Go(func() {
			c.run(func(ctx context.Context, key string) { step(c, ctx, key) })
		})
	}
	s.running.Go(func() {
		process.Wait()
		_ = producer.Close() // the failures of its records are recorded
	})
	return kill
}

func (s *keySite) startEmbedded(brokers []samsa.BrokerID) {
	for _, id := range brokers {
		s.killEmbedded[id-1] = s.startProcess(s.client(id), contendedKeys, false)
	}
}

// dialLossy returns a client that reaches all brokers, but whose writes are sometimes disturbed.
func (s *keySite) dialLossy() *samsa.Client {
	cfg := samsa.DialConfig{Addrs: []string{string(addrOf(1))}, Transport: lossyTransport{s}, Logger: quiet}
	client, err := samsa.Dial(s.t.Context(), cfg)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

type lossyTransport struct{ site *keySite }

func (l lossyTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	inner, err := zoneTransport{site: l.site.site}.Join(addr, handler)
	return lossyNode{inner, l.site}, err
}

type lossyNode struct {
	transport.Node
	site *keySite
}

var lossyKinds = []transport.Kind{protocol.ProduceIf.Kind, protocol.Produce.Kind, protocol.EndTransaction.Kind}

func (n lossyNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	s := n.site
	if !slices.Contains(lossyKinds, req.Kind) || s.stopping.Load() || s.roll(5) > 0 {
		return n.Node.Call(ctx, to, req)
	}
	delay := time.Duration(1<<s.roll(11)) * time.Millisecond
	if s.roll(2) == 0 { // the response is lost
		_, _ = n.Node.Call(ctx, to, req)
		sleep.For(ctx, delay)
		return transport.Frame{}, transport.ErrBroken
	}
	late := transport.Frame{Kind: req.Kind, Head: bytes.Clone(req.Head), Data: [][]byte{slices.Concat(req.Data...)}}
	s.running.Go(func() { // the request races with its retry, or follows it
		time.Sleep(delay)
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		_, _ = n.Node.Call(ctx, to, late)
	})
	return transport.Frame{}, transport.ErrBroken
}

// shuffleLatencies makes replicas differ in their records and in their high watermarks.
func (s *keySite) shuffleLatencies() {
	for _, from := range allBrokers {
		for _, to := range allBrokers {
			s.network.Delay(addrOf(from), addrOf(to), time.Millisecond<<s.rng.IntN(6))
		}
	}
}

func (s *keySite) randomBroker() samsa.BrokerID { return allBrokers[s.rng.IntN(voters)] }

// crash kills brokers with their embedded clients, and restarts them with damaged or lost indexes.
func (s *keySite) crash(victims ...samsa.BrokerID) {
	for _, id := range victims {
		s.killEmbedded[id-1]()
		s.network.Detach(addrOf(id))
		s.disks[id-1].Fail(errKilled)
	}
	for _, id := range victims {
		_ = s.brokers[id-1].Close() // it fails with the disk
	}
	time.Sleep(upTo(s.rng, 2*time.Second))
	for _, id := range victims {
		disk := s.disks[id-1]
		if s.rng.IntN(2) == 0 {
			require.NoError(s.t, disk.PowerFail(nil))
		}
		disk.Revive()
		if s.rng.IntN(3) == 0 {
			s.removeIndexes(disk)
		}
		s.damageIndex(id)
		s.openOnDisk(id)
	}
	s.awaitReady()
	s.startEmbedded(victims)
}

func (s *keySite) removeIndexes(disk *logtest.Disk) {
	replicas, err := disk.ReadDir(brokerDir)
	require.NoError(s.t, err)
	for _, replica := range replicas {
		dir := filepath.Join(brokerDir, replica, "keys")
		names, _ := disk.ReadDir(dir) // most replicas have no index
		for _, name := range names {
			require.NoError(s.t, disk.Remove(filepath.Join(dir, name)))
			s.recorder.count("removed runs")
		}
	}
}

func (s *keySite) damageIndex(id samsa.BrokerID) {
	rng := rand.New(rand.NewPCG(s.rng.Uint64(), 0)) // so that later faults do not depend on the files
	if s.indexFaults.Damage(s.disks[id-1], brokerDir, rng) != "" {
		s.recorder.count("damaged runs")
	}
}

func isEventTopic(topic string) bool { return topic == eventTopic }

// transferRepeatedly replaces leaders while they have calls in flight.
func (s *keySite) transferRepeatedly() {
	for range 10 {
		s.shuffleLatencies()
		time.Sleep(upTo(s.rng, 2*keyRound))
		s.transfer(s.randomBroker(), s.randomBroker(), isEventTopic)
	}
}

// injectFaults applies each kind of fault, in a random order.
func (s *keySite) injectFaults() {
	faults := []func(){
		func() { s.injectFault(s.rng, new(registerHistory)) },
		func() { s.crash(s.randomBroker()) },
		func() { s.crash(s.randomBroker()) },
		func() { s.crash(allBrokers...) },
		s.transferRepeatedly,
	}
	for _, i := range s.rng.Perm(len(faults)) {
		s.shuffleLatencies()
		time.Sleep(time.Second + upTo(s.rng, time.Second))
		faults[i]()
		for _, id := range allBrokers {
			s.damageIndex(id)
		}
	}
}

// scan returns the committed records of each key, as a consumer reads them.
func (s *keySite) scan(client *samsa.Client) map[string][]event {
	scanned := make(map[string][]event)
	for _, p := range unexported.KnownPartitions(client, eventTopic) {
		require.Eventually(s.t, func() bool {
			info, err := p.Info(s.t.Context())
			return err == nil && len(info.ISR) == voters && info.End > 0 && info.Stable == info.End
		}, 2*time.Minute, keyRound, "a partition has not recovered, or a transaction stays open")
		ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
		for rec, err := range p.Records(ctx, 0) {
			require.NoError(s.t, err)
			scanned[string(rec.Key)] = append(scanned[string(rec.Key)], event{rec.Offset, string(rec.Value)})
		}
		cancel()
	}
	return scanned
}

// recordKeyHistories runs the load under faults, and returns the final scan. The last operations
// read each key from the index of each broker.
func recordKeyHistories(t *testing.T, seed uint64, recorder *keyRecorder) map[string][]event {
	s := newKeySite(t, seed, recorder)
	defer s.running.Wait()
	defer s.stopping.Store(true)
	s.startProcess(s.dialLossy(), accountKeys, true)
	s.startProcess(s.dialLossy(), accountKeys, false)
	s.startEmbedded(allBrokers)
	s.injectFaults()
	time.Sleep(2 * time.Second)
	s.stopping.Store(true)
	s.running.Wait()

	client := s.dial(0)
	scanned := s.scan(client)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, id := range allBrokers {
		s.transfer(id, id, isEventTopic)
		for _, key := range slices.Sorted(maps.Keys(scanned)) {
			require.NoError(t, recorder.readHistory(ctx, client, key, -1))
		}
	}
	return scanned
}

// TestKeyHistoriesAreLinearizable checks History and SendIfUnchanged beside plain sends and
// transactions (rules E2 to E6 of package keyhistory). A seed fixes the faults and each client's
// choices, but not the order of goroutines.
func TestKeyHistoriesAreLinearizable(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(100), func(t *testing.T, seed uint64) {
		recorder := newKeyRecorder()
		var scanned map[string][]event
		synctest.Test(t, func(t *testing.T) { scanned = recordKeyHistories(t, seed, recorder) })
		t.Log(recorder.counts)
		for key, ops := range recorder.operations {
			if err := checkKey(ops, scanned[key]); err != nil {
				t.Errorf("the history of %s violates linearizability: %v", key, err)
			}
		}
		for _, name := range []string{"read", "stored", "conflict", "unknown, to be repeated", "transactions", "damaged runs"} {
			require.Positive(t, recorder.counts[name], name)
		}
	})
}
