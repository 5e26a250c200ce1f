package samsatest_test

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/samsatest/internal/history"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// TestChaosKeepsClustersApart runs two clusters on one network, each with the workload, the faults
// and the checks of TestChaosPreservesDeliveryGuarantees. The second one is unrelated to the first,
// or a copy of it, and calls reach the wrong process. The rules are those of package identity.
//
// A record that lands in the wrong cluster fails that cluster's history, in which nobody has sent it.
func TestChaosKeepsClustersApart(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	sample.Seeds(t, 1, sample.Of(20), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) { newClusterPair(t, seed).run() })
	})
}

// A clusterPair holds the state of one run of TestChaosKeepsClustersApart.
type clusterPair struct {
	t             *testing.T
	rng           *rand.Rand
	network       *transport.Network
	voters        int  // in each cluster; brokers with higher IDs have no vote
	isCopy        bool // second is a copy of first
	first, second *site
	misroutes
}

// A site is one cluster of a pair, and its transport.
type site struct {
	*chaosRun
	pair           *clusterPair
	earlierRelease bool // sends no stamps, and checks none
	loaded         bool // the workload has started

	createdTopics []string // guarded by chaosRun.mu; see createTopic
}

func newClusterPair(t *testing.T, seed uint64) *clusterPair {
	rng := rand.New(rand.NewPCG(seed, 1))
	p := &clusterPair{t: t, rng: rng, network: transport.NewNetwork(), isCopy: rng.IntN(4) != 0}
	brokers := 3 + rng.IntN(3)
	p.voters = 3
	if brokers == 5 && rng.IntN(2) == 0 {
		p.voters = 5
	}
	secondName := "unrelated"
	if p.isCopy {
		secondName = "copy"
	}
	// A snapshot has the unsynced data of all brokers at once, so the topic must sync its records.
	topicConfig := randomTopicConfig(rng, faultPowerFailAll)
	p.first = p.newSite("original", seed, brokers, topicConfig)
	p.second = p.newSite(secondName, seed+1<<32, brokers, topicConfig)
	p.second.firstSender = 1 << 20
	if p.isCopy && rng.IntN(3) == 0 {
		p.randomSite().earlierRelease = true
	}
	for _, s := range p.sites() {
		s.logEvent("%d brokers, %d voters, earlier release %v", brokers, p.voters, s.earlierRelease)
	}
	return p
}

func (p *clusterPair) newSite(name string, seed uint64, brokers int, topicConfig samsa.TopicConfig) *site {
	s := &site{chaosRun: newChaosRun(p.t, name, seed, p.rng), pair: p}
	s.loadDivisor = 4
	s.logFileSuffix = "." + name
	s.faultPlan = newFaultPlan(p.rng, brokers, 2)
	s.topicConfig = topicConfig
	cfg := samsatest.Config{Brokers: brokers, Logger: s.logger()}
	s.setCluster(samsatest.NewStopped(cfg, name, p.voters, p.network, s))
	return s
}

func (p *clusterPair) sites() []*site { return []*site{p.first, p.second} }

func (p *clusterPair) randomSite() *site { return p.sites()[p.rng.IntN(2)] }

func (s *site) isCopy() bool { return s.pair.isCopy && s == s.pair.second }

func (s *site) other() *site {
	if s == s.pair.first {
		return s.pair.second
	}
	return s.pair.first
}

func (p *clusterPair) run() {
	founded := p.sites()
	if p.isCopy {
		founded = founded[:1]
	}
	for _, s := range founded {
		s.startBrokers()
	}
	for _, s := range founded { // before any client, which would follow a cluster that is founded later
		for _, id := range s.cluster.Brokers() {
			require.NoError(p.t, s.cluster.Broker(id).Ready(s.ctx))
		}
	}
	for _, s := range founded {
		require.NoError(p.t, s.cluster.Connect(s.ctx))
		require.NoError(p.t, s.cluster.Client().CreateTopic(s.ctx, s.topicConfig))
		s.tryStartWorkload()
	}
	p.injectFaults()
	p.endMisroutes()

	// The original must recover while its copy is still incomplete.
	p.first.healFaults()
	p.first.waitForClusterRecovery()
	if p.isCopy {
		time.Sleep(5 * time.Second) // for the last election and the last change of the metadata
		p.originalStable.Store(true)
		time.Sleep(15 * time.Second)
	}
	p.second.healFaults()
	for begin := time.Now(); !p.second.loaded; time.Sleep(time.Second) {
		require.Less(p.t, time.Since(begin), recoveryTimeout, "no client finds the topic in the copy")
		p.second.tryStartWorkload()
	}
	p.second.waitForClusterRecovery()
	p.originalStable.Store(false)

	for _, s := range p.sites() {
		s.checkTopics()
	}
	for _, checkClosed := range []func(){p.first.finish(), p.second.finish()} {
		checkClosed()
	}
}

func (s *site) startBrokers() {
	s.delayDisks()
	for _, id := range s.cluster.Brokers() {
		s.restartBroker(id)
	}
}

