package service

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// listenOnPipes registers a server that works in a bubble.
func (f *appFixture) listenOnPipes(server *http.Server) *pipeListener {
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	f.registerServer(server, func() error { return server.Serve(l) })
	return l
}

func TestShutdownDelayFailsOnlyReadiness(t *testing.T) {
	for _, byClose := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{Client: samsatest.Setup(t).Client(), Env: []string{"SAMSA_SHUTDOWN_DELAY=1m"}})
			var handled atomic.Int32
			Handle(f.App, "mail", inbox, func(context.Context, string) error { handled.Add(1); return nil })
			l := f.listenOnPipes(&http.Server{Handler: f.Handler()})
			stop := f.goRun()
			conn, _ := l.dial(t.Context(), "", "")
			get := func(path string) (status int, closes bool) {
				io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: pipe\r\n\r\n")
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				require.NoError(t, err)
				io.Copy(io.Discard, resp.Body)
				return resp.StatusCode, resp.Close
			}
			time.Sleep(time.Minute)
			status, closes := get("/ready")
			require.Equal(t, 200, status)
			require.False(t, closes)

			begun, result := time.Now(), make(chan error)
			go func() {
				if byClose {
					f.Close()
				}
				result <- stop()
			}()
			time.Sleep(50 * time.Second)
			status, closes = get("/live")
			require.Equal(t, 200, status)
			require.True(t, closes, "the client's next request must reach another instance")
			conn, _ = l.dial(t.Context(), "", "")
			status, _ = get("/ready")
			require.Equal(t, 503, status)
			f.requireGet("metrics", 200, "samsa_")
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			require.NoError(t, <-result)
			require.EqualValues(t, 1, handled.Load())
			require.Equal(t, time.Minute, time.Since(begun).Truncate(10*time.Second))
			require.NotContains(t, f.logged(), "WARN")
		})
	}
}

func TestShutdownDelayIsOnlyForARunningApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		require.NoError(t, openFixture(t, Config{ShutdownDelay: time.Hour}).Close())

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, openFixture(t, Config{ShutdownDelay: time.Hour}).Run(canceled))

		f := openFixture(t, Config{ShutdownDelay: time.Hour})
		f.Go("x", func(context.Context) error { time.Sleep(2 * time.Minute); return io.EOF })
		stop := f.goRun()
		time.Sleep(time.Minute)
		require.ErrorIs(t, stop(), io.EOF)
		require.Less(t, time.Since(begun), 3*time.Minute)

		_, err := Open(t.Context(), Config{Client: f.Client(), ShutdownDelay: -1})
		require.ErrorContains(t, err, "Config.ShutdownDelay is negative")
	})
}

func TestStopClosesUnusedConnectionsButFinishesRequests(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var protocols http.Protocols
			protocols.SetHTTP1(!http2)
			protocols.SetUnencryptedHTTP2(http2)
			var accepted atomic.Int32
			f := openFixture(t, Config{ShutdownTimeout: 9 * time.Second})
			l := f.listenOnPipes(&http.Server{
				Protocols: &protocols,
				Handler:   http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-f.stopping.Done(); time.Sleep(time.Second / 2) }),
				ConnState: func(_ net.Conn, state http.ConnState) {
					if state == http.StateNew {
						accepted.Add(1)
					}
				},
			})
			stop, result := f.goRun(), make(chan error)
			client := http.Client{Transport: &http.Transport{Protocols: &protocols, DialContext: l.dial}}
			go func() {
				resp, err := client.Get("http://pipe/")
				if err == nil {
					err = resp.Body.Close()
				}
				result <- err
			}()
			time.Sleep(time.Minute)
			unused, _ := l.dial(t.Context(), "", "")
			synctest.Wait()
			require.NoError(t, errors.Join(stop(), <-result))
			_, err := unused.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
			require.EqualValues(t, 2, accepted.Load())
		})
	}
}

func TestUnusedConnsClosesALateConnection(t *testing.T) {
	conns := &unusedConns{conns: make(map[net.Conn]struct{})}
	conns.closeAll()
	late, _ := net.Pipe()
	conns.track(late, http.StateNew)
	require.ErrorIs(t, late.SetDeadline(time.Time{}), io.ErrClosedPipe)
}

