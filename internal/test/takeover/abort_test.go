package takeover

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service"
)

const fenceReason = "the broker in its owner's process is fenced"

// awaitOpenTransaction returns once an instance has a transaction with offsets, and without a verdict.
func (f *fleet) awaitOpenTransaction(id samsa.BrokerID) {
	require.Eventually(f.t, func() bool {
		return slices.ContainsFunc(f.transactions(), func(tx samsa.TransactionInfo) bool {
			return tx.Broker == id && tx.Status == "open" && len(tx.Groups) > 0
		})
	}, 20*time.Second, 10*time.Millisecond)
}

func TestLiveHandlerRepeatsTheTransactionThatAFenceAborts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		fenced, healthy := f.others[0], f.others[1]
		f.startHandlers(0, []service.Topic[event]{results}, fenced)
		f.send(time.Hour)()
		f.awaitOutput()
		f.place(healthy, healthy)
		f.Delay(fenced, healthy, 300*time.Millisecond) // every transaction is old enough for a partition's question
		stop := f.send(500 * time.Millisecond)
		f.Cut(fenced, f.controller)
		time.Sleep(10 * time.Second)
		stop()
		f.awaitOutput()

		require.Contains(t, []int{1, 2}, strings.Count(f.logged(), fenceReason), "one abort for each of its IDs at most")
		require.NotContains(t, f.logged(), "level=ERROR")
		require.NotContains(t, f.logged(), "output discarded")
		f.mu.Lock()
		defer f.mu.Unlock()
		require.Equal(t, f.sent, f.calls, "the handler runs once for each event")
	})
}

func TestBrokerThatDiesBetweenHeartbeatsIsFencedWithinASecond(t *testing.T) {
	for phase := range 7 {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t)
			f.Delay(f.controller, f.others[0], 110*time.Millisecond) // the controller holds no heartbeat for so long
			time.Sleep(time.Second + time.Duration(phase)*100*time.Millisecond)
			f.kill(f.others[0])
			time.Sleep(800 * time.Millisecond)
			require.Contains(t, f.logged(), "broker fenced", "phase %d", phase)
		})
	}
}

func TestSchedulersTransactionEndsWithItsBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		victim, healthy := f.others[0], f.others[1]
		app := f.open(victim)
		f.run(app)
		require.NoError(t, results.Send(t.Context(), app, event{Number: 1, Count: 1}, service.After(8*time.Second)))
		time.Sleep(5 * time.Second)
		for _, p := range unexported.KnownPartitions(f.observer, "__consumer_offsets") {
			require.NoError(t, f.observer.TransferLeader(t.Context(), "__consumer_offsets", p.ID(), healthy))
		}
		f.Delay(victim, healthy, 100*time.Millisecond)
		f.awaitOpenTransaction(victim)
		f.kill(victim)
		time.Sleep(time.Second)
		require.Empty(t, f.transactions())
		require.Contains(t, f.logged(), fenceReason)
	})
}

func TestApplicationsTransactionKeepsItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		victim := f.others[0]
		app := f.open(victim)
		f.run(app)
		require.NoError(t, events.Send(t.Context(), app, event{}))
		consumer, err := app.Client().NewConsumer(samsa.ConsumerConfig{Group: "own", Topics: []string{"events"}, Manual: true, SessionTimeout: time.Second})
		require.NoError(t, err)
		transactor, err := app.Client().NewTransactor(samsa.TransactorConfig{Consumer: consumer})
		require.NoError(t, err)
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f.running.Go(func() {
			_ = transactor.Do(ctx, func(tx *samsa.Tx) error {
				_ = tx.Send(samsa.Record{Topic: "results"}) // the list below shows that it has succeeded
				<-ctx.Done()
				return ctx.Err()
			})
		})
		time.Sleep(time.Second)
		f.Isolate(victim)
		time.Sleep(8 * time.Second)
		require.Len(t, f.transactions(), 1)
		time.Sleep(2 * time.Second)
		require.Empty(t, f.transactions())
	})
}
