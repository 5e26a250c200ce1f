package keystate

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/internal/statetest"
)

// A readerFixture has the state "totals", whose input "orders" has three partitions.
type readerFixture struct {
	*testing.T
	cluster   *samsatest.Cluster
	client    *samsa.Client
	binding   *Binding
	reader    *Reader
	hideClaim atomic.Bool
}

var readerKeys = []string{"", "a", "b", "c", "d", "e", "f", "g", "h"}

func newReaderFixture(t *testing.T, dir string) *readerFixture {
	f := &readerFixture{T: t}
	authorize := func(r samsa.Request) error {
		if f.hideClaim.Load() && r.Topic == topics.StateOwnerTopic("totals") {
			return errors.New("not allowed")
		}
		return nil
	}
	f.cluster = samsatest.SetupConfig(t, samsatest.Config{
		Brokers: 1, Dir: dir, Broker: samsa.Config{Authorize: authorize}, Topics: []samsa.TopicConfig{{Name: "orders", Partitions: 3}},
	})
	f.client = f.cluster.Client()
	f.bind()
	require.Equal(t, dir == "", f.binding.Indexed)
	client, err := f.cluster.Dial(t.Context())
	require.NoError(t, err)
	f.reader = NewReader(client, "totals")
	t.Cleanup(func() { require.NoError(t, errors.Join(f.reader.Close(), client.Close())) })
	return f
}

func withReader(t *testing.T, test func(*readerFixture)) {
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) { test(newReaderFixture(t, dir)) })
}

func (f *readerFixture) bind() {
	var err error
	f.binding, err = Bind(f.Context(), f.client, Names{Group: "mail", Input: "orders", State: "totals"})
	require.NoError(f, err)
}

// write gives keys a value in their homes.
func (f *readerFixture) write(value []byte, keys ...string) {
	producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f, err)
	var recs []samsa.Record
	for _, key := range keys {
		recs = append(recs, samsa.Record{Topic: "totals", Partition: f.binding.Home([]byte(key)), Key: []byte(key), Value: value})
	}
	_, err = producer.SendAll(f.Context(), recs)
	require.NoError(f, errors.Join(err, producer.Close()))
}

func (f *readerFixture) requireValue(want []byte, keys ...string) {
	f.Helper()
	for _, key := range keys {
		rec, err := f.reader.Get(f.Context(), key)
		require.NoError(f, err)
		require.Equal(f, want, rec.Value, "key %q", key)
	}
}

func TestReaderFindsKeysAfterTheStateHasGrown(t *testing.T) {
	for _, hideClaim := range []bool{false, true} {
		withReader(t, func(f *readerFixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "totals", 7))
			f.hideClaim.Store(hideClaim)
			for _, value := range [][]byte{nil, []byte("1"), {}, nil, []byte("2")} {
				f.write(value, readerKeys...)
				f.requireValue(value, readerKeys...)
			}
			f.write([]byte("1"), barrierKey)
			f.requireValue(nil, barrierKey, "unknown")
		})
	}
}

func TestReaderFollowsANewClaim(t *testing.T) {
	withReader(t, func(f *readerFixture) {
		f.write([]byte("1"), readerKeys...)
		f.requireValue([]byte("1"), readerKeys...)
		require.NoError(f, f.client.DeleteTopic(f.Context(), topics.StateOwnerTopic("totals")))
		f.requireValue([]byte("1"), readerKeys...)
		require.NoError(f, f.client.DeleteTopic(f.Context(), "totals"))
		_, err := f.reader.Get(f.Context(), "a")
		require.ErrorIs(f, err, samsa.ErrUnknownTopic)

		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 5))
		f.bind()
		f.requireValue(nil, readerKeys...)
		f.write([]byte("2"), readerKeys...)
		f.requireValue([]byte("2"), readerKeys...)

		require.NoError(f, f.client.DeleteTopic(f.Context(), "totals"))
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "totals"}))
		_, err = f.reader.Get(f.Context(), "a")
		require.ErrorIs(f, err, samsa.ErrInvalidTopic)
	})
}

func TestReaderForgetsAKeyWhoseTombstoneItHasMissed(t *testing.T) {
	withReader(t, func(f *readerFixture) {
		f.write([]byte("1"), readerKeys...)
		f.requireValue([]byte("1"), readerKeys...)
		f.write(nil, "a")
		f.cluster.RunCleanup(f.T, "totals", time.Hour)
		f.write([]byte("2"), readerKeys[2:]...)
		f.cluster.RunCleanup(f.T, "totals", 48*time.Hour)
		f.requireValue(nil, "a")
		f.requireValue([]byte("2"), readerKeys[2:]...)
	})
}

func TestReaderWithoutIndexReleasesKeysWhoseTombstonesHaveExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReaderFixture(t, statetest.UnindexedClusterDir(t))
		settings := samsa.TopicConfig{Name: "totals", MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute}
		require.NoError(t, f.client.AlterTopic(t.Context(), settings))
		f.write([]byte("1"), readerKeys...)
		f.requireValue([]byte("1"), readerKeys...)
		f.write(nil, readerKeys[1:]...)
		time.Sleep(time.Hour)
		f.requireValue(nil, readerKeys[1:]...)
		require.EqualValues(t, 1, f.reader.scans.keys())
	})
}