const handlersCanceled = "running handlers canceled"

func TestRunningJobsGetAQuarterOfTheShutdownTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		shutdownTimeout, want time.Duration
		option                HandlerOption
	}{
		"default":   {0, 25 * time.Second / 4, func(*handle.Config) {}},
		"long":      {10 * time.Minute, 150 * time.Second, func(c *handle.Config) { c.Timeout = time.Hour }},
		"Grace":     {10 * time.Minute, 20 * time.Second, func(c *handle.Config) { c.Grace = 20 * time.Second }},
		"StopGrace": {10 * time.Minute, 3 * time.Second, func(c *handle.Config) { c.StopGrace = 3 * time.Second }},
		"unlimited": {-1, 10 * time.Second, func(c *handle.Config) { c.Timeout = 0 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{ShutdownTimeout: c.shutdownTimeout})
			started, canceled := make(chan time.Time), make(chan time.Time, 1)
			Handle(f.App, "render", inbox, func(ctx context.Context, _ string) error {
				started <- time.Now()
				<-ctx.Done()
				canceled <- time.Now()
				return ctx.Err()
			}, c.option)
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			stop := f.goRun()
			begun := <-started
			require.NoError(t, stop(), name)
			require.Equal(t, c.want, (<-canceled).Sub(begun), name)
			require.Equal(t, 1, strings.Count(f.logged(), handlersCanceled), name)
			require.Regexp(t, `group=render topic=inbox partition=\d offset=0 `, f.logged(), name)
		})
	}
}

func TestJobThatFinishesDuringALongStopIsNotRepeated(t *testing.T) {
	for _, shutdownTimeout := range []time.Duration{time.Hour, -1} {
		synctest.Test(t, func(t *testing.T) {
			c, started := samsatest.Setup(t), make(chan struct{}, 2)
			open := func() *appFixture {
				f := openFixture(t, Config{Client: c.Client(), ShutdownTimeout: shutdownTimeout})
				Handle(f.App, "render", inbox, func(ctx context.Context, s string) error {
					started <- struct{}{}
					sleep.For(ctx, 5*time.Minute)
					return errors.Join(ctx.Err(), outbox.Send(ctx, f.App, s))
				}, func(c *handle.Config) { c.Timeout = 10 * time.Minute })
				return f
			}
			f := open()
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			stop := f.goRun()
			<-started
			require.NoError(t, stop())
			require.NotContains(t, f.logged(), handlersCanceled)

			f = open()
			f.goRun()
			time.Sleep(time.Minute)
			require.Empty(t, started)
			require.Equal(t, []string{"a"}, f.values(outbox))
		})
	}
}

// The new member must neither wait for the long stop, nor run a key that the stopping member still runs.
func TestRebalanceGivesOnlyGraceUnlessTheInstanceStops(t *testing.T) {
	for _, stopping := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, topic := samsatest.Setup(t), inbox.With(samsa.TopicConfig{Partitions: 2})
			f := openFixture(t, Config{Client: c.Client(), ShutdownTimeout: time.Hour})
			var running, movedWhileRunning atomic.Int32
			Handle(f.App, "render", topic, func(ctx context.Context, _ string) error {
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return ctx.Err()
			}, func(c *handle.Config) { c.Timeout = 0 })
			for key := range strings.SplitSeq("abcdefgh", "") {
				require.NoError(t, topic.Send(t.Context(), f.App, key))
			}
			stop := f.goRun()
			time.Sleep(time.Minute)
			require.EqualValues(t, 8, running.Load())
			if stopping {
				go stop()
			}
			time.Sleep(time.Second)

			next := openFixture(t, Config{Client: c.Client()})
			Handle(next.App, "render", topic, func(context.Context, string) error { movedWhileRunning.Store(running.Load()); return nil })
			next.goRun()
			time.Sleep(25 * time.Second)
			if stopping {
				require.EqualValues(t, 8, running.Load())
				require.NotContains(t, f.logged(), handlersCanceled)
				return
			}
			require.Positive(t, movedWhileRunning.Load())
			require.Less(t, movedWhileRunning.Load(), int32(8))
			require.Equal(t, 1, strings.Count(f.logged(), handlersCanceled))
			require.Contains(t, f.logged(), "grace=10s")
		})
	}
}
