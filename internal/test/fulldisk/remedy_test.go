package fulldisk

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
)

// keepRecords lowers RetentionBytes to the size of n records, and gives the brokers time to apply that.
func (h *host) keepRecords(topic string, n int64) {
	require.NoError(h.t, h.client.AlterTopic(h.ctx(), samsa.TopicConfig{Name: topic, RetentionBytes: n * valueBytes}))
	time.Sleep(time.Minute)
}

func TestLowerRetentionBytesFreesPartitionsSmallerThanASegment(t *testing.T) {
	for name, tt := range map[string]struct {
		partitions        int
		limit, laterLimit int64
	}{"full disk": {2, 0, 0}, "limit": {40, 16 << 20, 0}, "limit added later": {2, 0, 16 << 20}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t)
				if h.cfg.DiskLimit = tt.limit; tt.limit+tt.laterLimit == 0 {
					h.disk.Limit(70 << 20)
				}
				h.open(samsa.TopicConfig{Name: "events", Partitions: tt.partitions})
				for i := 0; ; i++ {
					if _, err := h.send("events", fmt.Sprint(i)); err != nil {
						break
					}
				}
				if tt.laterLimit > 0 {
					h.cfg.DiskLimit = tt.laterLimit
					h.restart()
				}
				h.requireCritical()
				h.keepRecords("events", 2)
				require.True(t, health.Check(h.ctx(), health.Config{Client: h.client}).Healthy())
				_, count := h.read("events")
				require.Equal(t, 2, count)
				h.fill("events", 10)
			})
		})
	}
}

func TestReclaimWithoutAFreeByteKeepsAbortedRecordsHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.open(samsa.TopicConfig{Name: "events"})
		transactor, err := h.client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		abort := errors.New("abort")
		require.ErrorIs(t, transactor.Do(h.ctx(), func(tx *samsa.Tx) error {
			for range 20 {
				h.fill("events", 1)
				require.NoError(t, tx.Send(samsa.Record{Topic: "events"}))
				require.NoError(t, tx.Flush())
			}
			return abort
		}), abort)
		time.Sleep(time.Minute)
		h.keepDiskFull()
		h.keepRecords("events", 1)
		require.Less(t, h.size("events-0"), int64(2*valueBytes))
		h.restart()
		_, count := h.read("events")
		require.Equal(t, 1, count)
	})
}

func TestLowerRetentionBytesFreesAFullFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "events"}))
		producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		disk := cluster.Disk(3)
		h := &host{t: t, client: cluster.Client(), producer: producer, cfg: samsa.Config{FS: disk, Dir: "samsa"}}
		disk.Limit(disk.Used() + 98<<20)
		h.fill("events", 40)
		h.requireCritical()
		h.keepRecords("events", 20)
		require.Less(t, h.size("events-0"), int64(28*valueBytes))
	})
}

func TestDiskFullEndsWhenRecordsFitAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.open(samsa.TopicConfig{Name: "events"})
		time.Sleep(time.Minute)
		h.takeSpace()
		h.sendUntilFull("events")
		h.disk.Limit(h.disk.Used() + 48<<20)
		time.Sleep(2 * time.Minute)
		h.requireCritical()
		h.disk.Limit(h.disk.Used() + 52<<20)
		time.Sleep(time.Minute)
		require.True(t, health.Check(h.ctx(), health.Config{Client: h.client}).Healthy())
		h.fill("events", 1)
	})
}

func TestReclaimThatDoesNotFitNamesTheRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		warnings := h.countWarnings("set RetentionBytes well below that")
		h.open(samsa.TopicConfig{Name: "events"})
		h.fill("events", 80)
		time.Sleep(time.Minute)
		h.keepDiskFull()
		h.keepRecords("events", 40)
		require.EqualValues(t, 1, warnings.Load())
		h.keepRecords("events", 1)
		require.Less(t, h.size("events-0"), int64(2*valueBytes))
	})
}
