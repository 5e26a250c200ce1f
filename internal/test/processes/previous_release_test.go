package processes

import (
	"context"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

func TestPreviousReleaseInteroperatesWithThisOne(t *testing.T) {
	p := buildReleaseBinaries(t, "probe")
	t.Run("SharesClusterAndDirectories", p.testSharedCluster)
	t.Run("RecoversUnwrittenSegments", p.testRecoversUnwrittenSegments)
	t.Run("ServesConcurrentSenders", p.testConcurrentSenders)
	t.Run("JoinsNewClusterOnlyAtItsLevel", p.testJoinsNewClusterOnlyAtItsLevel)
	t.Run("ReplicatesInMixedCluster", p.testMixedClusterReplication)
	t.Run("SharesWaitingRecords", p.testMixedHandlers)
	t.Run("RunsJobsWithoutRecords", p.testJobsWithoutRecords)
	t.Run("SharesJobControl", p.testJobControl)
	t.Run("CannotBeSkipped", p.testCannotBeSkipped)
	t.Run("HoldsMinLevelBackForADeadBroker", p.testWaitForDeadBroker)
}

// Broker 1 is the only voter, so the controller runs the previous release.
func (p releaseBinaries) testWaitForDeadBroker(t *testing.T) {
	c := startClusterBelowMinLevel(t, 1, p.old)
	c.kill(3)
	c.restart(1, p.old, c.shutDownBroker) // the controller forgets what broker 3 has reported
	c.shutDownBroker(2)
	c.startBroker(2, p.new)
	c.await("the remedy", func() bool {
		return len(c.logsContaining(`fenced=[3] remedy="start those brokers`)) > 0
	})
	require.Zero(t, c.brokerEpoch(2))
	c.startBroker(3, p.old)
	c.awaitRejoin(2, 0)
	require.EqualValues(t, partition.MinLevel, unexported.Router(c.client).MetadataLevel())
}

// A broker that skips the previous release exits, and can return to its former one.
func (p releaseBinaries) testCannotBeSkipped(t *testing.T) {
	c, older := startOlderCluster(t, 3)
	c.runApplication(older)
	c.shutDownBroker(3)
	c.requireStartFailsUnmodified(3, p.new, "upgrade the cluster to 0.10.0 first")
	c.startBroker(3, older)
	c.await("broker 3 to return", func() bool { return len(c.logsContaining("unfenced broker=3")) > 1 })
	c.shutDownBroker(1) // so that the cluster needs broker 3
	c.runApplication(older)
	require.Empty(t, c.logsContaining(fmt.Sprint("level=", partition.MinLevel)))
}

// No send notices an upgrade or a rollback.
func (p releaseBinaries) testConcurrentSenders(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.old})
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "t", Partitions: 16}))
	ctx, cancel := context.WithCancel(c.ctx)
	w := &workload{cluster: c.cluster, stop: make(chan struct{}), senderCount: maxSenders}
	defer func() { cancel(); w.senders.Wait(); w.consumer.Wait() }()
	w.startClients(ctx)
	w.awaitProgress()
	for _, program := range []string{p.new, p.old} {
		c.restart(1, program, c.shutDownBroker)
		w.awaitProgress()
	}
	w.stopAndVerify(cancel)
	require.Empty(t, c.logsContaining(" ERROR "))
}

// The previous release starts after a kill that has left acknowledged records only in the journal.
func (p releaseBinaries) testRecoversUnwrittenSegments(t *testing.T) {
	c := startMixedReleaseCluster(t, 1, []string{p.old})
	c.restart(1, p.new, c.shutDownBroker)
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "busy", Partitions: 2}))
	producer, err := c.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	var sent [2][]string
	c.restart(1, p.old, func(id int) {
		for unwritten := false; !unwritten; {
			value := fmt.Sprintf("record %d.", len(sent[0]))
			for part := range sent {
				_, err := producer.Send(c.ctx, samsa.Record{Topic: "busy", Partition: samsa.PartitionID(part), Value: []byte(value)})
				require.NoError(t, err)
				sent[part] = append(sent[part], value)
			}
			segment, err := os.ReadFile(filepath.Join(c.dir, "data1", "busy-1", "00000000000000000000.log"))
			require.NoError(t, err)
			unwritten = !strings.Contains(string(segment), value)
		}
		c.kill(id)
	})
	for part, want := range sent {
		var got []string
		for rec, err := range c.client.Topic("busy").Partition(samsa.PartitionID(part)).Range(c.ctx, 0, -1) {
			require.NoError(t, err)
			got = append(got, string(rec.Value))
		}
		require.Equal(t, want, got)
	}
}

