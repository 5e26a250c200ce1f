package quorum

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// newGrownCluster returns three voters, the first of which has founded the cluster alone. None is ever fenced.
func newGrownCluster(t *testing.T, seed uint64) (*engineSim, *simBroker, partition.UUID) {
	r := newEngineSim(t, seed, 1)
	founder, others := r.brokers[0], []*simBroker{r.addObserver(1), r.addObserver(1)}
	founder.cfg.FoundingDelay = func() time.Duration { return time.Second }
	var registered []partition.Broker
	for i, h := range r.brokers {
		registered = append(registered, partition.Broker{ID: h.cfg.Self, Directory: h.cfg.Directory, Addr: testVoters(3)[i].Addr})
		h.cfg.Brokers = func() []partition.Broker { return registered }
	}
	r.startAll()
	cluster := r.awaitLeader(time.Minute).engine.Status().Cluster
	for _, h := range others {
		(&faultSim{engineSim: r}).changeVotersAndWait(Change{Add: h.member()})
	}
	return r, founder, cluster
}

func (h *simBroker) startWithNewDisk() {
	h.disk = logtest.NewDisk(log.NewMemFS())
	h.cfg.FS, h.cfg.Directory = h.disk, testDirectoryID(9)
	h.start()
}

// Whichever voter led, and whether or not a majority is left, one running voter is enough.
func TestFounderWithNewDiskIsInvitedWithinAnElectionTimeout(t *testing.T) {
	for seed := range uint64(sample.Of(200)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			r, founder, cluster := newGrownCluster(t, seed)
			if r.rng.IntN(2) == 0 {
				founder.feedInputAndDrainWork(func() { _ = founder.engine.Transfer(partition.NoBroker) })
			}
			r.advanceTime(time.Second)

			founder.crash(false)
			r.brokers[r.rng.IntN(3)].crash(false)
			r.advanceTime(time.Duration(r.rng.IntN(3)*r.rng.IntN(2000)) * time.Millisecond)
			founder.startWithNewDisk()
			r.advanceTime(2 * time.Second)
			require.Equal(t, cluster, founder.engine.Status().Cluster)
		})
	}
}

func TestFounderWithoutVoteIsInvitedBeforeItIsFenced(t *testing.T) {
	for seed := range uint64(sample.Of(100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, seed)
			r, founder, cluster := newGrownCluster(t, seed)
			founder.feedInputAndDrainWork(func() { _ = founder.engine.Transfer(partition.NoBroker) })
			r.advanceTime(5 * time.Second)
			(&faultSim{engineSim: r}).changeVotersAndWait(Change{Remove: founder.cfg.Self})
			r.advanceTime(10 * time.Second)

			founder.crash(false)
			r.advanceTime(time.Duration(r.rng.IntN(1000)) * time.Millisecond)
			founder.startWithNewDisk()
			r.advanceTime(2 * time.Second)
			require.Equal(t, cluster, founder.engine.Status().Cluster)
		})
	}
}
