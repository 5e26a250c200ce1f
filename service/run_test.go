package service

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

func TestRunStopsInOrderAndBacksUpEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storetest.Memory()
		f := openFixture(t, Config{Backup: store, BackupInterval: time.Hour})
		get := f.serveOnPipes(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			<-f.stopping.Done()
			time.Sleep(2 * time.Second)
			if f.get("ready").Code != 503 || f.get("live").Code != 200 || inbox.Send(r.Context(), f.App, "request") != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
			time.Sleep(time.Second)
		}))
		Handle(f.App, "copy", inbox, func(ctx context.Context, s string) error {
			time.Sleep(4 * time.Second)
			return outbox.Send(ctx, f.App, s)
		})
		f.Go("farewell", func(ctx context.Context) error {
			own, err := f.Client().NewProducer(samsa.ProducerConfig{Linger: 20 * time.Second})
			if err != nil {
				return err
			}
			<-ctx.Done()
			ctx = context.WithoutCancel(ctx)
			rec, _ := outbox.Record("unflushed")
			own.SendAsync(ctx, rec, nil)
			return outbox.Send(ctx, f.App, "task")
		})
		stop, status := f.goRun(), make(chan int, 1)
		go func() { status <- get("/") }()
		time.Sleep(time.Minute)
		f.requireGet("ready", 200, "ok")
		require.NoError(t, stop())
		require.Equal(t, 200, <-status)
		require.ErrorIs(t, inbox.Send(t.Context(), f.App, "late"), samsa.ErrClosed)
		require.LessOrEqual(t, strings.Count(f.logged(), "\n"), 5, f.logged())

		restored := openFixture(t, Config{Backup: store})
		require.Equal(t, []string{"request", "task", "unflushed"}, restored.values(outbox))
	})
}

func TestRunLimitsPartsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, release := storetest.Memory(), make(chan struct{})
		defer close(release)
		f := openFixture(t, Config{Backup: store, BackupInterval: time.Hour})
		go f.serveOnPipes(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))("/")
		f.Go("stuck", func(context.Context) error { <-release; return nil })
		stop := f.goRun()
		time.Sleep(time.Minute)
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		begun := time.Now()
		err := stop()
		require.Less(t, time.Since(begun), 25*time.Second)
		require.ErrorContains(t, err, `HTTP server "pipe": requests were cut off`)
		require.ErrorContains(t, err, `task "stuck": it did not stop`)
		require.Equal(t, []string{"a"}, openFixture(t, Config{Backup: store}).values(inbox))
	})
}

func TestRunNamesTheCauseOfItsFailure(t *testing.T) {
	task := func(fn func(*App)) func(*App) {
		return func(a *App) { a.Go("x", func(context.Context) error { fn(a); return nil }) }
	}
	handler := func(topic Topic[string], options ...HandlerOption) func(*App) {
		return func(a *App) { Handle(a, "x", topic, ignoreValue, options...) }
	}
	for want, register := range map[string]func(*App){
		`task "x": context canceled`:                             func(a *App) { a.Go("x", func(context.Context) error { return context.Canceled }) },
		`task "x": panic in its function: boom`:                  task(func(*App) { panic("boom") }),
		`task "x": it called runtime.Goexit`:                     task(func(*App) { runtime.Goexit() }),
		`task "x": the function is nil`:                          func(a *App) { a.Go("x", nil) },
		`group "x": the function is nil`:                         func(a *App) { Handle(a, "x", inbox, nil) },
		`group "x": it was registered after Run`:                 task(handler(inbox)),
		`group "mail": it is registered twice`:                   func(a *App) { Handle(a, "mail", outbox, ignoreValue) },
		`group "x": option 1 is nil`:                             handler(inbox, nil),
		`group "x": an option changes Group`:                     handler(inbox, func(c *handle.Config) { c.Group = "mail" }),
		`service.LongJobs has set it, give that at most 24 days`: handler(inbox, LongJobs(longestJobs+1)),
		`bad ConsumerConfig: SessionTimeout`:                     handler(inbox, func(c *handle.Config) { c.Consumer.SessionTimeout = 25 * 24 * time.Hour }),
		`group "x": handle: bad Config: Workers`:                 handler(inbox, func(c *handle.Config) { c.Workers = -1 }),
		`"inbox" differ in Settings`:                             handler(inbox.With(samsa.TopicConfig{Partitions: 2})),
		`Settings.Name is "other"`:                               handler(outbox.With(samsa.TopicConfig{Name: "other"})),
		`Retention is`:                                           handler(outbox.With(samsa.TopicConfig{Retention: 30})),
		`group "x": topic "a b"`:                                 handler(JSON[string]("a b", nil)),
		`HTTP server: the server is nil`:                         func(a *App) { a.Serve(nil) },
		`HTTP server "no port": listen`:                          func(a *App) { a.Serve(&http.Server{Addr: "no port"}) },
		`client: closed`:                                         task(func(a *App) { a.Client().Close() }),
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{})
			Handle(f.App, "mail", inbox, ignoreValue)
			register(f.App)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.ErrorContains(t, f.Run(ctx), want)
			require.NoError(t, ctx.Err(), want)
			require.ErrorIs(t, f.Broker().Ready(ctx), samsa.ErrClosed, want)
			require.ErrorContains(t, f.Run(ctx), "open another App")
		})
	}
}

func TestRunEndsWithAFailedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMemFS()
		f := openFixture(t, Config{Dir: "data", Broker: samsa.Config{FS: failingSyncFS{disk, time.Now().Add(time.Minute)}}, Backup: storetest.Memory()})
		Handle(f.App, "mail", inbox, ignoreValue)
		time.AfterFunc(2*time.Minute, func() { inbox.Send(t.Context(), f.App, "a") })
		err := f.Run(t.Context())
		require.ErrorContains(t, err, "service: broker: samsa: broker 1 stopped")
		require.ErrorIs(t, err, syscall.EIO)
	})
}

// A failingSyncFS fails each fsync of a file after a given time.
type failingSyncFS struct {
	*vfs.MemFS
	after time.Time
}

func (d failingSyncFS) Create(name string) (vfs.File, error) { return d.wrap(d.MemFS.Create(name)) }
func (d failingSyncFS) Open(name string) (vfs.File, error)   { return d.wrap(d.MemFS.Open(name)) }

func (d failingSyncFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return failingSyncFile{f, d.after}, nil
}

type failingSyncFile struct {
	vfs.File
	after time.Time
}

func (f failingSyncFile) Sync() error {
	if time.Now().After(f.after) {
		return syscall.EIO
	}
	return f.File.Sync()
}

func TestAppOnAClientBacksUpAndLeavesItOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, store := samsatest.Setup(t), storetest.Memory()
		f := openFixture(t, Config{Client: c.Client(), Backup: store, BackupInterval: time.Hour})
		Handle(f.App, "copy", inbox, func(ctx context.Context, s string) error {
			deadline, _ := ctx.Deadline()
			return outbox.Send(ctx, f.App, s+time.Until(deadline).String())
		})
		require.NoError(t, inbox.Send(t.Context(), f.App, "within "))
		c.Go(t, f.Run)
		c.WaitIdle(t)
		require.NoError(t, f.Close())
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "later"}))
		require.Equal(t, []string{"within 1m0s"}, openFixture(t, Config{Backup: store}).values(outbox))
	})
}

func TestCloseWithoutRunReportsBadRegistrations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		f.Go("x", nil)
		require.ErrorIs(t, f.Close(), errNilFunction)
		Handle(f.App, "late", inbox, ignoreValue)
		require.Contains(t, f.logged(), errLate.Error())
	})
}

func TestResourceOpensOnceAndRetriesAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		f, opens, closes := openFixture(t, Config{}), 0, 0
		get := func(ctx context.Context) (int, error) {
			return resource(ctx, f.App, key{}, func(ctx context.Context) (int, error) {
				if opens++; opens == 1 {
					return 0, io.EOF
				}
				time.Sleep(time.Minute)
				return opens, ctx.Err()
			}, func(int) error { closes++; return nil })
		}
		_, err := get(t.Context())
		require.ErrorIs(t, err, io.EOF)
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = get(impatient)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		value, err := get(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, value)
		require.NoError(t, f.Close())
		require.Equal(t, 1, closes)
		_, err = get(t.Context())
		require.ErrorIs(t, err, samsa.ErrClosed)
	})
}
