package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keylookup"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
)

// A keyedTopic is a compacted topic with one partition and small segments.
type keyedTopic struct {
	t        *testing.T
	ctx      context.Context
	name     string
	client   *samsa.Client
	producer *samsa.Producer
	id       partition.ID
}

func newKeyedTopic(ctx context.Context, t *testing.T, client *samsa.Client, name string, isState bool) *keyedTopic {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Compact: true, SegmentBytes: 64 << 10, TombstoneRetention: time.Hour}))
	if isState {
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topics.StateOwnerTopic(name)}))
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{BatchBytes: 8 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { _ = producer.Close() })
	id, err := unexported.Router(client).ResolvePartition(ctx, name, 0)
	require.NoError(t, err)
	return &keyedTopic{t, ctx, name, client, producer, id}
}

func (k *keyedTopic) record(key int, value []byte) samsa.Record {
	return samsa.Record{Topic: k.name, Key: fmt.Append(nil, key), Value: value}
}

// write gives the keys from first to end the same value.
func (k *keyedTopic) write(first, end int, value []byte) {
	var recs []samsa.Record
	for key := first; key < end; key++ {
		recs = append(recs, k.record(key, value))
	}
	_, err := k.producer.SendAll(k.ctx, recs)
	require.NoError(k.t, err)
}

func (k *keyedTopic) lookUp(ctx context.Context, first, end int, minOffset log.Offset) (cluster.KeyResult, error) {
	q := cluster.KeyQuery{MinOffset: minOffset, CountKeys: true}
	for key := first; key < end; key++ {
		q.Keys = append(q.Keys, k.record(key, nil).Key)
	}
	return unexported.Router(k.client).Keys().LookUp(ctx, k.name, k.id, q)
}

func (k *keyedTopic) requireValues(first, end int, value []byte) (liveKeys int) {
	k.t.Helper()
	result, err := k.lookUp(k.ctx, first, end, cluster.HighWatermark)
	require.NoError(k.t, err)
	for i, rec := range result.Records {
		require.Equal(k.t, k.record(first+i, nil).Key, rec.Key)
		require.True(k.t, string(value) == string(rec.Value) && (value == nil) == (rec.Value == nil), "key %s has %.20q", rec.Key, rec.Value)
	}
	return int(result.LiveKeys)
}

// indexFiles returns the paths of the files of a replica's key index.
func (k *keyedTopic) indexFiles(disk log.FS) []string {
	dir := filepath.Join("samsa", k.name+"-0", "keys")
	names, _ := disk.ReadDir(dir)
	for i := range names {
		names[i] = filepath.Join(dir, names[i])
	}
	return names
}

func (k *keyedTopic) leader() samsa.BrokerID {
	return mustInfo(k.ctx, k.t, k.client, k.name).Partitions[0].Leader
}

var hundredBytes = []byte(strings.Repeat("v", 100))

func TestKeyLookupReturnsManyKeysAndLargeRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeyedTopic(t.Context(), t, openSingleBroker(t.Context(), t), "totals", false)
		const small = 2*keylookup.MaxKeys + 1
		large := []byte(strings.Repeat("v", 400<<10))
		k.write(0, small, hundredBytes)
		k.write(small, small+7, large)
		k.write(small+7, small+10, nil)
		require.Equal(t, small+7, k.requireValues(0, small, hundredBytes))
		k.requireValues(small, small+7, large)

		result, err := k.lookUp(t.Context(), small-1, small+11, 0)
		require.NoError(t, err)
		for i, rec := range result.Records[:11] {
			require.EqualValues(t, small-1+i, rec.Offset)
		}
		require.EqualValues(t, -1, result.Records[11].Offset)
	})
}

func TestKeyLookupWaitsUntilItsMinimumOffsetIsStable(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		k := newKeyedTopic(ctx, t, c.Client(), "totals", true)
		k.write(0, 1, []byte("old"))
		transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{Timeout: time.Minute})
		require.NoError(t, err)
		defer transactor.Close()
		var lookup sync.WaitGroup
		var answered atomic.Bool
		require.ErrorIs(t, transactor.Do(ctx, func(tx *samsa.Tx) error {
			require.NoError(t, tx.Send(k.record(1, []byte("aborted"))))
			require.NoError(t, tx.Flush())
			k.write(0, 1, []byte("new")) // behind the open transaction

			result, err := k.lookUp(ctx, 0, 1, 1)
			require.NoError(t, err)
			require.Equal(t, "old", string(result.Records[0].Value))
			lookup.Go(func() {
				k.requireValues(0, 1, []byte("new"))
				answered.Store(true)
			})
			time.Sleep(12 * time.Second)
			require.False(t, answered.Load())
			return errChangedMind
		}), errChangedMind)
		lookup.Wait()
		require.Equal(t, 1, k.requireValues(1, 2, nil))
	})
}