// Each release coordinates the groups that the other has stored, and serves its clients.
func (p releaseBinaries) testSharedCluster(t *testing.T) {
	c := startMixedReleaseCluster(t, 3, []string{p.old, p.old, p.old})
	c.runApplication(p.old, p.new)
	for _, program := range []string{p.new, p.old} {
		c.restart(1, program, c.shutDownBroker)
		c.transferAllLeaders(1)
		c.runApplication(p.old, p.new)
	}
}

// A cluster that starts on the current release has the newest metadata level, so a broker of the
// previous release can join it only if this one adds no level.
func (p releaseBinaries) testJoinsNewClusterOnlyAtItsLevel(t *testing.T) {
	c := startMixedReleaseCluster(t, 3, []string{p.new, p.new, p.new})
	c.runApplication(p.old, p.new)
	if partition.NewestLevel == partition.MinLevel {
		c.restart(3, p.old, c.shutDownBroker)
		c.transferAllLeaders(3)
		c.runApplication(p.old, p.new)
		return
	}
	c.restart(3, p.new, func(id int) { c.shutDownBroker(id); c.requireStartFailsUnmodified(id, p.old, "newer release") })
	c.requireStartFails(4, p.old, "newer release") // broker 4 has an empty data directory
	c.runApplication(p.old)
}

// Each release must be able to lead and to follow the other, without losing acknowledged records.
func (p releaseBinaries) testMixedClusterReplication(t *testing.T) {
	programs := []string{p.new, p.old, p.new}
	c := startMixedReleaseCluster(t, 3, []string{p.old, p.old, p.old})
	c.restart(1, p.new, c.shutDownBroker)
	c.restart(3, p.new, c.shutDownBroker)
	require.NoError(t, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "t", Partitions: 6, Replicas: 3}))
	ctx, cancel := context.WithCancel(c.ctx)
	w := &workload{cluster: c.cluster, stop: make(chan struct{})}
	defer func() { cancel(); w.senders.Wait(); w.consumer.Wait() }()
	w.startClients(ctx)
	trimmed := c.newTrimmedTopic(3)
	for leader := 1; leader <= 2; leader++ {
		other := 3 - leader // the broker that runs the other release
		c.transferAllLeaders(leader)
		w.awaitProgress()
		c.runApplication(p.old, p.new)

		// The other broker replicates a deletion as a follower, and then becomes the leader.
		trimmed.appendAndDelete()
		c.transferAllLeaders(other)
		trimmed.checkLogStart()

		// The other broker is killed while it is the leader. It restarts with a log that ends
		// before the new log start offset.
		c.restart(other, programs[other-1], func(id int) {
			c.kill(id)
			w.awaitProgress()
			c.transferAllLeaders(leader)
			trimmed.appendAndDelete()
			trimmed.appendAndDelete()
		})
		c.transferAllLeaders(other)
		trimmed.checkLogStart()
		w.awaitProgress()
	}
	c.runApplication(p.old, p.new)
	w.stopAndVerify(cancel)
	for id := 1; id <= 2; id++ { // Brokers of both releases must have every acknowledged record.
		c.transferAllLeaders(id)
		var stored int64
		for _, part := range unexported.KnownPartitions(c.client, "t") {
			for _, err := range part.Range(c.ctx, 0, -1) {
				require.NoError(t, err)
				stored++
			}
		}
		require.Equal(t, w.acked.Load(), stored, "broker %d", id)
	}
	require.EqualValues(t, partition.MinLevel, unexported.Router(c.client).MetadataLevel())
	require.Empty(t, c.logsContaining("damage"))
	t.Logf("%d records acknowledged, 0 lost", w.acked.Load())
}

