package samsatest_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest/internal/history"
	"github.com/stretchr/testify/require"
)

const offsetsTopic = "__consumer_offsets"

// waitForClusterRecovery waits until all reassignments have finished, all brokers are ready and all
// ISRs are full. From then on, every send must succeed.
func (c *chaosRun) waitForClusterRecovery() {
	c.adminCalls.Wait()
	begin := time.Now()
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	for _, p := range unexported.KnownPartitions(c.cluster.Client(), topic) {
		require.NoError(c.t, p.AwaitReassigned(ctx), "%s", c.describeCluster())
	}
	for _, id := range c.cluster.Brokers() {
		if b := c.cluster.Broker(id); b != nil {
			require.NoError(c.t, b.Ready(ctx), "broker %d\n%s", id, c.describeCluster())
		}
	}
	c.waitISR(ctx)
	c.checkNoBrokerStopped()
	c.recoveryTime = time.Since(begin)
	c.logEvent("converged after %v", c.recoveryTime)
	close(c.faultsEnded)
}

func (c *chaosRun) waitISR(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for _, name := range []string{topic, offsetsTopic} {
		require.NoError(c.t, c.cluster.WaitISR(ctx, name, 3), "%s", c.describeCluster())
	}
}

// describeCluster returns the state of the cluster, its partitions and the group, for failure
// messages.
func (c *chaosRun) describeCluster() string {
	ctx, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	s := fmt.Sprintf("%+v\n", c.cluster.Client().Cluster())
	for _, name := range []string{topic, offsetsTopic} {
		for _, p := range unexported.KnownPartitions(c.cluster.Client(), name) {
			info, err := p.Info(ctx)
			s += fmt.Sprintf("%s/%d: %+v, %v\n", name, p.ID(), info, err)
		}
	}
	info, err := c.cluster.Client().Group(c.groupName()).Info(ctx)
	return s + fmt.Sprintf("%+v, %v", info, err)
}

// finalPartitions waits until every high watermark has reached its log end offset, and returns the
// partitions. All producers must have stopped.
func (c *chaosRun) finalPartitions() []samsa.PartitionInfo {
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	for {
		queries := c.beginOffsetQueries(unexported.KnownPartitions(c.cluster.Client(), topic))
		info, err := c.cluster.Client().Topic(topic).Info(ctx)
		require.NoError(c.t, err)
		settled := true
		for i, p := range info.Partitions {
			c.checkHighWatermark(queries[i], p)
			settled = settled && p.HighWatermark == p.End
		}
		if settled {
			return info.Partitions
		}
		time.Sleep(10 * time.Millisecond)
		require.NoError(c.t, ctx.Err(), "the high watermarks do not reach the log end offsets: %+v", info.Partitions)
	}
}