func TestKeyLookupFailsAtOnceIfItCannotBeServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, began := t.Context(), time.Now()
		k := newKeyedTopic(ctx, t, openSingleBroker(ctx, t), "totals", false)
		k.write(0, 1, hundredBytes)
		_, err := k.lookUp(ctx, 0, 1, 2)
		require.ErrorIs(t, err, samsa.ErrOutOfRange)

		require.NoError(t, k.client.DeleteTopic(ctx, k.name))
		require.NoError(t, k.client.CreateTopic(ctx, samsa.TopicConfig{Name: k.name}))
		_, err = k.lookUp(ctx, 0, 1, 0)
		require.ErrorIs(t, err, partition.TopicDeleted)

		k.id, err = unexported.Router(k.client).ResolvePartition(ctx, k.name, 0)
		require.NoError(t, err)
		_, err = k.lookUp(ctx, 0, 1, 0)
		require.ErrorIs(t, err, samsa.ErrInvalidTopic, "it is not compacted")
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestEveryReplicaOfAStateKeepsItsKeyIndexCurrent(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		k := newKeyedTopic(ctx, t, c.Client(), "totals", true)
		other := newKeyedTopic(ctx, t, c.Client(), "prices", false)
		time.Sleep(11 * time.Second)
		k.write(0, 6000, hundredBytes)
		other.write(0, 6000, hundredBytes)
		time.Sleep(time.Second)
		for _, id := range c.Brokers() {
			require.NotEmpty(t, k.indexFiles(c.Disk(id)), "broker %d", id)
		}
		time.Sleep(11 * time.Second)
		var segmentReads atomic.Int64
		for _, id := range c.Brokers() {
			require.Empty(t, other.indexFiles(c.Disk(id)), "broker %d", id)
			c.Disk(id).Before(func(op logtest.Op, name string) {
				if op == logtest.Read && strings.Contains(name, k.name+"-0") && strings.HasSuffix(name, ".log") {
					segmentReads.Add(1)
				}
			})
		}
		require.NoError(t, c.PowerFail(k.leader()))
		require.Equal(t, 6000, k.requireValues(17, 18, hundredBytes))
		require.Less(t, segmentReads.Load(), int64(8), "the log has ten segments")

		require.NoError(t, c.Client().DeleteTopic(ctx, k.name))
		time.Sleep(5 * time.Second)
		for _, id := range c.Brokers() {
			if c.Broker(id) != nil {
				require.Empty(t, k.indexFiles(c.Disk(id)), "broker %d", id)
			}
		}
	})
}

func TestKeyIndexIsRebuiltAfterDamageButNotAfterCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged lockedBuffer
		ctx := t.Context()
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		k := newKeyedTopic(ctx, t, c.Client(), "totals", true)
		k.write(0, 3000, []byte("superseded"))
		k.write(0, 3000, hundredBytes)
		k.write(0, 1000, nil)
		c.RunCleanup(t, k.name, 0)
		time.Sleep(11 * time.Second)
		k.write(1000, 1001, nil)
		c.RunCleanup(t, k.name, 2*time.Hour)
		restart := func() {
			require.NoError(t, c.Kill(1))
			require.NoError(t, c.Restart(ctx, 1))
			k.requireValues(0, 1001, nil)
			require.Equal(t, 1999, k.requireValues(1001, 3000, hundredBytes))
		}
		restart()
		require.NotContains(t, logged.String(), "key index")

		require.NoError(t, c.Disk(1).FlipBit(k.indexFiles(c.Disk(1))[0], 5000, 3))
		restart()
		require.Contains(t, logged.String(), "key index discarded")
	})
}

func TestKeyLookupScansWhileAFullDiskPreventsTheIndex(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		// Among this many indexes, each keeps too few entries in memory for all keys.
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "other", Compact: true, Partitions: 128}))
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topics.StateOwnerTopic("other")}))
		k := newKeyedTopic(ctx, t, c.Client(), "totals", false)
		k.write(0, 4000, hundredBytes)
		time.Sleep(11 * time.Second)
		c.Disk(1).Limit(c.Disk(1).Used())
		began := time.Now()
		require.Equal(t, 4000, k.requireValues(0, 4000, hundredBytes))
		require.Less(t, time.Since(began), time.Second)
		require.Empty(t, k.indexFiles(c.Disk(1)))

		c.Disk(1).Limit(1 << 40)
		time.Sleep(11 * time.Second)
		require.NotEmpty(t, k.indexFiles(c.Disk(1)), "without any write or lookup")
		require.Equal(t, 4000, k.requireValues(0, 4000, hundredBytes))
	})
}
