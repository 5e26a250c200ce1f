package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

func TestWorkerGroupWaitsForWorkersStartedByWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var workers workerGroup
		workers.wait()
		for range 2 { // the group stays usable after a wait
			began := time.Now()
			workers.Go(func() {
				time.Sleep(time.Second)
				workers.Go(func() { time.Sleep(time.Second) })
			})
			workers.wait()
			require.Equal(t, 2*time.Second, time.Since(began))
		}
	})
}

// stoppedNode returns a node whose Run has returned, but which is not closed yet.
func stoppedNode(t *testing.T) (*Node, partition.ID) {
	c := newCluster(t, 1)
	id := c.createTopic(partition.TopicConfig{Name: "rides"})
	b := c.brokers[1]
	b.cancel()
	b.runErr <- <-b.runErr // the cluster's cleanup reads it again
	return b.node, id
}

// Building a request can start another fetch loop, which needs the lock that the builder holds.
func TestStoppedNodeStartsFetchLoopWhileRequestIsBuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := stoppedNode(t)
		f := newFetcher(n.sharedNodeState, 2)
		var actions replica.FetchActions
		actions.Start[replica.Ack] = true

		f.requestBuildLock <- struct{}{}
		f.mu.Lock()
		f.unlockAndExecute(actions)
		<-f.requestBuildLock

		require.NoError(t, n.Close())
		require.Empty(t, f.requestBuildLock)
	})
}

// The request is started under a lock that its worker needs to record the result.
func TestStoppedNodeRecordsFailedRebuildRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, id := stoppedNode(t)
		n.requestRebuild(id, 0)
		require.NoError(t, n.Close())
		require.Equal(t, []partition.ID{id}, n.takeRebuildRetries())
	})
}

// A request that arrives after Run has returned may still start work on a log.
func TestCloseWaitsForWorkersStartedAfterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := stoppedNode(t)
		began := time.Now()
		n.workers.Go(func() { time.Sleep(time.Second) })
		require.Zero(t, time.Since(began))
		require.NoError(t, n.Close())
		require.Equal(t, time.Second, time.Since(began))
	})
}