func TestReaderWithoutIndexKeepsItsScanAfterOneMissedTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReaderFixture(t, statetest.UnindexedClusterDir(t))
		for i := range 60 {
			f.write([]byte("1"), fmt.Sprint(i))
		}
		f.requireValue([]byte("1"), "59")
		scan := f.reader.scans.byPartition[f.binding.Home([]byte("59"))]
		store := scan.store
		f.write(nil, "59")
		f.cluster.RunCleanup(t, "totals", time.Hour)
		f.cluster.RunCleanup(t, "totals", 48*time.Hour)
		f.requireValue(nil, "59")
		require.Same(t, store, scan.store)
	})
}

func TestReaderDoesNotSerializeConcurrentReads(t *testing.T) {
	withReader(t, func(f *readerFixture) {
		const delay = 10 * time.Millisecond
		f.write([]byte("1"), "a")
		f.requireValue([]byte("1"), "a")
		f.write([]byte("2"), "a")
		f.cluster.Delay(0, 1, delay)
		began := time.Now()
		var reads sync.WaitGroup
		for range 100 {
			reads.Go(func() {
				rec, err := f.reader.Get(f.Context(), "a")
				assert.NoError(f, err)
				assert.Equal(f, "2", string(rec.Value))
			})
		}
		reads.Wait()
		require.Less(f, time.Since(began), 20*delay)
	})
}

func TestReaderWithoutIndexKeepsOnlyOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReaderFixture(t, statetest.UnindexedClusterDir(t))
		keys, value := make([]string, 200), make([]byte, 300)
		for i := range keys {
			keys[i] = fmt.Sprint(i)
		}
		f.write(value, keys...)
		f.requireValue(value, keys[:20]...)
		limit := NewLimit(f.reader.client, NewCache(noValues), "other", 1, 1)
		require.EqualValues(t, len(keys), limit.Report().Used)
		for _, scan := range f.reader.scans.byPartition {
			require.Empty(t, scan.store.entries)
		}
	})
}

func TestTableIsRefusedForMoreKeysThanTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReaderFixture(t, "")
		f.write([]byte("1"), readerKeys...)
		f.write(nil, "a")
		require.NoError(t, checkKeyCount(t.Context(), f.client, "totals", 8))
		require.ErrorIs(t, checkKeyCount(t.Context(), f.client, "totals", 7), samsa.ErrLimitExceeded)
	})
}

// Each pair of partitions gets an older value and a newer value or tombstone, as from writers with any partitioners.
func TestReaderWithoutClaimAgreesWithTable(t *testing.T) {
	for _, grown := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const partitions = 6
			ctx, client := t.Context(), samsatest.Setup(t).Client()
			cfg := samsa.TopicConfig{Name: "prices", Partitions: partitions, Compact: true}
			if grown {
				cfg.Partitions = partitions / 2
			}
			require.NoError(t, client.CreateTopic(ctx, cfg))
			if grown {
				require.NoError(t, client.AddPartitions(ctx, "prices", partitions))
			}
			var recs []samsa.Record
			var keys []string
			for older := range samsa.PartitionID(partitions) {
				for newer := range samsa.PartitionID(partitions) {
					for _, value := range [][]byte{nil, []byte("2")} {
						key := fmt.Sprintf("%d-%d-%s", older, newer, value)
						keys = append(keys, key)
						recs = append(recs,
							samsa.Record{Topic: "prices", Partition: older, Key: []byte(key), Value: []byte("1"), Time: time.Now().Add(-time.Second)},
							samsa.Record{Topic: "prices", Partition: newer, Key: []byte(key), Value: value})
					}
				}
			}
			producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			require.NoError(t, err)
			_, err = producer.SendAll(ctx, recs)
			require.NoError(t, errors.Join(err, producer.Close()))

			table, err := samsa.JSON[int]("prices").OpenTable(ctx, client)
			require.NoError(t, err)
			reader := NewReader(client, "prices")
			for _, key := range keys {
				var want []byte
				value, found, err := table.Get(key)
				require.NoError(t, err)
				if found {
					want = fmt.Append(nil, value)
				}
				rec, err := reader.Get(ctx, key)
				require.NoError(t, err)
				require.Equal(t, want, rec.Value, "key %q", key)
			}
			require.NoError(t, errors.Join(reader.Close(), table.Close()))
		})
	}
}

func TestReaderWithoutClaimFindsAKeyInAnyPartition(t *testing.T) {
	withReader(t, func(f *readerFixture) {
		require.NoError(f, f.client.DeleteTopic(f.Context(), topics.StateOwnerTopic("totals")))
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(f, err)
		for _, key := range readerKeys {
			_, err = producer.Send(f.Context(), samsa.Record{Topic: "totals", Partition: 2, Key: []byte(key), Value: []byte("1")})
			require.NoError(f, err)
		}
		require.NoError(f, producer.Close())
		f.requireValue([]byte("1"), readerKeys...)
	})
}
