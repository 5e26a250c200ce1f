package manual

import (
	"path/filepath"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
)

// workQueueTest is completed by all Go blocks of the page about work queues.
const workQueueTest = `package page

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

type Job struct{ Tenant, File string }

type worker func(context.Context, Job) error

func start(t *testing.T, c *samsatest.Cluster, register func(*service.App)) *service.App {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client()})
	require.NoError(t, err)
	register(app)
	c.Go(t, app.Run)
	return app
}

// counting returns a worker that takes d, and counts the calls for the tenants with a prefix, and those that finish.
func counting(d time.Duration, tenant string) (work worker, started, finished *atomic.Int64) {
	started, finished = new(atomic.Int64), new(atomic.Int64)
	return func(ctx context.Context, j Job) error {
		if strings.HasPrefix(j.Tenant, tenant) {
			started.Add(1)
			defer func() {
				if ctx.Err() == nil {
					finished.Add(1)
				}
			}()
		}
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}, started, finished
}

func send(t *testing.T, app *service.App, topic service.Topic[Job], tenant string, n int) {
	for i := range n {
		require.NoError(t, topic.Send(t.Context(), app, Job{tenant, fmt.Sprint(i)}))
	}
}

func TestWorkQueue(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *samsatest.Cluster){
		"kept": testKept, "long": testLong, "priorities": testPriorities, "tenants": testTenants, "merging": testMerging,
		"unique": testUnique, "last attempt": testLastAttempt, "depth": testDepth,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, samsatest.SetupConfig(t, samsatest.Config{Brokers: 1})) })
		})
	}
}

func testKept(t *testing.T, c *samsatest.Cluster) {
	send(t, start(t, c, func(app *service.App) { app.Sends(uploads) }), uploads, "ann", 10)
	time.Sleep(8 * 24 * time.Hour)
	work, _, finished := counting(time.Second, "ann")
	start(t, c, func(app *service.App) { addUploads(app, work) })
	time.Sleep(3 * time.Minute)
	require.EqualValues(t, 10, finished.Load())
	partitions, err := c.Client().Topic("uploads").Partitions(t.Context())
	require.NoError(t, err)
	for _, p := range partitions {
		first, end, err := p.Bounds(t.Context())
		require.NoError(t, err)
		require.Equal(t, end.Offset, first)
	}
}

func testLong(t *testing.T, c *samsatest.Cluster) {
	work, started, finished := counting(25*time.Minute, "ann")
	register := func(app *service.App) { addEncoder(app, work) }
	send(t, start(t, c, register), videos, "ann", 12)
	time.Sleep(time.Minute)
	start(t, c, register)
	time.Sleep(25 * time.Minute)
	require.EqualValues(t, 12, finished.Load())
	require.EqualValues(t, 12, started.Load())
}

func testUnique(t *testing.T, c *samsatest.Cluster) {
	app := start(t, c, func(app *service.App) {
		addConverter(app, func(_ context.Context, _ Job, pages *int) error {
			time.Sleep(30 * time.Second)
			*pages++
			return nil
		})
	})
	go convertAndWait(t.Context(), app, Job{File: "report"})
	time.Sleep(10 * time.Second)
	for want := 1; want <= 2; want++ {
		status, err := convertAndWait(t.Context(), app, Job{File: "report"})
		require.NoError(t, err)
		require.Equal(t, service.JobDone, status)
		pages, _, err := pageCounts.Get(t.Context(), app, "report")
		require.NoError(t, err)
		require.Equal(t, want, pages)
	}
}

func testLastAttempt(t *testing.T, c *samsatest.Cluster) {
	send(t, start(t, c, func(app *service.App) { app.Sends(prints) }), prints, "late", 1)
	time.Sleep(time.Hour)
	var calls, failures atomic.Int64
	app := start(t, c, func(app *service.App) {
		addPrinter(app, func(context.Context, Job) error {
			calls.Add(1)
			return errors.New("out of paper")
		}, func(Job, error) { failures.Add(1) })
	})
	send(t, app, prints, "ann", 1)
	time.Sleep(time.Minute)
	require.EqualValues(t, 5, calls.Load())
	require.EqualValues(t, 2, failures.Load())
}

func testDepth(t *testing.T, c *samsatest.Cluster) {
	work, _, _ := counting(20*time.Minute, "ann")
	app := start(t, c, func(app *service.App) { addEncoder(app, work) })
	send(t, app, videos, "ann", 3000)
	time.Sleep(time.Minute)
	n, err := depth(t.Context(), app, "encode")
	require.NoError(t, err)
	require.Equal(t, 3000, n)
}

func testPriorities(t *testing.T, c *samsatest.Cluster) {
	work, _, finished := counting(time.Second, "urgent")
	app := start(t, c, func(app *service.App) { addMail(app, work) })
	send(t, app, bulkMail, "bulk", 500)
	time.Sleep(5 * time.Second)
	send(t, app, urgentMail, "urgent", 10)
	time.Sleep(1100 * time.Millisecond)
	require.EqualValues(t, 10, finished.Load())
}

func testTenants(t *testing.T, c *samsatest.Cluster) {
	work, _, finished := counting(time.Second, "small")
	app := start(t, c, func(app *service.App) { service.Handle(app, "export", exports, work) })
	send(t, app, exports, "large", 2000)
	for i := range 30 { // some share the large tenant's partition
		send(t, app, exports, fmt.Sprint("small", i), 1)
	}
	time.Sleep(15 * time.Second)
	require.EqualValues(t, 30, finished.Load())
}

func testMerging(t *testing.T, c *samsatest.Cluster) {
	var runs, lastRun atomic.Int64
	app := start(t, c, func(app *service.App) {
		service.Handle(app, "index", reindexes, func(context.Context, Job) error {
			runs.Add(1)
			lastRun.Store(time.Now().UnixNano())
			return nil
		})
	})
	time.Sleep(time.Second / 2) // a change at the very instant of a due time may or may not replace that job
	var lastChange time.Time
	for range 60 {
		lastChange = time.Now()
		require.NoError(t, reindexSoon(t.Context(), app, Job{File: "report"}))
		time.Sleep(time.Second)
	}
	time.Sleep(20 * time.Second)
	require.InDelta(t, 6, runs.Load(), 1)
	require.GreaterOrEqual(t, lastRun.Load(), lastChange.UnixNano())
}
`

func TestExamplesOfTheWorkQueuePageBehaveAsDescribed(t *testing.T) {
	sample.SkipInPlainRun(t)
	page := readPages(t)[filepath.Join(root, "docs", "start", "work-queue.md")]
	requireTestPasses(t, workQueueTest+joinGoBlocks(page), "TestWorkQueue")
}
