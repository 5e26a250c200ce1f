package service

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func TestEachUseOfALossyTypeWarnsOnce(t *testing.T) {
	type money struct{ cents int }
	type payment struct{ Price money }
	payments, state := JSON[payment]("payments", nil), StructState[payment]("balances")
	value := payment{money{700}}
	update := func(context.Context, string, *payment) error { return nil }
	read := func(context.Context, payment) error { return nil }
	for name, use := range map[string]func(*appFixture){
		"declaration": func(f *appFixture) { f.Sends(JSON[int]("payments", nil), payments) },
		"record and job": func(f *appFixture) {
			Handle(f.App, "billing", payments, read)
			require.NoError(f.t, payments.Send(f.t.Context(), f.App, value))
			require.NoError(f.t, payments.Send(f.t.Context(), f.App, value, ID("a")))
		},
		"outbox": func(f *appFixture) {
			store := func(context.Context, samsa.Record) error { return nil }
			require.NoError(f.t, payments.SendVia(f.t.Context(), f.App, value, store))
		},
		"state":   func(f *appFixture) { HandleState(f.App, "billing", inbox, state, update) },
		"process": func(f *appFixture) { On(NewProcess(f.App, "billing", state), inbox, nil, update) },
		"producer": func(f *appFixture) {
			_, err := samsa.JSON[payment]("inbox").Send(f.t.Context(), f.Producer(), nil, value)
			require.NoError(f.t, err)
		},
		"RunTyped": func(f *appFixture) {
			f.Go("billing", func(ctx context.Context) error {
				cfg := handle.Config{Group: "billing", Logger: f.Logger()}
				return handle.RunTyped(ctx, f.Client(), cfg, samsa.JSON[payment]("inbox"), read)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := openFixture(t, Config{})
				require.NoError(t, inbox.Send(t.Context(), f.App, "ann"))
				require.NoError(t, inbox.Send(t.Context(), f.App, "bob"))
				use(f)
				stop := f.goRun()
				time.Sleep(20 * time.Second)
				require.NoError(t, stop())
				require.Equal(t, 1, strings.Count(f.logged(), `type=service.payment problem="field Price`), f.logged())
			})
		})
	}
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
