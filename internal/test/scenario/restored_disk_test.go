package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// restorableCluster is a cluster whose disks a test can snapshot, and replace while their brokers
// are down.
type restorableCluster struct {
	t       *testing.T
	ctx     context.Context
	network *transport.Network
	voters  []samsa.Voter
	disks   map[samsa.BrokerID]*logtest.Disk
	brokers map[samsa.BrokerID]*samsa.Broker
	logs    lockedBuffer
}

func newRestorableCluster(t *testing.T, voters samsa.BrokerID) *restorableCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	r := &restorableCluster{t: t, ctx: ctx, network: transport.NewNetwork(), disks: map[samsa.BrokerID]*logtest.Disk{}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
	t.Cleanup(func() {
		cancel()
		for id := range r.brokers {
			r.crashBrokers(id)
		}
	})
	for id := samsa.BrokerID(1); id <= voters; id++ {
		r.voters = append(r.voters, samsa.Voter{ID: id, Addr: fmt.Sprint(id)})
		r.disks[id] = logtest.NewDisk(log.NewMemFS())
	}
	return r
}

func (r *restorableCluster) openBroker(id samsa.BrokerID) error {
	b, err := samsa.Open(r.ctx, samsa.Config{
		ID: id, Addr: fmt.Sprint(id), Voters: r.voters, Transport: r.network, FS: r.disks[id],
		Logger: slog.New(slog.NewTextHandler(&r.logs, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err == nil {
		r.brokers[id] = b
	}
	return err
}

// startBrokers opens brokers, waits until they are ready, and returns the client of the first.
func (r *restorableCluster) startBrokers(ids ...samsa.BrokerID) *samsa.Client {
	for _, id := range ids {
		require.NoError(r.t, r.openBroker(id))
	}
	for _, id := range ids {
		require.NoError(r.t, r.brokers[id].Ready(r.ctx))
	}
	return r.brokers[ids[0]].Client()
}

// crashBrokers simulates the simultaneous death of the given brokers' processes.
func (r *restorableCluster) crashBrokers(ids ...samsa.BrokerID) {
	for _, id := range ids {
		r.disks[id].Fail(logtest.ErrCrashed)
	}
	for _, id := range ids {
		if b := r.brokers[id]; b != nil {
			_ = b.Close() // fails because the disk does
		}
		delete(r.brokers, id)
		r.disks[id].Revive()
	}
}

func (r *restorableCluster) snapshotDisk(id samsa.BrokerID) *logtest.Disk {
	synctest.Wait()
	disk, err := r.disks[id].Clone("samsa", log.NewMemFS())
	require.NoError(r.t, err)
	return disk
}

// sendAndCheckpoint appends n records to topic "t", and waits until the high watermarks are
// checkpointed.
func (r *restorableCluster) sendAndCheckpoint(client *samsa.Client, n int) {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(r.t, err)
	for range n {
		_, err := producer.Send(r.ctx, samsa.Record{Topic: "t", Value: []byte("v")})
		require.NoError(r.t, err)
	}
	synctest.Sleep(7 * time.Second)
}

func (r *restorableCluster) countRecords(client *samsa.Client) (n int) {
	for _, err := range client.Topic("t").Partition(0).Range(r.ctx, 0, -1) {
		require.NoError(r.t, err)
		n++
	}
	return n
}

// offsetsInTruncatedFiles returns the offsets in the *.truncated files of a broker's replica of
// "t".
func (r *restorableCluster) offsetsInTruncatedFiles(id samsa.BrokerID) (offsets []samsa.Offset) {
	dir := filepath.Join("samsa", "t-0")
	names, err := r.disks[id].ReadDir(dir)
	require.NoError(r.t, err)
	for _, name := range names {
		if !strings.HasSuffix(name, ".truncated") {
			continue
		}
		f, err := r.disks[id].Open(filepath.Join(dir, name))
		require.NoError(r.t, err)
		data := make([]byte, 1<<16)
		n, _ := f.ReadAt(data, 0) // a short read is expected
		require.NoError(r.t, f.Close())
		for data = data[:n]; len(data) > 0; {
			var b log.Batch
			b, data, err = log.SplitBatch(data)
			require.NoError(r.t, err)
			require.NoError(r.t, b.Check())
			offsets = append(offsets, b.First())
		}
	}
	return offsets
}

// requireErrOldDirectory checks that a broker stops with ErrOldDirectory and then refuses to open.
// The errors must contain proof.
func (r *restorableCluster) requireErrOldDirectory(id samsa.BrokerID, proof string) {
	require.NoError(r.t, r.openBroker(id))
	time.Sleep(10 * time.Second)
	stopped := r.brokers[id].Err()
	r.crashBrokers(id)
	require.NoError(r.t, r.disks[id].PowerFail(nil))
	for _, err := range []error{stopped, r.openBroker(id), r.openBroker(id)} {
		require.ErrorIs(r.t, err, samsa.ErrOldDirectory)
		require.ErrorContains(r.t, err, proof)
		require.ErrorContains(r.t, err, "AddVoter")
	}
}

func TestRestoredBrokerDoesNotEraseCompleteReplicas(t *testing.T) {
	sample.SkipInPlainRun(t)
	for _, minISR := range []int{1, 2, 3} {
		for _, before := range []int{0, 3} { // 0 means that the snapshot predates the topic
			for old := samsa.BrokerID(1); old <= 3; old++ {
				t.Run(fmt.Sprintf("MinISR %d, broker %d with %d records", minISR, old, before), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						r := newRestorableCluster(t, 3)
						client := r.startBrokers(1, 2, 3)
						snapshot := r.snapshotDisk(old)
						require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", MinISR: minISR}))
						if r.sendAndCheckpoint(client, before); before > 0 {
							snapshot = r.snapshotDisk(old)
						}
						r.sendAndCheckpoint(client, 6-before)
						r.crashBrokers(1, 2, 3)
						r.disks[old] = snapshot
						order := []samsa.BrokerID{old%3 + 1, old, (old+1)%3 + 1}
						if minISR == 1 { // only the last to leave the ISR enters the ELR
							order[1], order[2] = order[2], order[1]
						}
						addr := transport.Addr(fmt.Sprint(order[2]))
						r.network.Pause(addr) // a refused probe would fence it at once
						client = r.startBrokers(order[:2]...)
						r.network.Resume(addr)
						r.startBrokers(order[2])
						r.sendAndCheckpoint(client, 1)
						require.Equal(t, 7, r.countRecords(client))
						require.Empty(t, r.offsetsInTruncatedFiles(old%3+1))
					})
				})
			}
		}
	}
}

// The restored replica becomes leader, because the complete one stays down for longer than a
// session timeout.
func TestFollowerBacksUpCommittedRecordsBeforeTruncating(t *testing.T) {
	for name, tt := range map[string]struct {
		deleteBefore samsa.Offset
		saved        []samsa.Offset
	}{
		"truncation": {0, []samsa.Offset{3, 4, 5}},
		"reset":      {4, []samsa.Offset{4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRestorableCluster(t, 3)
				client := r.startBrokers(1, 2, 3)
				require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: 2, MinISR: 2}))
				p := client.Topic("t").Partition(0)
				info, err := p.Info(r.ctx)
				require.NoError(t, err)
				old, complete := info.Replicas[0], info.Replicas[1]
				r.sendAndCheckpoint(client, 3)
				snapshot := r.snapshotDisk(old)
				r.sendAndCheckpoint(client, 3)
				_, err = p.DeleteBefore(r.ctx, tt.deleteBefore)
				require.NoError(t, err)
				r.crashBrokers(1, 2, 3)
				require.NoError(t, r.disks[complete].PowerFail(nil))
				r.disks[old] = snapshot
				client = r.startBrokers(old, 6-old-complete)
				time.Sleep(10 * time.Second)
				r.startBrokers(complete)
				r.sendAndCheckpoint(client, 1)
				require.Equal(t, 4, r.countRecords(client))

				r.crashBrokers(complete)
				require.NoError(t, r.disks[complete].PowerFail(nil))
				r.startBrokers(complete)
				r.sendAndCheckpoint(client, 1)
				require.Equal(t, tt.saved, r.offsetsInTruncatedFiles(complete))
				require.Equal(t, 1, strings.Count(r.logs.String(), `level=ERROR msg="leader lacks committed records`))
				require.NotContains(t, r.logs.String(), "partition offline", "waiting for unclean recovery needs no operator")
			})
		})
	}
}

