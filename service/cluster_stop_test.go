package service

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// In these phases, the stop meets the end of a transaction of the scheduler.
func TestStopOfOneInstanceDoesNotStallTheJobsOfOthers(t *testing.T) {
	sample.Heavy(t)
	const latency = 10 * time.Millisecond
	for _, phase := range []int{8, 9, 11, 26, 27} {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3}), t.Context()
			owner, other := openFixture(t, Config{Client: c.Broker(1).Client()}), openFixture(t, Config{Client: c.Broker(2).Client()})
			require.NoError(t, ledger.Send(ctx, owner.App, "a", ID("first")))
			require.NoError(t, ledger.Send(ctx, other.App, "a", ID("second")))
			for _, id := range []samsa.BrokerID{2, 3} {
				c.Delay(1, id, latency)
			}
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() {
				time.Sleep(time.Duration(phase)*latency/2 + 1)
				owner.Close()
				c.Broker(1).Shutdown(context.Background())
			})
			begun := time.Now()
			for i := range 5 {
				require.NoError(t, ledger.Send(ctx, other.App, "a", ID(fmt.Sprint(i))))
			}
			require.Less(t, time.Since(begun), time.Second, "phase %d", phase)
		})
	}
}

// lastOfThree runs three instances, and stops the other two. It calls register before the last one runs.
func lastOfThree(t *testing.T, register func(*appFixture)) (last *appFixture, stop func() error) {
	network, store := transport.NewNetwork(), storetest.Memory()
	var stops []func() error
	for id := range samsa.BrokerID(3) {
		if last = openFixture(t, Config{Backup: store, Broker: voterOfThree(network, id+1)}); id == 2 {
			register(last)
		}
		stops = append(stops, last.goRun())
	}
	require.NoError(t, ledger.Send(t.Context(), last.App, "a", ID("first")))
	time.Sleep(5 * time.Second)
	require.NoError(t, stops[0]())
	require.NoError(t, stops[1]())
	return last, stops[2]
}

func TestLastInstanceFailsWaitingSendsAndStopsCleanly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var get func(string) int
		f, stop := lastOfThree(t, func(f *appFixture) {
			Handle(f.App, "slow", ledger, func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() })
			HandleState(f.App, "count", inbox, JSONState[int]("counts"), func(context.Context, string, *int) error { return nil })
			f.Cron("tick", "@every 1s", func(ctx context.Context, _ time.Time) error { return inbox.Send(ctx, f.App, "tick") })
			get = f.serveOnPipes(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if err := ledger.Send(r.Context(), f.App, "b", ID(r.FormValue("id"))); err != nil {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
		})
		statuses := make(chan int, 2)
		for _, path := range []string{"/", "/?id=job"} {
			go func() { statuses <- get(path) }()
		}
		synctest.Wait()
		stopped, begun := make(chan error, 1), time.Now()
		go func() { stopped <- stop() }()
		require.Equal(t, []int{503, 503}, []int{<-statuses, <-statuses})
		require.Less(t, time.Since(begun), 5*time.Second)
		require.NoError(t, <-stopped, f.logged())
		require.NotContains(t, f.logged(), "ERROR")
	})
}

func TestLastInstanceReportsTheRecordsThatItDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, stop := lastOfThree(t, func(*appFixture) {})
		rec, _ := ledger.Record("b")
		f.Producer().SendAsync(t.Context(), rec, nil)
		require.ErrorContains(t, stop(), "1 record")
	})
}

// processWithoutCommit leaves a consumer open on the App's client, with a record for its last commit.
func processWithoutCommit(t *testing.T, f *appFixture) {
	consumer, err := f.Client().NewConsumer(samsa.ConsumerConfig{Group: "audit", Topics: []string{"ledger"}, CommitInterval: time.Hour})
	require.NoError(t, err)
	require.NoError(t, ledger.Send(t.Context(), f.App, "b"))
	_, err = consumer.Poll(t.Context(), 1)
	require.NoError(t, err)
	brief, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err = consumer.Poll(brief, 1)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestLastInstanceOnlyLogsALostCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		var apps []*appFixture
		for id := range samsa.BrokerID(3) {
			apps = append(apps, openFixture(t, Config{Broker: voterOfThree(network, id+1)}))
		}
		last := apps[2]
		processWithoutCommit(t, last)
		for _, f := range apps {
			require.NoError(t, f.Close(), f.logged())
		}
		require.Regexp(t, "WARN.*part stopped without its cluster.*commit of group audit", last.logged())
	})
}

func TestAppReportsACommitThatItsRunningClusterHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := logtest.NewDisk(vfs.NewMemFS())
		f := openFixture(t, Config{Broker: samsa.Config{FS: disk}})
		processWithoutCommit(t, f)
		disk.Delay(6 * time.Second)
		time.AfterFunc(5500*time.Millisecond, func() { disk.Delay(0) })
		require.ErrorContains(t, f.Close(), "commit of group audit")
	})
}
