package bulkwork

import (
	"context"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestMain(m *testing.M) { sample.RunOnOneThread(m) }

func TestLiveTrafficBesideBulkWork(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name string

		// prepare runs while links and disks take no time. It returns the bulk work.
		prepare func(*shop) (work func())

		// These limit a send, a handler's latency and a read. A full batch occupies a link for 42 ms. The
		// figures vary with the order of goroutines, so the limits are about twice the worst ones.
		median, p95 time.Duration
	}{
		{"nothing", prepareNothing, 10 * ms, 10 * ms},
		{"backlog", prepareBacklog, 20 * ms, 30 * ms},
		{"replay", prepareReplay, 250 * ms, 700 * ms},
		{"returning broker", prepareReturn, 85 * ms, 250 * ms},
		{"reassignment", prepareReassignment, 45 * ms, 170 * ms},
		{"backup", prepareBackup, 85 * ms, 300 * ms},
		{"restore", prepareRestore, 210 * ms, 680 * ms},
		{"import", prepareImport(samsa.ProducerConfig{}), 570 * ms, 1700 * ms},
		{"import with a small buffer", prepareImport(samsa.ProducerConfig{BufferBytes: 1 << 20}), 125 * ms, 260 * ms},
		{"deletion", prepareDeletion, 10 * ms, 10 * ms},
		{"compaction", prepareCompaction, 10 * ms, 10 * ms},
		{"index rebuild", prepareIndexRebuild, 10 * ms, 10 * ms},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sh := newShop(newSite(t))
				work := tt.prepare(sh)
				sh.slowDown()
				sh.measureDuring(func() { time.Sleep(500 * ms) }) // the first records of a producer are slower

				var took time.Duration
				measured := sh.measureDuring(func() {
					began := time.Now()
					work()
					took = time.Since(began)
				})
				t.Logf("the work took %v", took.Round(ms))
				require.GreaterOrEqual(t, len(measured.sends), 25, "the work must last for a sample")
				check := func(name string, times []time.Duration) {
					median := percentile(times, 50)
					p95 := percentile(times, 95)
					t.Logf("%-8s median %5.1f ms, p95 %5.1f ms", name, median.Seconds()*1e3, p95.Seconds()*1e3)
					assert.LessOrEqual(t, median, tt.median, "median %s", name)
					assert.LessOrEqual(t, p95, tt.p95, "p95 of %s", name)
				}
				check("send", measured.sends)
				check("handler", measured.handlers)
				check("read", measured.reads)
			})
		})
	}
}

func prepareNothing(*shop) func() {
	return func() { time.Sleep(time.Second) }
}

// The live handler itself works off an import in one of its partitions.
func prepareBacklog(sh *shop) func() {
	recs := make([]samsa.Record, 5000)
	for i := range recs {
		var err error
		recs[i], err = orders.Record(order{Customer: sh.newCustomer(true), Imported: true})
		require.NoError(sh, err)
	}
	sh.sendAll(samsa.ProducerConfig{}, recs)
	return func() {
		sh.await("the backlog", func() bool { return sh.imported.Load() >= int64(len(recs)) })
	}
}

func createBulkTopic(sh *shop, cfg samsa.TopicConfig) {
	cfg.Name = bulkTopic
	cfg.Partitions = 6
	require.NoError(sh, sh.client.CreateTopic(sh.Context(), cfg))
}

// A new handler reads a topic from its start.
func prepareReplay(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{})
	total := sh.fill(math.MaxInt)
	return func() {
		var handled atomic.Int64
		sh.run(func(app *service.App) {
			service.Handle(app, "funnel", clicks, func(context.Context, click) error {
				handled.Add(1)
				return nil
			})
		})
		sh.await("the replay", func() bool { return handled.Load() >= int64(total) })
	}
}

func prepareReturn(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{})
	sh.kill(3)
	time.Sleep(15 * time.Second)
	sh.fill(math.MaxInt)
	return func() {
		sh.open(3)
		require.NoError(sh, sh.brokers[3].InSync(sh.Context()))
	}
}