// transferAllLeaders makes a broker the leader of every partition, and therefore the coordinator of
// every group.
func (c *mixedReleaseCluster) transferAllLeaders(id int) {
	for _, topic := range append(unexported.KnownTopics(c.client), "__consumer_offsets") {
		for _, p := range unexported.KnownPartitions(c.client, topic) {
			c.await(fmt.Sprintf("broker %d to lead %s/%d", id, topic, p.ID()), func() bool {
				return c.client.TransferLeader(c.ctx, topic, p.ID(), samsa.BrokerID(id)) == nil // fails until the broker has caught up
			})
		}
	}
}

// requireStartFails checks that program exits on its own when started as the given broker, with an
// error that has the remedy.
func (c *mixedReleaseCluster) requireStartFails(id int, program, remedy string) {
	ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, c.brokerArgs(id)...)
	c.beforeStart(id, cmd)
	began := time.Now()
	out, _ := cmd.CombinedOutput()
	require.Equal(c, 1, cmd.ProcessState.ExitCode(), "%s", out)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	require.Contains(c, lines[len(lines)-1], remedy, "%s", out)
	c.Logf("broker %d refused after %v: %s", id, time.Since(began).Round(time.Millisecond), lines[len(lines)-1])
}

// requireStartFailsUnmodified is like requireStartFails, and also checks that the attempt does not
// modify any partition's files.
func (c *mixedReleaseCluster) requireStartFailsUnmodified(id int, program, remedy string) {
	checksums := func() map[string]uint32 {
		dir := os.DirFS(filepath.Join(c.dir, fmt.Sprint("data", id)))
		names, err := fs.Glob(dir, "*-[0-9]*/*")
		require.NoError(c, err)
		require.NotEmpty(c, names)
		sums := make(map[string]uint32)
		for _, name := range names {
			data, err := fs.ReadFile(dir, name)
			require.NoError(c, err)
			sums[name] = crc32.ChecksumIEEE(data)
		}
		return sums
	}
	before := checksums()
	c.requireStartFails(id, program, remedy)
	require.Equal(c, before, checksums())
}

// A trimmedTopic is a single-partition topic whose log start offset the test moves into the middle
// of a batch.
type trimmedTopic struct {
	*mixedReleaseCluster
	producer *samsa.Producer
	end      samsa.Offset
}

func (c *mixedReleaseCluster) newTrimmedTopic(replicas int) *trimmedTopic {
	require.NoError(c, c.client.CreateTopic(c.ctx, samsa.TopicConfig{Name: "trimmed", Replicas: replicas}))
	producer, err := c.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(c, err)
	return &trimmedTopic{mixedReleaseCluster: c, producer: producer}
}

// appendAndDelete appends a batch of 10 records, and then deletes all records except the last 5.
func (t *trimmedTopic) appendAndDelete() {
	batch := make([]samsa.Record, 10)
	for i := range batch {
		batch[i] = samsa.Record{Topic: "trimmed", Key: []byte("k"), Value: fmt.Append(nil, t.end)}
		t.end++
	}
	_, err := t.producer.SendTogether(t.ctx, batch)
	require.NoError(t, err)
	_, err = t.client.Topic("trimmed").Partition(0).DeleteBefore(t.ctx, t.end-5)
	require.NoError(t, err)
	t.checkLogStart()
}

// checkLogStart verifies the partition's start offset and contents.
func (t *trimmedTopic) checkLogStart() {
	p := t.client.Topic("trimmed").Partition(0)
	info, err := p.Info(t.ctx)
	require.NoError(t, err)
	require.Equal(t, t.end-5, info.Start)
	require.Empty(t, info.Damage)
	next := info.Start
	for rec, err := range p.Range(t.ctx, next, -1) {
		require.NoError(t, err)
		require.Equal(t, fmt.Sprint(next, next), fmt.Sprintf("%d %s", rec.Offset, rec.Value))
		next++
	}
	require.Equal(t, t.end, next)
}
