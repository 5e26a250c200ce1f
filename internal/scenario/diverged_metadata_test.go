package scenario

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

const orphanMessage = `level=ERROR msg="replica has records of a partition that the metadata has lost`

// storedRecords counts the records in the replica of "t" on the disk of a stopped broker.
func (r *restorableCluster) storedRecords(id samsa.BrokerID) int {
	l, _, err := log.Open(r.snapshot(id), filepath.Join("samsa", "t-0"), log.Config{})
	require.NoError(r.t, err)
	defer func() { require.NoError(r.t, l.Close()) }()
	return int(l.End() - l.Start())
}

// forkMetadata makes the metadata log diverge. Brokers 1 and 2 acknowledge 3 records after the
// first 3. Then broker 3 starts together with an earlier snapshot of broker 1. The lost history
// contains the given number of elections. If clean is set, broker 2 is closed rather than crashed.
func (r *restorableCluster) forkMetadata(elections int, clean bool) *samsa.Client {
	client := r.start(1, 2, 3)
	require.NoError(r.t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t"}))
	r.sendAndCheckpoint(client, 3)
	snapshot := r.snapshot(1)
	r.crash(3)
	for range elections {
		r.crash(1, 2)
		client = r.start(1, 2)
	}
	time.Sleep(5 * time.Second)
	r.sendAndCheckpoint(client, 3)
	if clean {
		require.NoError(r.t, r.brokers[2].Close())
	}
	r.crash(1, 2)
	require.NoError(r.t, r.disks[2].PowerFail(nil))
	r.disks[1] = snapshot
	client = r.start(1, 3)
	time.Sleep(10 * time.Second)
	return client
}

func TestVoterWithDivergedMetadataStopsAndKeepsRecords(t *testing.T) {
	for name, elections := range map[string]int{"lower term": 0, "same term": 1, "higher term": 4} {
		for stop, clean := range map[string]bool{"power cut": false, "clean stop": true} {
			t.Run(name+", "+stop, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRestorableCluster(t, 3)
					client := r.forkMetadata(elections, clean)
					r.sendAndCheckpoint(client, 1)
					for range 2 { // the divergence is detected again after a restart
						require.NoError(t, r.open(2))
						time.Sleep(10 * time.Second)
						require.ErrorContains(t, r.brokers[2].Err(), "metadata log has diverged")
						require.NotErrorIs(t, r.brokers[2].Err(), samsa.ErrOldDirectory)
						r.crash(2)
						require.Equal(t, 6, r.storedRecords(2))
					}
					require.Contains(t, r.logs.String(), `level=ERROR msg="broker stopped" broker=2 error="the metadata log has diverged`)
					require.NoError(t, r.brokers[1].Err())
					require.NoError(t, r.brokers[3].Err())

					r.disks[2] = logtest.NewDisk(log.NewMemFS()) // the remedy is an empty directory
					r.start(2)
					require.NoError(t, client.AddVoter(r.ctx, 2))
					r.sendAndCheckpoint(client, 1)
					r.crash(3)
					r.sendAndCheckpoint(client, 1)
					require.Equal(t, 6, r.countRecords(client))
				})
			})
		}
	}
}

// Broker 2 has the higher term and wins the election, so the voter with the other history stops.
func TestVoterStoppedByDivergedLeaderCanRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 3)
		r.sendAndCheckpoint(r.forkMetadata(4, false), 1)
		r.crash(1, 3)
		require.NoError(t, r.open(2))
		require.NoError(t, r.open(3))
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, r.brokers[3].Err(), "otherwise do that with broker 2")

		r.crash(2, 3)
		require.Equal(t, 6, r.storedRecords(2))
		r.disks[2] = logtest.NewDisk(log.NewMemFS())
		client := r.start(1, 3, 2)
		require.NoError(t, client.AddVoter(r.ctx, 2))
		r.sendAndCheckpoint(client, 1)
		require.Equal(t, 5, r.countRecords(client))
	})
}

func TestBrokerLogsReplicaOfTopicMissingFromMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 1)
		r.disks[2] = logtest.NewDisk(log.NewMemFS())
		client := r.start(1, 2)
		snapshot := r.snapshot(1)
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: 2}))
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "empty", Replicas: 2}))
		r.sendAndCheckpoint(client, 3)
		r.crash(1, 2)
		r.disks[1] = snapshot
		r.start(1)
		for starts := 1; starts <= 2; starts++ {
			r.start(2)
			time.Sleep(10 * time.Second)
			r.crash(2)
			require.Equal(t, starts, strings.Count(r.logs.String(), orphanMessage))
			require.Contains(t, r.logs.String(), "broker=2 partition=t-0 dir=")
			require.Equal(t, 3, r.storedRecords(2))
		}
	})
}

func TestTopicDeletedWhileBrokerWasDownIsNotLoggedAsOrphan(t *testing.T) {
	for _, voters := range []samsa.BrokerID{1, 3} { // broker 3 as a non-voter, then as a voter
		synctest.Test(t, func(t *testing.T) {
			r := newRestorableCluster(t, voters)
			r.disks[2], r.disks[3] = logtest.NewDisk(log.NewMemFS()), logtest.NewDisk(log.NewMemFS())
			client := r.start(1, 2, 3)
			require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: 3}))
			r.sendAndCheckpoint(client, 3)
			r.crash(3)
			time.Sleep(5 * time.Second)
			require.NoError(t, client.DeleteTopic(r.ctx, "t"))
			r.start(3)
			time.Sleep(10 * time.Second)
			require.NotContains(t, r.logs.String(), orphanMessage)
			_, err := r.disks[3].ReadDir(filepath.Join("samsa", "t-0"))
			require.Error(t, err)
		})
	}
}
