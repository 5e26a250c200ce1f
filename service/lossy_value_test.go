package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestEachWayToSendRejectsAValueThatWouldLoseData(t *testing.T) {
	type money struct{ cents int }
	type payment struct{ Price money }
	payments := JSON[payment]("payments", nil)
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		ctx := t.Context()
		ways := map[string]func(payment) error{
			"record": func(p payment) error { return payments.Send(ctx, f.App, p) },
			"job":    func(p payment) error { return payments.Send(ctx, f.App, p, ID("a")) },
			"outbox": func(p payment) error { return payments.SendVia(ctx, f.App, p, f.send) },
			"producer": func(p payment) error {
				_, err := payments.Codec.Send(ctx, f.Producer(), nil, p)
				return err
			},
		}
		require.NoError(t, payments.Create(ctx, f.App))
		for name, send := range ways {
			require.ErrorContains(t, send(payment{money{1250}}), "field Price (service.money) has only unexported fields", name)
			require.NoError(t, send(payment{}), name)
		}
		c.Advance(t, time.Minute) // until the transaction of the job is readable
		require.Len(t, c.Collect(t, "payments", 0), len(ways))
		require.NotContains(t, f.logged(), "WARN")
	})
}

func TestUnreadableStateIsNotStored(t *testing.T) {
	type account struct {
		Paid      int
		LastError error
	}
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		f := openFixture(t, Config{Client: c.Client()})
		accounts := StructState[account]("accounts")
		HandleState(f.App, "billing", commands, accounts, func(_ context.Context, command string, a *account) error {
			a.Paid++
			if command == "ann:decline" {
				a.LastError = errPlanned
			}
			return nil
		}, func(cfg *handle.Config) { cfg.Attempts = 1 })
		c.Go(t, f.Run)
		samsatest.SeedKeyed(t, c, commands, "ann:decline", "ann", "ann:decline", "ann")
		c.WaitIdle(t)
		got, _, err := accounts.Get(t.Context(), f.App, "ann")
		require.NoError(t, err)
		require.Equal(t, account{Paid: 2}, got)
		letters := f.deadLetterErrors("billing")
		require.Len(t, letters, 2)
		require.Regexp(t, "the new value is not stored.*LastError", letters[0])
	})
}

func TestPlainStateIsNotReadBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		state := StructState[newerTotals]("totals")
		state.Codec.Decode = func([]byte) (newerTotals, error) {
			t.Error("the new value was decoded")
			return newerTotals{}, nil
		}
		runBuild(t, c, state, writeNewerTotals, "ann")
		require.Equal(t, []string{newerValue}, storedValues(t, c, "ann"))
	})
}
