// Totals is an instance of a service with an embedded broker, which adds up payments in a state and in a process. It
// uses only the API of release 0.5.0. The tests build it with that release and with this one.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

var (
	brokers = flag.String("brokers", "", "addresses of all brokers")
	voters  = flag.Int("voters", 1, "how many of the first brokers vote")
	id      = flag.Int("id", 1, "ID of this broker")
	data    = flag.String("data", "", "directory of this broker; the HTTP address is written to DIRECTORY.http")
	_       = flag.String("certs", "", "ignored")
)

type payment struct {
	Account string
	Amount  int
}

type total struct{ Count, Sum int }

// A settlement holds the amounts of payments as pending until its timer fires.
type settlement struct{ Count, Pending, Settled int }

var (
	payments    = service.JSON("payments", accountOf).With(samsa.TopicConfig{Partitions: 3})
	totals      = service.StructState[total]("totals")
	settlements = service.StructState[settlement]("settlements")
)

func accountOf(p payment) string { return p.Account }

func main() {
	check(flag.CommandLine.Parse(os.Args[2:]))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	addrs := strings.Split(*brokers, ",")
	cfg := service.Config{Dir: *data, Broker: samsa.Config{ID: samsa.BrokerID(*id), Logger: slog.Default()}}
	for i, addr := range addrs[:*voters] {
		cfg.Broker.Voters = append(cfg.Broker.Voters, samsa.Voter{ID: samsa.BrokerID(i + 1), Addr: addr})
	}
	app, err := service.Open(ctx, cfg)
	check(err)
	createStates(ctx, app)
	service.HandleState(app, "add", payments, totals, func(_ context.Context, p payment, t *total) error {
		t.Count++
		t.Sum += p.Amount
		return nil
	})
	registerProcess(app)
	app.Go("http", func(ctx context.Context) error { return serveStates(ctx, app) })
	check(app.Run(ctx))
}

// createStates gives the states small segments, because a key index writes its first file when one is full.
func createStates(ctx context.Context, app *service.App) {
	for name, partitions := range map[string]int{totals.Codec.Name: 3, settlements.Codec.Name: 6} {
		check(app.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: name, Partitions: partitions, Compact: true, SegmentBytes: 4 << 10}))
	}
}

// registerProcess sets a timer only for the first pending payment, so a lost timer leaves them pending for good.
func registerProcess(app *service.App) {
	process := service.NewProcess(app, "settle", settlements)
	service.On(process, payments, accountOf, func(ctx context.Context, p payment, s *settlement) error {
		s.Count++
		s.Pending += p.Amount
		if s.Pending > p.Amount {
			return nil
		}
		return service.SetTimer(ctx, "settle", 500*time.Millisecond)
	})
	process.OnTimer("settle", func(_ context.Context, _ string, s *settlement) error {
		s.Settled += s.Pending
		s.Pending = 0
		return nil
	})
}

// serveStates responds to GET /ACCOUNT with the values that State.Get returns.
func serveStates(ctx context.Context, app *service.App) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		account := strings.TrimPrefix(r.URL.Path, "/")
		t, _, totalErr := totals.Get(r.Context(), app, account)
		s, _, settlementErr := settlements.Get(r.Context(), app, account)
		if err := errors.Join(totalErr, settlementErr); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"Total": t, "Settlement": s})
	}))
	if err := os.WriteFile(*data+".http", []byte(listener.Addr().String()), 0o600); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
