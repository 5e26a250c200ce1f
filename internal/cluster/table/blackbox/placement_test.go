package blackbox

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/stretchr/testify/require"
)

// putKeys gives 30 keys a value, and returns them with their partitions.
func (f *fixture) putKeys(value int) (content map[string]int, partitions map[string]samsa.PartitionID) {
	content, partitions = make(map[string]int), make(map[string]samsa.PartitionID)
	for i := range 30 {
		key := fmt.Sprint("k", i)
		content[key], partitions[key] = value, f.put(key, value).Partition
	}
	time.Sleep(time.Millisecond)
	return content, partitions
}

func TestTombstoneInAnyPartitionDeletesItsKey(t *testing.T) {
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: 6}, func(f *fixture) {
		table := f.openTable()
		_, homes := f.putKeys(1)
		for key, home := range homes {
			f.deleteFromPartition(key, (home+1)%6)
		}
		table.requireContent(map[string]int{})
		f.openTable().requireContent(map[string]int{})
		want, _ := f.putKeys(2)
		table.requireContent(want)
	})
}

func TestTombstoneOfTheOtherHashDeletesItsKeyInAGrownTopic(t *testing.T) {
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: 3}, func(f *fixture) {
		require.NoError(t, f.admin().AddPartitions(f.ctx, prices.Name, 8))
		want, _ := f.putKeys(1)
		for key := range want {
			former, _ := samsa.Murmur2.Partition([]byte(key), 3)
			if other, _ := samsa.XXHash64.Partition([]byte(key), 8); other != former {
				f.deleteFromPartition(key, other)
				delete(want, key)
			}
		}
		require.Less(t, len(want), 10)
		f.openTable().requireContent(want)
	})
}

func TestCleanupTombstoneNeverDeletesTheMovedValue(t *testing.T) {
	for name, event := range map[string]func(*fixture){
		"compaction": func(f *fixture) {
			before := len(f.storedRecords())
			time.Sleep(time.Minute)
			require.Less(f, len(f.storedRecords()), before)
		},
		"more partitions": func(f *fixture) { f.grow(5) },
		"restore":         (*fixture).restoreFromBackup,
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: 2, MaxCompactionLag: 2 * time.Second}, func(f *fixture) {
				table := f.openTable()
				_, before := f.putKeys(1)
				f.grow(3)
				want, after := f.putKeys(2)
				for key, old := range before {
					if old != after[key] {
						f.deleteFromPartition(key, old)
					}
				}
				table.requireContent(want)
				event(f)
				for key, old := range before { // a tombstone in the key's current partition is a deletion
					if home, _ := samsa.Murmur2.Partition([]byte(key), len(unexported.KnownPartitions(f.admin(), prices.Name))); home == old {
						f.put(key, 2)
					}
				}
				table.requireContent(want)
				f.openTable().requireContent(want)
			})
		})
	}
}

func TestTableWarnsOnceOfTombstonesOfAnotherHash(t *testing.T) {
	withFixture(t, samsa.TopicConfig{Name: prices.Name, Compact: true, Partitions: 2}, func(f *fixture) {
		content, _ := f.putKeys(1)
		f.restoreFromBackup() // loses the history, so partition 0 may have held every key
		for key := range content {
			other, _ := samsa.XXHash64.Partition([]byte(key), 2)
			f.deleteFromPartition(key, other)
		}
		var logged strings.Builder
		client, err := samsa.Dial(f.ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: f, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
		require.NoError(t, err)
		table, err := prices.OpenTable(f.ctx, client)
		require.NoError(t, err)
		require.NoError(t, table.Wait(f.ctx, f.put("tea", 1)))
		require.NoError(t, table.Close())
		require.NoError(t, client.Close())
		require.Equal(t, 1, strings.Count(logged.String(), "tombstone ignored"))
		require.Equal(t, 1, strings.Count(logged.String(), "the value returns when the tombstone expires"))
	})
}

// restoreFromBackup moves the cluster's data to a new cluster at the same address.
func (f *fixture) restoreFromBackup() {
	store := storetest.Memory()
	_, err := backup.Once(f.ctx, f.admin(), store, backup.Config{})
	require.NoError(f, err)
	require.NoError(f, f.broker.Close())
	f.disk = logtest.NewDisk(log.NewMemFS())
	f.startBroker()
	_, err = backup.Restore(f.ctx, f.admin(), store, backup.RestoreConfig{})
	require.NoError(f, err)
}