func TestVoterThatLostEntriesStopsWithErrOldDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 3)
		r.startBrokers(1, 2, 3)
		r.crashBrokers(3) // so that another broker is the controller
		time.Sleep(5 * time.Second)
		r.startBrokers(3)
		client, snapshot := r.brokers[1].Client(), r.snapshotDisk(3)
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t"}))
		r.sendAndCheckpoint(client, 3)
		r.crashBrokers(3)
		r.disks[3] = snapshot
		r.requireErrOldDirectory(3, "had acknowledged entry")

		r.disks[3] = logtest.NewDisk(log.NewMemFS())
		r.startBrokers(3)
		require.NoError(t, client.AddVoter(r.ctx, 3))
		r.sendAndCheckpoint(client, 1)
		r.crashBrokers(2)
		r.sendAndCheckpoint(client, 1)
		require.Equal(t, 5, r.countRecords(client))
	})
}

func TestBrokerRestoredFromOldBackupStopsWithErrOldDirectory(t *testing.T) {
	for _, starts := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			r := newRestorableCluster(t, 3)
			r.startBrokers(1, 2, 3)
			snapshot := r.snapshotDisk(3)
			for range starts {
				r.crashBrokers(3)
				r.startBrokers(3)
			}
			synctest.Wait()
			r.crashBrokers(1, 2, 3)
			r.disks[3] = snapshot
			r.startBrokers(1, 2)
			r.requireErrOldDirectory(3, fmt.Sprintf("1 earlier starts, and the cluster of %d", 1+starts))

			require.NoError(t, r.disks[3].Remove(filepath.Join("samsa", "old-copy")))
			r.startBrokers(3) // removing the marker file overrides the check
		})
	}
}