// waitGroupCaughtUp waits until the group has processed every record.
func (c *chaosRun) waitGroupCaughtUp(partitions []samsa.PartitionInfo) {
	begin := time.Now()
	for {
		missing := ""
		c.recorder.addEvent(func(h *history.History) error {
			for _, p := range partitions {
				if done := h.ProcessedEndOffset(c.groupName(), historyLog(topic, p.ID)); done < p.HighWatermark {
					missing += fmt.Sprintf(" partition %d: %d of %d;", p.ID, done, p.HighWatermark)
				}
			}
			return nil
		})
		if missing == "" {
			c.catchUpTime = time.Since(begin)
			c.logEvent("the group has caught up after %v", c.catchUpTime)
			return
		}
		if time.Since(begin) > catchUpTimeout || c.t.Failed() {
			c.errorf("the group does not process everything:%s\n%s", missing, c.describeCluster())
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// finish stops the load, checks the history against the records that a new group reads, and closes
// the cluster. It returns the checks of the closed cluster, which take a virtual hour.
func (c *chaosRun) finish() (checkClosed func()) {
	time.Sleep(2 * time.Second)
	c.stopLoad()
	c.senders.Wait()
	partitions := c.finalPartitions()
	c.waitGroupCaughtUp(partitions)
	c.stopReaders()
	c.readers.Wait()
	logs := c.readAll(partitions)
	maps.Copy(logs, c.recreatedTopic.finalPartitionContents)
	c.recorder.addEvent(func(h *history.History) error {
		for _, err := range h.CheckFinalLogs(logs) {
			c.errorf("%v", err)
		}
		return nil
	})
	c.waitISR(c.ctx) // no replica may have left the ISR again
	info, err := c.cluster.Client().Topic(offsetsTopic).Info(c.ctx)
	require.NoError(c.t, err)
	c.checkNoBrokerStopped()
	writes := c.closeAndCheckLeaks()
	return func() {
		c.checkSilentAfterClose(writes)
		c.checkReplicasEqual(topic, partitions)
		c.checkReplicasEqual(offsetsTopic, info.Partitions)
	}
}

// closeAndCheckLeaks closes the cluster and checks that no request or open file remains. A leaked
// goroutine fails the synctest bubble. It returns the number of writes to each disk so far.
func (c *chaosRun) closeAndCheckLeaks() map[samsa.BrokerID]int {
	client := c.cluster.Client()
	require.NoError(c.t, c.cluster.Close())
	c.clusterClosed.Store(true)
	if n := client.Stats(); n.Calls > 0 || n.Open > 0 {
		c.errorf("the closed client has %d calls in flight and %d open producers and consumers", n.Calls, n.Open)
	}
	writes := make(map[samsa.BrokerID]int)
	for _, id := range c.cluster.Brokers() {
		c.checkNoLeaks(id, c.cluster.Broker(id))
		writes[id] = c.cluster.Disk(id).Mutations()
	}
	return writes
}

// checkSilentAfterClose checks that nothing logs or writes during the next hour.
func (c *chaosRun) checkSilentAfterClose(writes map[samsa.BrokerID]int) {
	time.Sleep(time.Hour)
	for id, n := range writes {
		if now := c.cluster.Disk(id).Mutations(); now != n {
			c.errorf("broker %d wrote to its disk after Close", id)
		}
	}
	if n := c.logsAfterClose.Load(); n > 0 {
		c.errorf("%d log calls after the cluster was closed", n)
	}
}

// readAll reads the whole topic with a new group, and returns the contents of each partition.
func (c *chaosRun) readAll(partitions []samsa.PartitionInfo) map[history.Log][]recordID {
	ctx, cancel := context.WithTimeout(c.ctx, recoveryTimeout)
	defer cancel()
	consumer, err := c.cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "fresh", Topics: []string{topic}})
	require.NoError(c.t, err)
	left := 0
	for _, p := range partitions {
		left += int(p.HighWatermark)
	}
	final := make(map[history.Log][]recordID)
	if left == 0 {
		c.errorf("nothing was written")
		return final
	}
	reader := history.Reader{Name: "the last reader", Group: "fresh"}
	for rec, err := range consumer.Records(ctx) {
		require.NoError(c.t, err)
		c.recorder.recordRead(reader, rec)
		c.recorder.recordProcessed(reader, rec)
		id, _ := parseValue(rec.Value)
		at := historyLog(topic, rec.Partition)
		if final[at] = append(final[at], id); len(final[at]) != int(rec.Offset)+1 {
			c.errorf("the fresh group got %v as the record %d of its partition", historyPosition(rec), len(final[at]))
		}
		if left--; left == 0 {
			break
		}
	}
	if left > 0 {
		c.errorf("the fresh group has still to read %d records", left)
	}
	require.NoError(c.t, consumer.Close())
	return final
}

// checkReplicasEqual checks that the replicas of each partition are byte-identical up to the high
// watermark. The brokers must be down.
func (c *chaosRun) checkReplicasEqual(name string, partitions []samsa.PartitionInfo) {
	for _, p := range partitions {
		var first []byte
		for _, id := range p.Replicas {
			all := c.readReplica(id, filepath.Join("samsa", fmt.Sprintf("%s-%d", name, p.ID)), p.HighWatermark)
			if id == p.Replicas[0] {
				first = all
			}
			if !bytes.Equal(first, all) {
				c.errorf("%s/%d: the replicas on brokers %d and %d differ: %d and %d bytes", name, p.ID, p.Replicas[0], id, len(first), len(all))
			}
		}
	}
}

func (c *chaosRun) readReplica(id samsa.BrokerID, dir string, end samsa.Offset) []byte {
	l, _, err := log.Open(c.cluster.Disk(id), dir, log.Config{})
	require.NoError(c.t, err)
	var all []byte
	for at := l.Start(); at < end; {
		data, err := l.Read(at, end, 1<<20)
		require.NoError(c.t, err, "%s of broker %d", dir, id)
		all = append(all, data...)
		for len(data) > 0 {
			var b log.Batch
			b, data, err = log.SplitBatch(data)
			require.NoError(c.t, err)
			at = b.Next()
		}
	}
	require.NoError(c.t, l.Close())
	return all
}
