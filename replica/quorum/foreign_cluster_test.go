package quorum

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// wipeDisk gives a stopped host an empty disk and a new directory ID.
func (h *simBroker) wipeDisk() {
	h.disk = logtest.NewDisk(log.NewMemFS())
	h.cfg.FS, h.cfg.Directory = h.disk, testDirectoryID(byte(h.cfg.Self)+100)
}

// captureLog returns a buffer that receives the host's log output from its next start onwards.
func (h *simBroker) captureLog() *strings.Builder {
	text := new(strings.Builder)
	h.cfg.Logger = slog.New(slog.NewTextHandler(text, nil))
	return text
}

// newClusterWithReplacedVoters returns a cluster that brokers 1 to 3 founded, and whose voters were
// then all replaced by other brokers. Every broker's configuration still lists the founders.
func newClusterWithReplacedVoters(t *testing.T, seed uint64, others int) (r *engineSim, founders, successors []*simBroker, cluster partition.UUID) {
	cryptotest.SetGlobalRandom(t, seed)
	r = newEngineSim(t, seed, 3)
	for range others {
		r.addObserver(3)
	}
	r.startAll()
	r.proposeUntilCommitted("a")
	founders, successors = r.brokers[:3], r.brokers[3:]
	for _, h := range successors {
		r.awaitLeader(time.Minute).changeVoters(Change{Add: h.member()})
		r.runUntil(time.Minute, func() bool { return h.engine.Status().Role == Follower })
	}
	for _, h := range founders {
		r.runUntil(time.Minute, func() bool { return r.leader() != nil && !r.leader().engine.confChangePending })
		if r.leader() == h {
			h.feedInputAndDrainWork(func() { require.NoError(t, h.engine.Transfer(successors[0].cfg.Self)) })
			r.runUntil(time.Minute, func() bool { return r.leader() == successors[0] })
		}
		r.leader().changeVoters(Change{Remove: h.cfg.Self})
	}
	r.proposeUntilCommitted("b")
	return r, founders, successors, successors[0].engine.Status().Cluster
}

// awaitBrokersInCluster waits until all hosts belong to cluster, and fails if one joins another
// cluster.
func (r *engineSim) awaitBrokersInCluster(cluster partition.UUID, hosts ...*simBroker) {
	r.t.Helper()
	r.runUntil(time.Minute, func() bool {
		all := true
		for _, h := range hosts {
			s := h.engine.Status()
			all = all && s.Cluster == cluster
			require.True(r.t, s.Cluster == cluster || s.Cluster == partition.UUID{}, "broker %d is of cluster %s", s.Self, s.Cluster)
		}
		return all
	})
}

// The founders lose their disks one after another, and learn of the cluster as unadmitted voters.
// They must remember it when they all restart while no member is running.
func TestVotersWithWipedDisksRememberClusterIDAcrossRestart(t *testing.T) {
	r, founders, successors, cluster := newClusterWithReplacedVoters(t, 21, 3)
	for _, h := range founders {
		h.crash(true)
		h.wipeDisk()
		h.start()
		r.awaitBrokersInCluster(cluster, h)
		r.runUntil(time.Minute, func() bool { return len(h.appliedEntries) > 0 })
	}
	for _, h := range r.brokers {
		h.crash(true)
	}
	for _, h := range founders {
		h.start()
		require.Equal(t, cluster, h.engine.Status().Cluster)
		require.Equal(t, Stranger, h.engine.Status().Role)
	}
	r.advanceTime(20 * time.Second)
	r.awaitBrokersInCluster(cluster, founders...)
	for _, h := range successors {
		h.start()
	}
	r.proposeUntilCommitted("c")
	r.awaitConvergence(time.Minute)
	r.awaitBrokersInCluster(cluster, r.brokers...)
}

