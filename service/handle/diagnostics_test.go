package handle_test

import (
	"context"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestFailuresAreLoggedWithRateLimit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(10, strconv.Itoa)...)
		cfg := mailGroupConfig("orders")
		cfg.Backoff = func(int) time.Duration { return 25 * time.Second }
		f.startHandlers(cfg, alwaysFail)
		time.Sleep(time.Second)
		f.requireLogged(1, errMailboxFull.Error())
		time.Sleep(80 * time.Second)
		f.requireLogged(2, "handler failed")
		f.requireLogged(1, "suppressed=29")
	})
}

func TestLaterIsLoggedOnlyWithError(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		for logged, err := range []error{nil, errMailboxFull} {
			f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(time.Second, err) })
			f.requireLogged(logged, "handler failed")
		}
	})
}

func TestSlowCallIsLoggedWithRateLimit(t *testing.T) {
	for timeout, quiet := range map[time.Duration]time.Duration{0: 55 * time.Second, 3 * time.Minute: 3 * time.Minute} {
		withFixture(t, func(f *fixture) {
			f.produce(numbered(3, strconv.Itoa)...)
			cfg := mailGroupConfig("orders")
			cfg.Timeout = timeout
			f.startHandlers(cfg, func(context.Context, samsa.Record) error { <-f.Context().Done(); return nil })
			time.Sleep(quiet)
			f.requireLogged(0, "handler has not returned")
			for range 3 {
				time.Sleep(20 * time.Second)
				f.requireLogged(1, `"handler has not returned" group=mail topic=orders partition=0 offset=0`)
			}
		})
	}
}

func TestSlowCallOfDroppedPartitionIsLogged(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		f.startHandlers(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { <-f.Context().Done(); return nil })
		time.Sleep(time.Second)
		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		time.Sleep(75 * time.Second)
		f.requireLogged(1, "handler has not returned")
	})
}

func TestRunInheritsLoggerOfClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t}
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "orders"}}, Logger: slog.New(slog.NewTextHandler(f, nil))})
		f.client = f.cluster.Client()
		f.send("orders", "a")
		runHandlerFor(t, t.Context(), f.client, time.Second, handle.Config{}, rejectingHandler)
		f.requireLogged(1, "record became a dead letter")
	})
}