func TestBrokerRestartsAfterLosingItsRestartCounterFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 3)
		r.startBrokers(1, 2, 3)
		r.crashBrokers(3)
		r.startBrokers(3)
		r.crashBrokers(3)
		require.NoError(t, r.disks[3].Remove(filepath.Join("samsa", "lives")))
		r.startBrokers(3)
		r.crashBrokers(3)
		r.startBrokers(3)
	})
}

func TestWatermarkCheckpointSkipsIdleAndUnreplicatedPartitions(t *testing.T) {
	for replicas, writes := range map[int]int{1: 0, 3: 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRestorableCluster(t, 3)
			var created lockedBuffer
			for _, disk := range r.disks {
				disk.Before(func(op logtest.Op, name string) {
					if op == logtest.Create {
						fmt.Fprintln(&created, name)
					}
				})
			}
			client := r.startBrokers(1, 2, 3)
			require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: replicas}))
			r.sendAndCheckpoint(client, 1)
			time.Sleep(30 * time.Second)
			require.Equal(t, 3*writes, strings.Count(created.String(), "watermarks"))
		})
	}
}

const orphanReplicaLogMessage = `level=ERROR msg="replica has records of a partition that the metadata has lost`

// storedRecords counts the records in the replica of "t" on the disk of a stopped broker.
func (r *restorableCluster) storedRecords(id samsa.BrokerID) int {
	l, _, err := log.Open(r.snapshotDisk(id), filepath.Join("samsa", "t-0"), log.Config{})
	require.NoError(r.t, err)
	defer func() { require.NoError(r.t, l.Close()) }()
	return int(l.End() - l.Start())
}

