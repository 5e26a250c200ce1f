package node

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func newRecord(value string) log.Record { return log.Record{Value: []byte(value)} }

func TestLeaderLogAppendsCommitsAndReadsBackRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newBlockedFollowerCluster(t)
		r := n.replica(id)
		l := &LeaderLog{replica: r, epoch: r.Role().Epoch}
		require.Equal(t, r.Role().Epoch, l.Epoch())
		end, err := l.Append([]log.Record{newRecord("a"), newRecord("b")})
		require.NoError(t, err)
		require.Equal(t, log.Offset(2), end)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, l.Wait(ctx, end), context.DeadlineExceeded)
		require.NoError(t, l.Wait(t.Context(), 0))
		c.net.Heal()
		require.NoError(t, l.Wait(t.Context(), end))
		var got []string
		require.NoError(t, l.Scan(t.Context(), func(rec log.Record) error {
			got = append(got, string(rec.Value))
			return nil
		}))
		require.Equal(t, []string{"a", "b"}, got)
		require.ErrorIs(t, l.Scan(t.Context(), func(log.Record) error { return errKilled }), errKilled)
		require.Zero(t, n.Stats().Parked-waitingFollowerCount(n))
	})
}

// Compaction leaves batches that have no records.
func TestLeaderLogScanSkipsEmptyBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		n := c.node(1)
		r := n.replica(id)
		l := &LeaderLog{replica: r, epoch: r.Role().Epoch}
		empty := falselyCompressedBatch(log.Zstd)[:log.BatchOverhead]
		binary.BigEndian.PutUint32(empty[8:], log.BatchOverhead-12)
		binary.BigEndian.PutUint32(empty[23:], 9) // last offset delta: the batch spans ten offsets
		binary.BigEndian.PutUint32(empty[57:], 0)
		binary.BigEndian.PutUint32(empty[17:], crc32.Checksum(empty[21:], crc32.MakeTable(crc32.Castagnoli)))
		for _, b := range []log.Batch{empty, empty, newBatch(2, 1), empty, newBatch(1, 1), empty} {
			o := n.replicaEnv.newProduceOp(l.epoch, partition.AcksNone, b) // bypasses the validation of client batches
			r.submitOpAndWait(time.Now(), o, o.appended, nil)
			require.Equal(t, partition.OK, o.appendResult)
			n.replicaEnv.releaseProduceOp(o)
		}
		r.ScheduleFlush()
		require.NoError(t, l.Wait(t.Context(), 43))
		var got []log.Offset
		require.NoError(t, l.Scan(t.Context(), func(rec log.Record) error {
			got = append(got, rec.Offset)
			return nil
		}))
		require.Equal(t, []log.Offset{20, 21, 32}, got)
	})
}

func TestLeaderLogRejectsInvalidBatchesAndStaleEpochs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NoError(t, c.stopBroker(1)) // the restart ends an epoch
		c.startBroker(1)
		c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		n := c.node(1)
		r := n.replica(id)
		l := &LeaderLog{replica: r, epoch: r.Role().Epoch}
		_, err := l.Append(nil)
		require.ErrorIs(t, err, partition.CorruptBatch)
		_, err = l.Append([]log.Record{newRecord(string(make([]byte, 2<<20)))})
		require.ErrorIs(t, err, partition.BatchTooLarge)
		_, err = l.Append([]log.Record{newRecord("fits")})
		require.NoError(t, err, "the node is still running")

		other := &LeaderLog{replica: r, epoch: l.epoch - 1}
		_, err = other.Append([]log.Record{newRecord("late")})
		require.ErrorIs(t, err, partition.FencedEpoch)
		require.ErrorIs(t, other.Wait(t.Context(), 1), partition.NotLeader)
		require.ErrorIs(t, other.Scan(t.Context(), nil), partition.NotLeader)

		waited := make(chan error, 1)
		go func() { waited <- l.Wait(t.Context(), 100) }()
		time.Sleep(time.Second)
		require.NoError(t, c.stopBroker(1))
		require.ErrorIs(t, <-waited, partition.NotLeader)
	})
}

// OnRole is called once when a leadership begins and once when it ends, in that order.
func TestRoleCallbackReportsStartAndEndOfLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var epochs []log.Epoch
		c := newCluster(t, 1)
		require.NoError(t, c.stopBroker(1))
		cfg := c.brokerConfig(1)
		cfg.OnRole = func(_ partition.ID, topic string, leader *LeaderLog) {
			mu.Lock()
			defer mu.Unlock()
			if leader == nil {
				epochs = append(epochs, log.NoEpoch)
				return
			}
			epochs = append(epochs, leader.Epoch())
		}
		n, err := Open(context.Background(), cfg)
		require.NoError(t, err)
		c.runNode(1, n)
		c.waitUnfenced(1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		require.NoError(t, c.stopBroker(1))
		require.Equal(t, []log.Epoch{0, log.NoEpoch}, epochs)
	})
}
