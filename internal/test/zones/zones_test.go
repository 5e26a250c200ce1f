package zones

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/transport"
)

const roundTrip = time.Millisecond

type ride struct {
	Rider  string
	SentAt time.Time
}

func topic(name string) service.Topic[ride] {
	// The limits hold for the way in which this hash spreads the riders over the leaders.
	return service.JSON(name, func(r ride) string { return r.Rider }).With(samsa.TopicConfig{KeyHash: samsa.XXHash64})
}

var requested, matched, paid = topic("requested"), topic("matched"), topic("paid")

// A trial is a transport that counts its calls between instances, and collects the rides' latencies.
type trial struct {
	network *transport.Network
	apps    []*service.App

	mu    sync.Mutex
	calls map[string]float64
	waits []time.Duration
}

type countingNode struct {
	transport.Node
	addr  transport.Addr
	trial *trial
}

func (tr *trial) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	node, err := tr.network.Join(addr, h)
	return countingNode{node, addr, tr}, err
}

func (countingNode) ReportsGone() bool { return true }

func (n countingNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	resp, err := n.Node.Call(ctx, to, req)
	name := fmt.Sprint("kind ", req.Kind)
	if slices.ContainsFunc(resp.Data, func(d []byte) bool { return len(d) > 0 }) {
		name += " with records"
	}
	n.trial.mu.Lock()
	defer n.trial.mu.Unlock()
	if to != n.addr {
		n.trial.calls[name]++
	}
	return resp, err
}

func (tr *trial) arrived(_ context.Context, r ride) error {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.waits = append(tr.waits, time.Since(r.SentAt))
	return nil
}

func (tr *trial) take() (map[string]float64, []time.Duration) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	calls, waits := tr.calls, tr.waits
	tr.calls, tr.waits = map[string]float64{}, nil
	return calls, waits
}

func open(t *testing.T, fsync time.Duration, register func(*trial, *service.App)) *trial {
	tr := &trial{network: transport.NewNetwork(), apps: make([]*service.App, 3), calls: map[string]float64{}}
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	var opening, running sync.WaitGroup
	for i, v := range voters {
		for _, other := range voters {
			if other != v {
				tr.network.Delay(transport.Addr(v.Addr), transport.Addr(other.Addr), roundTrip/2)
			}
		}
		opening.Go(func() {
			disk := logtest.NewDisk(vfs.NewMemFS())
			disk.Delay(fsync)
			app, err := service.Open(t.Context(), service.Config{Dir: "data", Logger: slog.New(slog.DiscardHandler),
				Broker: samsa.Config{ID: v.ID, Addr: v.Addr, Voters: voters, Transport: tr, FS: disk}})
			if err != nil {
				panic(err)
			}
			tr.apps[i] = app
			register(tr, app)
			running.Go(func() { _ = app.Run(t.Context()) })
		})
	}
	opening.Wait()
	t.Cleanup(running.Wait)
	return tr
}

// drive sends rides from random instances at random times, and waits a second for the last one.
func (tr *trial) drive(t *testing.T, rides int, apart time.Duration) {
	random := rand.New(rand.NewPCG(1, uint64(rides)))
	var sending sync.WaitGroup
	for range rides {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(apart)))
		r, app := ride{fmt.Sprint(random.Uint64()), time.Now()}, tr.apps[random.IntN(3)]
		sending.Go(func() {
			if err := requested.Send(t.Context(), app, r); err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	time.Sleep(time.Second)
}

// A row is a load, with its limits: requests per ride, and the median latency in round trips. They leave a margin for the
// placement of leaders and the order of goroutines.
type row struct {
	perSecond         int
	fsync             time.Duration
	requests, latency float64
}

func measure(t *testing.T, register func(*trial, *service.App), rows ...row) {
	for _, r := range rows {
		t.Run(fmt.Sprint(r.perSecond, " per second, fsync ", r.fsync), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr := open(t, r.fsync, register)
				tr.drive(t, 90, time.Second) // creates the topics, and lets the leaders settle
				tr.take()
				rides := max(400, r.perSecond)
				tr.drive(t, rides, time.Second/time.Duration(r.perSecond))
				calls, waits := tr.take()
				if len(waits) != rides {
					t.Fatalf("%d of %d rides arrived", len(waits), rides)
				}
				slices.Sort(waits)
				requests, kinds := 0.0, ""
				for _, name := range slices.Sorted(maps.Keys(calls)) {
					n := calls[name] / float64(rides)
					if requests += n; n >= 0.1 {
						kinds += fmt.Sprintf("; %s: %.1f", name, n)
					}
				}
				latency := float64(waits[rides/2]) / float64(roundTrip)
				t.Logf("%.1f requests (limit %.1f), latency %.1f (limit %.1f)%s", requests, r.requests, latency, r.latency, kinds)
				if requests > r.requests || latency > r.latency {
					t.Fail()
				}
			})
		})
	}
}

const fastDisk, networkDisk = 100 * time.Microsecond, 2 * time.Millisecond

// From Send until a handler has the record.
func TestSend(t *testing.T) {
	measure(t, func(tr *trial, app *service.App) { service.Handle(app, "matching", requested, tr.arrived) },
		row{20, fastDisk, 7.5, 2}, row{20, networkDisk, 8, 4}, row{1000, networkDisk, 5.2, 6})
}

// The same through two handlers that each pass the record on exactly once.
func TestChainOfThreeHandlers(t *testing.T) {
	measure(t, func(tr *trial, app *service.App) {
		service.Handle(app, "matching", requested, func(ctx context.Context, r ride) error { return matched.Send(ctx, app, r) })
		service.Handle(app, "payment", matched, func(ctx context.Context, r ride) error { return paid.Send(ctx, app, r) })
		service.Handle(app, "notification", paid, tr.arrived)
	}, row{20, fastDisk, 32, 11}, row{20, networkDisk, 38, 27}, row{1000, networkDisk, 13, 49})
}

func TestHandlersOfAKilledInstancePauseUntilItsSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := open(t, fastDisk, func(tr *trial, app *service.App) { service.Handle(app, "matching", requested, tr.arrived) })
		tr.drive(t, 90, time.Second)
		time.Sleep(5 * time.Second) // so that no ride is repeated
		tr.take()
		tr.network.Detach("c")
		tr.apps[2] = tr.apps[0]
		tr.drive(t, 1000, 40*time.Millisecond)
		_, waits := tr.take()
		require.Len(t, waits, 1000)
		t.Logf("the longest wait is %v", slices.Max(waits))
		require.Less(t, slices.Max(waits), 20*time.Second)
	})
}