// divergeMetadataLog makes the metadata log diverge. Brokers 1 and 2 acknowledge 3 records after
// the first 3. Then broker 3 starts together with an earlier snapshot of broker 1. The lost history
// contains the given number of elections. If clean is set, broker 2 is closed rather than crashed.
func (r *restorableCluster) divergeMetadataLog(elections int, clean bool) *samsa.Client {
	client := r.startBrokers(1, 2, 3)
	require.NoError(r.t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t"}))
	r.sendAndCheckpoint(client, 3)
	snapshot := r.snapshotDisk(1)
	r.crashBrokers(3)
	for range elections {
		r.crashBrokers(1, 2)
		client = r.startBrokers(1, 2)
	}
	time.Sleep(5 * time.Second)
	r.sendAndCheckpoint(client, 3)
	if clean {
		require.NoError(r.t, r.brokers[2].Close())
	}
	r.crashBrokers(1, 2)
	require.NoError(r.t, r.disks[2].PowerFail(nil))
	r.disks[1] = snapshot
	client = r.startBrokers(1, 3)
	time.Sleep(10 * time.Second)
	return client
}

func TestVoterWithDivergedMetadataStopsAndKeepsRecords(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, elections := range map[string]int{"lower term": 0, "same term": 1, "higher term": 4} {
		for stop, clean := range map[string]bool{"power cut": false, "clean stop": true} {
			t.Run(name+", "+stop, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRestorableCluster(t, 3)
					client := r.divergeMetadataLog(elections, clean)
					r.sendAndCheckpoint(client, 1)
					for range 2 { // the divergence is detected again after a restart
						require.NoError(t, r.openBroker(2))
						time.Sleep(10 * time.Second)
						require.ErrorContains(t, r.brokers[2].Err(), "metadata log has diverged")
						require.NotErrorIs(t, r.brokers[2].Err(), samsa.ErrOldDirectory)
						r.crashBrokers(2)
						require.Equal(t, 6, r.storedRecords(2))
					}
					require.Contains(t, r.logs.String(), `level=ERROR msg="broker stopped" broker=2 error="the metadata log has diverged`)
					require.NoError(t, r.brokers[1].Err())
					require.NoError(t, r.brokers[3].Err())

					r.disks[2] = logtest.NewDisk(log.NewMemFS()) // the remedy is an empty directory
					r.startBrokers(2)
					require.NoError(t, client.AddVoter(r.ctx, 2))
					r.sendAndCheckpoint(client, 1)
					r.crashBrokers(3)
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
		r.sendAndCheckpoint(r.divergeMetadataLog(4, false), 1)
		r.crashBrokers(1, 3)
		require.NoError(t, r.openBroker(2))
		require.NoError(t, r.openBroker(3))
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, r.brokers[3].Err(), "otherwise do that with broker 2")

		r.crashBrokers(2, 3)
		require.Equal(t, 6, r.storedRecords(2))
		r.disks[2] = logtest.NewDisk(log.NewMemFS())
		client := r.startBrokers(1, 3, 2)
		require.NoError(t, client.AddVoter(r.ctx, 2))
		r.sendAndCheckpoint(client, 1)
		require.Equal(t, 5, r.countRecords(client))
	})
}

func TestBrokerLogsReplicaOfTopicMissingFromMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRestorableCluster(t, 1)
		r.disks[2] = logtest.NewDisk(log.NewMemFS())
		client := r.startBrokers(1, 2)
		snapshot := r.snapshotDisk(1)
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: 2}))
		require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "empty", Replicas: 2}))
		r.sendAndCheckpoint(client, 3)
		r.crashBrokers(1, 2)
		r.disks[1] = snapshot
		r.startBrokers(1)
		for starts := 1; starts <= 2; starts++ {
			r.startBrokers(2)
			time.Sleep(10 * time.Second)
			r.crashBrokers(2)
			require.Equal(t, starts, strings.Count(r.logs.String(), orphanReplicaLogMessage))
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
			client := r.startBrokers(1, 2, 3)
			require.NoError(t, client.CreateTopic(r.ctx, samsa.TopicConfig{Name: "t", Replicas: 3}))
			r.sendAndCheckpoint(client, 3)
			r.crashBrokers(3)
			time.Sleep(5 * time.Second)
			require.NoError(t, client.DeleteTopic(r.ctx, "t"))
			r.startBrokers(3)
			time.Sleep(10 * time.Second)
			require.NotContains(t, r.logs.String(), orphanReplicaLogMessage)
			_, err := r.disks[3].ReadDir(filepath.Join("samsa", "t-0"))
			require.Error(t, err)
		})
	}
}