// Every partition gains a third replica.
func prepareReassignment(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{Replicas: 2})
	partitions := unexported.KnownPartitions(sh.client, bulkTopic)
	reassign := func(replicas ...samsa.BrokerID) {
		for _, p := range partitions {
			require.NoError(sh, sh.client.Reassign(sh.Context(), bulkTopic, p.ID(), replicas))
		}
		for _, p := range partitions {
			require.NoError(sh, p.AwaitReassigned(sh.Context()))
		}
	}
	reassign(1, 2)
	sh.fill(math.MaxInt)
	return func() { reassign(1, 2, 3) }
}

func prepareBackup(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{})
	sh.fill(math.MaxInt)
	return func() {
		_, err := backup.Once(sh.Context(), sh.client, storetest.Memory(), backup.Config{})
		require.NoError(sh, err)
	}
}

func prepareRestore(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{})
	total := sh.fill(math.MaxInt)
	store := storetest.Memory()
	_, err := backup.Once(sh.Context(), sh.client, store, backup.Config{Topics: []string{bulkTopic}})
	require.NoError(sh, err)
	return func() {
		cfg := backup.RestoreConfig{Rename: map[string]string{bulkTopic: "restored"}, NewIDs: true}
		_, err := backup.Restore(sh.Context(), sh.client, store, cfg)
		require.NoError(sh, err)
		sh.Cleanup(func() { require.Equal(sh, total, sh.countRecords("restored")) })
	}
}

// A producer sends to another topic as fast as it can.
func prepareImport(cfg samsa.ProducerConfig) func(*shop) func() {
	return func(sh *shop) func() {
		createBulkTopic(sh, samsa.TopicConfig{})
		recs := sh.newClicks(math.MaxInt)
		return func() { sh.sendAll(cfg, recs) }
	}
}

// A topic is deleted, and each of its segments takes as long to remove as a gigabyte on ext4. The application
// creates another topic meanwhile, which needs the brokers' role loops.
func prepareDeletion(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{SegmentBytes: 1 << 20})
	sh.fill(math.MaxInt)
	full := sh.disks[1].Used()
	sh.delayBulkCalls(logtest.Remove, ".log", 300*time.Millisecond)
	return func() {
		began := time.Now()
		require.NoError(sh, sh.client.DeleteTopic(sh.Context(), bulkTopic))
		require.NoError(sh, sh.client.CreateTopic(sh.Context(), samsa.TopicConfig{Name: "visits"}))
		require.Less(sh, time.Since(began), 300*time.Millisecond)
		sh.await("the removal", func() bool { return sh.disks[1].Used() < full-bulkBytes*3/4 })
	}
}

// Every replica compacts its log to a small part.
func prepareCompaction(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{Compact: true, SegmentBytes: 1 << 20, MinCompactionLag: time.Minute})
	sh.fill(100)
	full := sh.disks[1].Used()
	sh.delayBulkCalls(logtest.Read, "", 20*time.Millisecond)
	sh.await("the start of the compaction", func() bool { return sh.disks[1].Used() < full-bulkBytes/20 })
	return func() {
		sh.await("the compaction", func() bool { return sh.disks[1].Used() < full-bulkBytes/2 })
	}
}

// The first lookup in a compacted topic builds its key index from the log, as a lookup does after damage.
func prepareIndexRebuild(sh *shop) func() {
	createBulkTopic(sh, samsa.TopicConfig{Compact: true})
	sh.fill(math.MaxInt)
	sh.delayBulkCalls(logtest.Read, "", 20*time.Millisecond)
	router := unexported.Router(sh.client)
	return func() {
		for _, p := range unexported.KnownPartitions(sh.client, bulkTopic) {
			id, err := router.ResolvePartition(sh.Context(), bulkTopic, p.ID())
			require.NoError(sh, err)
			query := cluster.KeyQuery{MinOffset: cluster.HighWatermark, Keys: [][]byte{[]byte("0")}}
			_, err = router.Keys().LookUp(sh.Context(), bulkTopic, id, query)
			require.NoError(sh, err)
		}
	}
}
