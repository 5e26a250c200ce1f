package fulldisk

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
)

func TestMinimalReserveLastsForManyStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.open(samsa.TopicConfig{Name: "events"})
		h.fill("events", 2)
		require.NoError(t, h.broker.Close())
		require.EqualValues(t, 128<<10, h.size("reserve"), "a short test keeps a small directory")
		for range 30 {
			h.takeSpace()
			h.open()
			require.NoError(t, h.broker.Close())
		}
		require.Greater(t, h.size("reserve"), int64(96<<10))
	})
}

func TestReserveTakesNoMemoryOnUnlimitedFakeDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := log.NewMemFS()
		h := &host{t: t, cfg: samsa.Config{FS: logtest.NewDisk(memory), Dir: "data"}}
		h.open()
		require.Less(t, memory.Used(), h.size("reserve"))
	})
}

func TestOpenTransactionDoesNotBlockRetentionOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.open(samsa.TopicConfig{Name: "events", Retention: time.Minute})
		transactor, err := h.client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		require.NoError(t, transactor.Do(h.ctx(), func(tx *samsa.Tx) error {
			require.NoError(t, tx.Send(samsa.Record{Topic: "events"}))
			require.NoError(t, tx.Flush())
			h.fill("events", 5)
			h.keepDiskFull()
			return nil
		}))
		time.Sleep(3 * time.Minute)
		require.Less(t, h.size("events-0"), int64(valueBytes))
	})
}

func TestOperatorFreesFullDiskThroughTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.open(samsa.TopicConfig{Name: "altered"}, samsa.TopicConfig{Name: "deleted"})
		h.fill("altered", 5)
		h.fill("deleted", 5)
		h.keepDiskFull()
		require.NoError(t, h.client.AlterTopic(h.ctx(), samsa.TopicConfig{Name: "altered", Retention: time.Minute}))
		require.NoError(t, h.client.DeleteTopic(h.ctx(), "deleted"))
		time.Sleep(3 * time.Minute)
		require.Less(t, h.size("")-h.size("reserve")-h.size("__cluster"), int64(valueBytes))
	})
}

func TestAllReplicasExpireRecordsOnFullDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "events", Retention: 2 * time.Minute}))
		producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{DeliveryTimeout: 30 * time.Second})
		require.NoError(t, err)
		h := &host{t: t, producer: producer}
		h.fill("events", 5)
		synctest.Wait()
		for _, id := range cluster.Brokers() {
			cluster.Disk(id).Limit(cluster.Disk(id).Used())
		}
		_, err = h.send("events", "rejected")
		require.Error(t, err)
		require.NoError(t, cluster.KillAll())
		for _, id := range cluster.Brokers() {
			go cluster.Restart(h.ctx(), id)
		}
		time.Sleep(4 * time.Minute)
		for _, id := range cluster.Brokers() {
			h.cfg = samsa.Config{FS: cluster.Disk(id), Dir: "samsa"}
			require.Less(t, h.size("events-0"), int64(valueBytes), "broker %d", id)
		}
	})
}

func TestDiskLimitRejectsRecordsAndDeletesNothingEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.cfg.DiskLimit = 16 << 20
		h.open(samsa.TopicConfig{Name: "events", Retention: 10 * time.Minute})
		acked := 0
		for ; ; acked++ {
			if _, err := h.send("events", fmt.Sprint(acked)); err != nil {
				require.ErrorContains(t, err, "disk full")
				break
			}
		}
		require.Greater(t, acked*valueBytes, 9<<20) // 1 MiB stays free, and 4 MiB are for handlers
		h.restart()
		h.requireCritical()
		_, err := h.send("events", "rejected")
		require.ErrorContains(t, err, "disk full")
		require.LessOrEqual(t, h.size(""), h.cfg.DiskLimit)
		_, count := h.read("events")
		require.Equal(t, acked, count)

		time.Sleep(12 * time.Minute)
		h.fill("events", 1)
	})
}

func TestCompactedTopicStaysWithinDiskLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.disk.Limit(-1)
		h.open(samsa.TopicConfig{Name: "state", Compact: true})
		h.fill("state", 280)
		h.cfg.DiskLimit = 16 << 20
		require.Greater(t, h.size(""), h.cfg.DiskLimit)
		h.restart()
		want := h.fill("state", 280)
		require.LessOrEqual(t, h.size(""), h.cfg.DiskLimit)
		got, _ := h.read("state")
		require.Equal(t, want, got)
	})
}

func TestOpenRejectsTinyDiskLimit(t *testing.T) {
	_, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, DiskLimit: 1 << 20})
	require.ErrorContains(t, err, "DiskLimit is 1048576")
}

func TestOpenRejectsDiskLimitInMemory(t *testing.T) {
	_, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, DiskLimit: 16 << 20})
	require.ErrorContains(t, err, "set Dir, or use MemoryLimit")
}
