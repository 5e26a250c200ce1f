package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A distantStore takes a while to create an object.
type distantStore struct{ backup.Store }

func (s distantStore) Create(ctx context.Context, name string, data []byte) error {
	sleep.For(ctx, 30*time.Millisecond)
	return s.Store.Create(ctx, name, data)
}

var (
	stopOrders   = service.JSON("orders", func(s string) string { return s }).With(samsa.TopicConfig{Partitions: 2})
	stopReceipts = service.JSON[string]("receipts", nil).With(samsa.TopicConfig{Partitions: 1})
)

// runLoadedApp runs an App that sends records and jobs, and handles them in transactions.
func runLoadedApp(t *testing.T, cfg service.Config) (stop func() error) {
	app, err := service.Open(t.Context(), cfg)
	require.NoError(t, err)
	service.HandleState(app, "billing", stopOrders, service.JSONState[int]("totals"), func(ctx context.Context, order string, total *int) error {
		*total++
		return stopReceipts.Send(ctx, app, order)
	})
	app.Go("orders", func(ctx context.Context) error {
		for i := 0; sleep.For(ctx, 200*time.Millisecond); i++ {
			_ = stopOrders.Send(ctx, app, fmt.Sprint(i%5), service.ID(fmt.Sprint(rand.Int64()))) // a restart may interrupt it
		}
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- app.Run(ctx) }()
	return sync.OnceValue(func() error { cancel(); return <-result })
}

// Each function runs one of three brokers with a backup, as a kind of program does.
var brokerPrograms = map[string]func(*testing.T, samsa.Config, backup.Store) (stop func(context.Context) error){
	"App": func(t *testing.T, cfg samsa.Config, store backup.Store) func(context.Context) error {
		stop := runLoadedApp(t, service.Config{Broker: cfg, Backup: store, Logger: cfg.Logger})
		return func(context.Context) error { return stop() }
	},
	"serve": func(t *testing.T, cfg samsa.Config, store backup.Store) func(context.Context) error {
		in, err := host.Open(t.Context(), host.Config{Options: &host.Options{BackupInterval: time.Second}, Store: store, Logger: cfg.Logger}, cfg, nil)
		require.NoError(t, err)
		var starting sync.WaitGroup
		starting.Go(func() { assert.NoError(t, errorOf(in.Start(t.Context()))) })
		return func(ctx context.Context) error {
			starting.Wait()
			return in.Shutdown(ctx)
		}
	},
	"Run and Shutdown": func(t *testing.T, cfg samsa.Config, store backup.Store) func(context.Context) error {
		broker, err := samsa.Open(t.Context(), cfg)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = backup.Run(ctx, broker.Client(), store, backup.Config{}) })
		return func(ctx context.Context) error {
			cancel()
			defer running.Wait()
			return broker.Shutdown(ctx)
		}
	},
}

func TestRollingRestartUnderLoadLogsNoError(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, run := range brokerPrograms {
		for seed := range uint64(sample.Of(20)) {
			t.Run(fmt.Sprintf("%s/%d", name, seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var logged lockedBuffer
					logger := slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
					random, network, store := rand.New(rand.NewPCG(seed, 0)), transport.NewNetwork(), distantStore{storetest.Memory()}
					voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
					var configs []samsa.Config
					var stops []func(context.Context) error
					for _, v := range voters {
						disk := logtest.NewDisk(log.NewMemFS())
						disk.Delay(time.Duration(1+random.IntN(20)) * time.Millisecond)
						cfg := samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, FS: disk, Logger: logger}
						configs, stops = append(configs, cfg), append(stops, run(t, cfg, store))
					}
					stop := func(i int) {
						ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
						defer cancel()
						assert.NoError(t, stops[i](ctx))
					}
					client, err := samsa.Dial(t.Context(), samsa.DialConfig{Transport: network, Addrs: []string{"a", "b", "c"}, Logger: logger})
					require.NoError(t, err)
					stopLoad := runLoadedApp(t, service.Config{Client: client, Backup: store, Logger: logger})
					time.Sleep(5 * time.Second)
					for i := range 3 {
						stop(i)
						stops[i] = run(t, configs[i], store)
						for time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond); len(client.Cluster().UnderReplicated) > 0; {
							time.Sleep(100 * time.Millisecond)
						}
					}
					assert.NoError(t, stopLoad())
					assert.NoError(t, client.Close())
					for i := range stops {
						stop(i)
					}
					time.Sleep(5 * time.Second) // the last writer releases its lease
					require.NotContains(t, logged.String(), "level=ERROR")
				})
			})
		}
	}
}
