// Accounts keeps bank accounts as events. A projection maintains a snapshot of each account, and
// concurrent withdrawals never overdraw one. A repeated payment is booked once.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// An Event is a deposit, or a withdrawal if its amount is negative.
type Event struct {
	ID      string // chosen by the caller, who repeats it with the request
	Account string
	Amount  int
}

// An Account is the result of its events below the offset Next.
type Account struct {
	Balance int
	Next    samsa.Offset

	// Booked has the IDs of those events, because load does not read them again. To bound the size of a
	// snapshot, drop the IDs that no caller can repeat any more.
	Booked []string
}

func (a *Account) apply(e Event, at samsa.Offset) {
	a.Balance += e.Amount
	a.Next = max(a.Next, at+1) // a dead letter that is sent back follows later events
	a.Booked = append(a.Booked, e.ID)
}

var (
	events    = service.JSON("events", func(e Event) string { return e.Account }).With(samsa.TopicConfig{KeyHistory: true})
	snapshots = service.StructState[Account]("accounts")
)

// project updates the snapshot of an account.
func project(ctx context.Context, e Event, a *Account) error {
	rec, _ := handle.Current(ctx)
	a.apply(e, rec.Offset)
	return nil
}

// load returns the current account, however far the projection lags.
func load(ctx context.Context, app *service.App, name string) (Account, error) {
	account, _, err := snapshots.Get(ctx, app, name)
	if err != nil {
		return Account{}, err
	}
	for m, err := range events.Codec.Read(app.Client().Topic("events").History(ctx, []byte(name), account.Next)) {
		if err != nil {
			return Account{}, err
		}
		account.apply(m.Value, m.Record.Offset)
	}
	return account, nil
}

// book stores an event unless it would overdraw the account, or is stored already. After
// samsa.ErrOutcomeUnknown, any process can call it again with the same event.
func book(ctx context.Context, app *service.App, e Event) error {
	rec, err := events.Record(e)
	if err != nil {
		return err
	}
	for {
		account, err := load(ctx, app, e.Account)
		if err != nil {
			return err
		}
		if slices.Contains(account.Booked, e.ID) {
			return nil
		}
		if account.Balance+e.Amount < 0 {
			return errors.New("insufficient funds")
		}
		_, err = app.Producer().SendIfUnchanged(ctx, account.Next-1, []samsa.Record{rec})
		if !errors.Is(err, samsa.ErrConflict) { // after a conflict, decide again
			return err
		}
	}
}

func main() {
	ctx, stop := context.WithCancel(context.Background())
	app, err := service.Open(ctx, service.Config{Broker: samsa.Config{InMemory: true}}) // or set Dir
	if err != nil {
		log.Fatal(err)
	}
	service.HandleState(app, "projection", events, snapshots, project)
	app.Go("customers", func(ctx context.Context) error {
		defer stop()
		fmt.Println("deposit of 100:", book(ctx, app, Event{"salary", "ann", 100}))
		var rivals sync.WaitGroup
		for _, id := range []string{"rent", "food", "travel"} {
			rivals.Go(func() { fmt.Println("withdrawal of 40:", book(ctx, app, Event{id, "ann", -40})) })
		}
		rivals.Wait()
		return nil
	})
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