// All founders lose their disks at once. As they restart one by one, the running cluster contacts
// each of them before they can found a second one.
func TestInitialVotersWithWipedDisksDiscoverRunningCluster(t *testing.T) {
	for _, tt := range []struct {
		name   string
		others int
		remove bool
	}{{"the leader pushes an update", 3, true}, {"leaderless voters request votes", 2, false}} {
		t.Run(tt.name, func(t *testing.T) {
			var r *engineSim
			var founders []*simBroker
			var cluster partition.UUID
			if tt.remove {
				r, founders, _, cluster = newClusterWithReplacedVoters(t, 22, tt.others)
			} else {
				cryptotest.SetGlobalRandom(t, 22)
				r = newEngineSim(t, 22, 3)
				successors := []*simBroker{r.addObserver(3), r.addObserver(3)}
				founders = r.brokers[:3]
				r.startAll()
				r.proposeUntilCommitted("a")
				for _, h := range successors {
					r.leader().changeVoters(Change{Add: h.member()})
					r.runUntil(time.Minute, func() bool { return h.engine.Status().Role == Follower })
				}
				cluster = successors[0].engine.Status().Cluster
			}
			for _, h := range founders {
				h.crash(true)
				h.wipeDisk()
			}
			for _, h := range founders {
				h.start()
				require.Zero(t, h.engine.Status().Cluster)
				begin := r.now
				r.awaitBrokersInCluster(cluster, h)
				if !tt.remove {
					require.Less(t, r.now-begin, 2500*time.Millisecond, "vote requests must reveal the cluster before the voters start fetching")
				}
			}
			r.advanceTime(10 * time.Second)
			r.awaitBrokersInCluster(cluster, r.brokers...)
			if tt.remove {
				r.proposeUntilCommitted("c")
				r.awaitConvergence(time.Minute)
				require.Len(t, r.leader().engine.Status().Strangers, 3)
			}
		})
	}
}

// A second cluster is founded while all brokers of the first are down. When the two meet, both
// sides log the mismatch, and no voter or observer switches clusters.
func TestBrokersOfDifferentClustersRejectEachOther(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 23)
	r := newEngineSim(t, 23, 3)
	fourth, fifth, observer := r.addObserver(3), r.addObserver(3), r.addObserver(3)
	founders := r.brokers[:3]
	r.startAll()
	r.proposeUntilCommitted("a")
	for _, h := range []*simBroker{fourth, fifth} {
		r.leader().changeVoters(Change{Add: h.member()})
		r.runUntil(time.Minute, func() bool { return h.engine.Status().Role == Follower })
	}
	r.awaitConvergence(time.Minute)
	first := r.leader().engine.Status().Cluster
	for _, h := range r.brokers {
		h.crash(true)
	}
	r.advanceTime(time.Second) // let the messages in flight drain, as they would reveal the first cluster
	var logs []*strings.Builder
	for _, h := range founders {
		h.wipeDisk()
		logs = append(logs, h.captureLog())
		h.start()
	}
	r.proposeUntilCommitted("another a")
	second := founders[0].engine.Status().Cluster
	require.NotEqual(t, first, second)

	firstClusterLogs := []*strings.Builder{fourth.captureLog(), observer.captureLog()}
	fourth.start()
	fifth.start()
	observer.start()
	r.advanceTime(20 * time.Second)
	r.awaitBrokersInCluster(first, fourth, fifth, observer)
	r.awaitBrokersInCluster(second, founders...)
	require.Equal(t, Observer, observer.engine.Status().Role)
	require.Empty(t, observer.appliedEntries)
	require.Regexp(t, fmt.Sprintf(`^broker \d is of cluster %s, and this one of cluster %s$`, second, first), observer.engine.Status().Problem)
	for _, text := range firstClusterLogs {
		require.Equal(t, 3, strings.Count(text.String(), fmt.Sprintf("cluster=%s own_cluster=%s", second, first)), "want one log line per foreign broker: %s", text)
	}
	for i, text := range logs {
		require.Equal(t, 1, strings.Count(text.String(), fmt.Sprintf("broker=4 cluster=%s own_cluster=%s", first, second)), "broker %d: %s", i+1, text)
		require.Equal(t, 1, strings.Count(text.String(), fmt.Sprintf("broker=6 cluster=%s own_cluster=%s", first, second)), "broker %d: %s", i+1, text)
	}
}

// An observer has no hard state, so it may lose its quorum directory and still remember its
// cluster. Once it has become a voter, a copy of the directory from its time as an observer is
// rejected.
func TestObserverRemembersClusterAfterDirectoryLoss(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 24)
	r := newEngineSim(t, 24, 3)
	o := r.addObserver(3)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	cluster := o.engine.Status().Cluster
	o.crash(true)
	require.NoError(t, logtest.RemoveTree(o.disk, "quorum"))
	for _, h := range r.brokers[:3] {
		h.crash(true)
	}
	o.start()
	require.Equal(t, cluster, o.engine.Status().Cluster)
	require.Equal(t, Observer, o.engine.Status().Role)
	before, err := o.disk.Clone(".", log.NewMemFS())
	require.NoError(t, err)
	for _, h := range r.brokers[:3] {
		h.start()
	}
	r.awaitLeader(time.Minute).changeVoters(Change{Add: o.member()})
	r.runUntil(time.Minute, func() bool { return o.engine.Status().Role == Follower })
	o.crash(true)
	require.NoError(t, logtest.RemoveTree(o.disk, "quorum"))
	copyTree(t, o.disk, before, "quorum")
	_, err = OpenEngine(o.cfg, o)
	require.ErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "before it was let in")
}
