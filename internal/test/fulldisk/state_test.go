package fulldisk

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service"
)

type (
	inquiry struct{ Account string }
	balance struct{ Cents int }
)

var (
	inquiries = service.JSON("inquiries", func(i inquiry) string { return i.Account }).With(samsa.TopicConfig{Partitions: 1})
	balances  = service.StructState[balance]("balances")
)

const (
	stateDiskLimit = 16 << 20
	accountsPerRun = 2000 // about as many as an index keeps in memory; see newStateHost
)

func account(i int) string { return fmt.Sprint("account-", i) }

// A stateHost runs an App whose state has the balance i for account i.
type stateHost struct {
	*testing.T
	disk      *logtest.Disk
	diskLimit int64
	app       *service.App
	stop      func()
	accounts  int
	padding   int // the width of a balance in its value
}

// newStateHost returns a host whose handlers have run once, and are not registered any more.
func newStateHost(t *testing.T, diskLimit int64) *stateHost {
	h := &stateHost{T: t, disk: logtest.NewDisk(log.NewMemFS()), diskLimit: diskLimit}
	testhook.KeepBuffering(h.disk)
	h.start(func(context.Context, inquiry, *balance) error { return nil })
	t.Cleanup(func() { h.stop() })
	require.NoError(t, inquiries.Send(t.Context(), h.app, inquiry{account(0)}))
	// Among this many indexes, each keeps few entries in memory.
	require.NoError(t, h.app.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "other", Compact: true, Partitions: 60}))
	require.NoError(t, h.app.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topics.StateOwnerTopic("other")}))
	time.Sleep(11 * time.Second)
	h.stop()
	h.start(nil)
	return h
}

// start runs an App. handler may be nil.
func (h *stateHost) start(handler func(context.Context, inquiry, *balance) error) {
	cfg := service.Config{Dir: "data", Logger: slog.New(slog.DiscardHandler), Broker: samsa.Config{FS: h.disk, DiskLimit: h.diskLimit}}
	app, err := service.Open(h.Context(), cfg)
	require.NoError(h, err)
	if handler != nil {
		service.HandleState(app, "tellers", inquiries, balances, handler)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = app.Run(ctx) }) // a full disk may prevent a clean stop
	h.app = app
	h.stop = func() {
		cancel()
		running.Wait()
	}
	time.Sleep(11 * time.Second)
}

// addAccounts writes straight into the state, until it has that many accounts or a write fails.
func (h *stateHost) addAccounts(total int) error {
	producer, err := h.app.Client().NewProducer(samsa.ProducerConfig{BatchBytes: 8 << 10})
	require.NoError(h, err)
	defer producer.Close()
	for ; h.accounts < total; h.accounts += accountsPerRun {
		recs := make([]samsa.Record, accountsPerRun)
		for i := range recs {
			n := h.accounts + i
			recs[i] = samsa.Record{Topic: "balances", Key: []byte(account(n)), Value: fmt.Appendf(nil, `{"Cents":%*d}`, h.padding, n)}
		}
		ctx, cancel := context.WithTimeout(h.Context(), 5*time.Second)
		_, err := producer.SendAll(ctx, recs)
		cancel()
		if err != nil {
			return err
		}
		synctest.Wait() // for the index
	}
	return nil
}

func (h *stateHost) requireBalances(accounts ...int) {
	h.Helper()
	ctx, cancel := context.WithTimeout(h.Context(), time.Hour)
	defer cancel()
	for _, i := range accounts {
		got, found, err := balances.Get(ctx, h.app, account(i))
		require.NoError(h, err)
		require.True(h, found, account(i))
		require.Equal(h, i, got.Cents)
	}
}

func (h *stateHost) indexFiles() []string {
	dir := filepath.Join("data", "balances-0", "keys")
	names, err := h.disk.ReadDir(dir)
	require.NoError(h, err)
	for i := range names {
		names[i] = filepath.Join(dir, names[i])
	}
	return names
}

// indexedBelow returns the offset at which the index's files end. None may be partial.
func (h *stateHost) indexedBelow() (end int) {
	for _, path := range h.indexFiles() {
		_, err := fmt.Sscanf(filepath.Base(path), "%d-%d.keys", new(int), &end)
		require.NoError(h, err, path)
	}
	return end
}

// loseIndexAndFillDisk leaves no free byte.
func (h *stateHost) loseIndexAndFillDisk() {
	require.NotEmpty(h, h.indexFiles())
	for _, path := range h.indexFiles() {
		require.NoError(h, h.disk.Remove(path))
	}
	h.disk.Limit(h.disk.Used())
}

func TestStateThatReachesDiskLimitCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newStateHost(t, stateDiskLimit)
		h.padding = 100
		require.ErrorContains(t, h.addAccounts(stateDiskLimit), "disk full")
		h.requireBalances(0, h.accounts/2, h.accounts-1)
		require.Greater(t, h.indexedBelow(), h.accounts*9/10, "indexing has outlasted the last merge of all runs")
	})
}

func TestStateIsIndexedDuringTheBackoffOfAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newStateHost(t, 0)
		var merges atomic.Int64
		h.disk.Before(func(op logtest.Op, name string) {
			if op == logtest.Create && filepath.Base(name) == "merge.tmp" {
				merges.Add(1)
			}
		})
		end := h.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "merge.tmp", Every: 1, Err: syscall.ENOSPC, Short: true})
		require.NoError(t, h.addAccounts(6*accountsPerRun))
		time.Sleep(30 * time.Second)
		require.NoError(t, h.addAccounts(16*accountsPerRun))
		require.Greater(t, h.indexedBelow(), 10*accountsPerRun)

		runs := len(h.indexFiles())
		merges.Store(0)
		synctest.Sleep(10 * time.Second)
		require.Positive(t, merges.Load())
		require.LessOrEqual(t, int(merges.Load()), 2*runs, "a retry attempts each merge once")

		end()
		time.Sleep(11 * time.Second)
		require.Less(t, len(h.indexFiles()), runs)
	})
}

func TestStateWithoutIndexCanBeReadAfterAStartOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newStateHost(t, 0)
		require.NoError(t, h.addAccounts(6*accountsPerRun))
		h.stop()
		h.loseIndexAndFillDisk()
		h.start(nil)
		h.requireBalances(0, h.accounts/2, h.accounts-1)
		_, found, err := balances.Get(t.Context(), h.app, "nobody")
		require.NoError(t, err)
		require.False(t, found)
		table, err := balances.Table(t.Context(), h.app)
		require.NoError(t, err)
		require.NoError(t, table.Sync(t.Context()))
		require.Len(t, maps.Collect(table.All()), h.accounts)
		require.Empty(t, h.indexFiles())

		h.disk.Limit(-1)
		time.Sleep(11 * time.Second)
		require.NotEmpty(t, h.indexFiles(), "without any write or lookup")
		h.requireBalances(h.accounts - 2)
	})
}

func TestSlowScanOutlastsRequestsAndDelaysNoOtherPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newStateHost(t, 0)
		require.NoError(t, h.addAccounts(12*accountsPerRun))
		h.stop()
		h.start(nil) // so that no records are cached
		// Only now, because the first index of a start has all the memory, and might need no scan.
		h.loseIndexAndFillDisk()
		h.requireBalances(0)
		h.disk.Before(func(op logtest.Op, name string) {
			if op == logtest.Read && strings.Contains(name, "balances-0") {
				time.Sleep(2 * time.Second)
			}
		})
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := balances.Get(short, h.app, account(h.accounts-1))
		require.ErrorIs(t, err, context.DeadlineExceeded)

		var gets sync.WaitGroup
		var finished atomic.Int64
		for i := range 12 {
			gets.Go(func() {
				if got, _, err := balances.Get(t.Context(), h.app, account(h.accounts-1-i)); err != nil || got.Cents != h.accounts-1-i {
					t.Errorf("Get returned %v, %v", got, err)
				}
				finished.Add(1)
			})
		}
		time.Sleep(6 * time.Second)
		began := time.Now()
		_, _, err = service.StructState[balance]("other").Get(t.Context(), h.app, "nobody")
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)
		require.Zero(t, finished.Load())
		gets.Wait()
		h.disk.Before(nil)
	})
}

func TestHandlerReadsItsStateWithoutIndexOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const asked = 500
		h := newStateHost(t, 0)
		require.NoError(t, h.addAccounts(6*accountsPerRun))
		h.stop()
		diskIsFull := make(chan struct{})
		var right atomic.Int64
		h.start(func(_ context.Context, i inquiry, b *balance) error {
			<-diskIsFull
			if i.Account == account(b.Cents) {
				right.Add(1)
			}
			return nil
		})
		for i := range asked {
			require.NoError(t, inquiries.Send(t.Context(), h.app, inquiry{account(1 + i*h.accounts/asked)}))
		}
		h.loseIndexAndFillDisk()
		close(diskIsFull)
		time.Sleep(5 * time.Second)
		require.EqualValues(t, asked, right.Load())
		require.Empty(t, h.indexFiles())
	})
}
