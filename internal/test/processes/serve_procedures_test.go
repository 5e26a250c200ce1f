package processes

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

// Under load, one broker grows to three, each disk is replaced in turn, the cluster grows to five,
// one broker is drained, and the cluster shrinks to one. All commands come from the documentation.
func TestDocumentedResizesAndDiskReplacementsLoseNoRecords(t *testing.T) {
	o := newOperator(t)
	grow := o.documentedCommands("run/cluster.md", "Grow", 3)
	startAlone, growToThree, growToFive := grow[0], grow[1], grow[2]
	replace := o.documentedCommands("run/recovery.md", "Replace a directory", 1)[0]
	drain := o.documentedCommands("run/cluster.md", "Drain a broker", 1)[0]
	shrink := o.documentedCommands("run/cluster.md", "Shrink", 1)[0]

	o.run(startAlone...)
	w, finish := o.startWorkload(samsa.TopicConfig{Partitions: 6})
	idleOffsets := o.commitIdleGroup("idle")

	o.run(growToThree...)
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)

	// Only the documented check separates one replacement from the next. If it passed before the
	// broker had its vote and its replicas, the cluster would not recover.
	for i, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGTERM} {
		o.signal(sig, i+1)
		o.env = append(o.env, fmt.Sprint("ID=", i+1))
		o.run(replace...)
	}
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
	w.awaitProgress()

	o.run(growToFive...)
	o.awaitCluster([]samsa.BrokerID{1, 2, 3, 4, 5}, 5, 3)
	w.awaitProgress()

	o.run(drain...)
	o.signal(syscall.SIGTERM, 4)
	o.awaitCluster([]samsa.BrokerID{1, 2, 3, 5}, 3, 3)
	w.awaitProgress()

	o.run(shrink...)
	o.signal(syscall.SIGTERM, 2, 3, 5)
	o.awaitCluster([]samsa.BrokerID{1}, 1, 1)
	w.awaitProgress()
	finish()

	o.signal(syscall.SIGTERM, 1)
	o.run(startAlone...)
	client := o.dial(1)
	require.Equal(t, w.ackedCounts(), o.storedCounts(client))
	require.Equal(t, idleOffsets, o.committedOffsets(client, "idle"))
	t.Logf("%d records acknowledged, %d delivered again; longest time without an acknowledgement: %v", w.acked.Load(), w.redelivered, time.Duration(w.maxAckGap.Load()))
}

// Under load, two of three brokers lose their directories at once. The documented recovery must keep
// every acknowledged record and the groups' offsets, and end with three healthy brokers.
func TestDocumentedRecoveryKeepsRecordsAndOffsets(t *testing.T) {
	o := newOperator(t)
	grow := o.documentedCommands("run/cluster.md", "Grow", 3)
	recovery := o.documentedCommands("run/recovery.md", "Recover from a lost quorum", 2)
	found, restore := recovery[0], recovery[1]

	o.run(grow[0]...)
	o.run(grow[1]...)
	// With a MinISR of 3, the survivor is in sync even if the machine stalls it just before the crash.
	w, finish := o.startWorkload(samsa.TopicConfig{Partitions: 6, Replicas: 3, MinISR: 3})
	idleOffsets := o.commitIdleGroup("idle")
	var activeOffsets map[samsa.PartitionID]samsa.Offset
	o.await("a commit of the active group", func() bool {
		activeOffsets = o.committedOffsets(o.client, "g")
		return slices.ContainsFunc(slices.Collect(maps.Values(activeOffsets)), func(off samsa.Offset) bool { return off > 0 })
	})
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)

	o.signal(syscall.SIGKILL, 1, 2)
	for _, dir := range []string{"data1", "data2"} {
		require.NoError(t, os.RemoveAll(filepath.Join(o.dir, dir)))
	}
	o.signal(syscall.SIGTERM, 3)
	ackedBefore := w.ackedCounts()

	require.Contains(t, o.run(found...), "The recovery is done")
	w.awaitProgress() // the clients of the old cluster continue, with the founder alone
	client := o.dial(3)
	for sender, stored := range o.storedCounts(client) {
		require.GreaterOrEqual(t, stored, ackedBefore[sender], "sender %d", sender)
	}
	require.Equal(t, idleOffsets, o.committedOffsets(client, "idle"))
	for p, offset := range activeOffsets {
		require.GreaterOrEqual(t, o.committedOffsets(client, "g")[p], offset, "partition %d", p)
	}

	o.run(restore...)
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
	w.awaitProgress()
	finish()

	// The restored brokers have votes and records of their own only if they can do without the founder.
	o.signal(syscall.SIGTERM, 3)
	client = o.dial(1)
	require.NoError(t, client.CreateTopic(o.ctx, samsa.TopicConfig{Name: "after", Replicas: 2}))
	require.Equal(t, w.ackedCounts(), o.storedCounts(client))
	require.Equal(t, idleOffsets, o.committedOffsets(client, "idle"))
	t.Logf("%d records acknowledged, %d delivered again", w.acked.Load(), w.redelivered)
}

// The copy is made under load, from brokers that are frozen as for a snapshot of all their volumes.
func TestDocumentedCloneLeavesOriginalAlone(t *testing.T) {
	o := newOperator(t)
	grow := o.documentedCommands("run/cluster.md", "Grow", 3)
	clone := o.documentedCommands("run/cluster.md", "Clone a cluster for staging", 2)
	o.run(grow[0]...)
	o.run(grow[1]...)
	w, finish := o.startWorkload(samsa.TopicConfig{Partitions: 6})
	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)

	signalAll := func(sig syscall.Signal) {
		for _, cmd := range o.running {
			require.NoError(t, cmd.Process.Signal(sig))
		}
	}
	ackedBefore := w.ackedCounts()
	signalAll(syscall.SIGSTOP)
	o.run(clone[0]...)
	signalAll(syscall.SIGCONT)

	staging := &operator{cluster: newCluster(t, nil), ctx: o.ctx, env: o.env, ports: o.ports}
	staging.dir = o.dir
	staging.run(clone[1]...)
	staging.client = staging.dial(4)
	staging.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
	for sender, stored := range staging.storedCounts(staging.client) {
		require.GreaterOrEqual(t, stored, ackedBefore[sender], "sender %d", sender)
	}
	require.NoError(t, staging.client.DeleteTopic(o.ctx, "t"))

	o.awaitCluster([]samsa.BrokerID{1, 2, 3}, 3, 3)
	o.signal(syscall.SIGKILL, 1)
	w.awaitProgress()
	finish()
	require.Equal(t, w.ackedCounts(), o.storedCounts(o.dial(2)))
}