// tryStartWorkload starts the workload once a dialled client knows the topic. In a copy, that takes
// a running voter that has applied enough of its metadata.
func (s *site) tryStartWorkload() {
	ctx, cancel := context.WithTimeout(s.ctx, 20*time.Millisecond)
	defer cancel()
	if s.loaded || s.cluster.Connect(ctx) != nil || !slices.Contains(unexported.KnownTopics(s.cluster.Client()), topic) {
		return
	}
	s.loaded = true
	s.logEvent("the workload starts")
	s.startWorkload()
	s.readers.Go(s.watchBrokerAddrs)
}

// injectFaults executes the plans of both clusters, together with the faults that involve both.
func (p *clusterPair) injectFaults() {
	type step struct {
		at time.Duration
		do func()
	}
	var steps []step
	add := func(at time.Duration, do func()) { steps = append(steps, step{at, do}) }

	var secondStart time.Duration
	if p.isCopy {
		secondStart = time.Second + randomDuration(p.rng)
		add(secondStart, p.startCopy)
	}
	for _, s := range p.sites() {
		for _, f := range s.faultPlan.faults {
			add(f.injectAt, func() {
				if s.loaded { // admin calls need the client
					s.injectFault(f)
				}
			})
		}
	}
	end := slices.MaxFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) }).at
	for at := max(secondStart, time.Second); at < end; at += time.Second {
		add(at, p.second.tryStartWorkload)
		switch p.rng.IntN(12) {
		case 0, 1, 2:
			add(at, p.addStaleNames)
			add(at+randomDuration(p.rng), p.endMisroutes)
		case 3, 4:
			add(at, p.startMirroring)
			add(at+randomDuration(p.rng), p.endMisroutes)
		case 5, 6, 7:
			add(at, p.randomSite().createTopic)
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	for _, s := range steps {
		time.Sleep(s.at - p.first.elapsed())
		s.do()
		if p.t.Failed() {
			p.t.FailNow()
		}
	}
}

// startCopy takes snapshots of the original's disks, and starts one broker, a majority of the voters
// or all of them from those. Each broker without a vote joins the voters by chance.
func (p *clusterPair) startCopy() {
	s := p.second
	synctest.Wait() // all snapshots are of one instant
	require.NoError(p.t, s.cluster.CopyDisks(p.first.cluster))
	s.inheritRecords(p.first.recorder)

	running := []int{1, p.voters/2 + 1, p.voters/2 + 1, p.voters}[p.rng.IntN(4)]
	s.absent = make(map[samsa.BrokerID]bool)
	for _, i := range p.rng.Perm(p.voters)[running:] {
		s.absent[samsa.BrokerID(1+i)] = true
	}
	for _, id := range s.cluster.Brokers()[p.voters:] {
		s.absent[id] = p.rng.IntN(3) != 0
	}
	s.logEvent("the copy starts; absent brokers: %v", s.absent)
	s.startBrokers()
	s.tryStartWorkload()
}

// inheritRecords allows the records that the original's senders have sent so far to be in the copy.
func (s *site) inheritRecords(original *historyRecorder) {
	original.mu.Lock()
	defer original.mu.Unlock()
	for _, id := range original.sent {
		s.recorder.addEvent(func(h *history.History) error {
			h.RecordSend(id, false)
			return h.RecordUnknownOutcome(id, math.MaxInt)
		})
	}
}

// randomClient returns the dialled client, or the embedded client of a running broker.
func (s *site) randomClient(rng *rand.Rand) *samsa.Client {
	if b := s.cluster.Broker(samsa.BrokerID(rng.IntN(s.faultPlan.brokerCount + 1))); b != nil {
		return b.Client()
	}
	return s.cluster.Client()
}

// createTopic makes an admin change whose name shows the cluster for which it is meant.
func (s *site) createTopic() {
	if !s.loaded {
		return
	}
	client := s.randomClient(s.rng)
	name := fmt.Sprintf("%s-created-%d", s.name, s.elapsed().Microseconds())
	s.adminCalls.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
		defer cancel()
		if client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 1}) == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.createdTopics = append(s.createdTopics, name)
		}
	})
}

// checkTopics checks that the cluster has all topics that createTopic has created in it, and none
// that were meant for the other. createTopic does not run before the copy is taken.
func (s *site) checkTopics() {
	ctx, cancel := context.WithTimeout(s.ctx, recoveryTimeout)
	defer cancel()
	require.NoError(s.t, unexported.Router(s.cluster.Client()).Sync(ctx))
	topics := unexported.KnownTopics(s.cluster.Client())
	for _, name := range s.createdTopics {
		if !slices.Contains(topics, name) {
			s.errorf("topic %s was created, and does not exist", name)
		}
	}
	for _, name := range topics {
		if strings.HasPrefix(name, s.other().name+"-created-") {
			s.errorf("topic %s was meant for the other cluster", name)
		}
	}
}

// watchBrokerAddrs checks that no client sees an address of the other cluster.
func (s *site) watchBrokerAddrs() {
	rng := rand.New(rand.NewPCG(s.seed, 400))
	for !isDone(s.readersStopped) {
		for _, b := range s.randomClient(rng).Cluster().Brokers {
			if owner, _ := s.pair.resolve(transport.Addr(b.Addr)); owner == s.other() {
				s.violatef(s.addressRule(), "a client sees broker %d at %s", b.ID, b.Addr)
			}
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func (s *site) violatef(rule, format string, args ...any) {
	s.errorf("violates %s: %s", rule, fmt.Sprintf(format, args...))
}
