package handle_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// openTransaction stores a record in "orders", and leaves its transaction open until end is called.
func (f *fixture) openTransaction(value string) (end func(commit bool)) {
	transactor, err := f.client.NewTransactor(samsa.TransactorConfig{Timeout: 15 * time.Minute})
	require.NoError(f, err)
	stored, verdict, done := make(chan error), make(chan error), make(chan error)
	go func() {
		done <- transactor.Do(f.Context(), func(tx *samsa.Tx) error {
			stored <- errors.Join(tx.Send(keyed(value, value)), tx.Flush())
			return <-verdict
		})
	}()
	require.NoError(f, <-stored)
	return func(commit bool) {
		var want error
		if !commit {
			want = errMailboxFull
		}
		verdict <- want
		require.Equal(f, want, <-done)
		require.NoError(f, transactor.Close())
	}
}

func TestHandlersAndLagFollowTransactionsOfInput(t *testing.T) {
	withFixture(t, func(f *fixture) {
		lag := func() handle.Lag {
			ctx, cancel := context.WithTimeout(f.Context(), time.Second)
			defer cancel()
			info, err := f.client.Group("mail").Info(ctx)
			require.NoError(f, err)
			lags, err := handle.LagOf(ctx, f.client, info)
			require.NoError(f, err)
			return lags[len(lags)-1]
		}
		due := time.Now().Add(5 * time.Minute)
		handler := func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "waits" && time.Now().Before(due) {
				return handle.Later(time.Until(due), nil)
			}
			return f.recordingHandler("")(ctx, rec)
		}
		f.openTransaction("first")(true)
		f.openTransaction("aborted")(false)
		f.runHandlersBriefly(mailGroupConfig("orders"), handler)
		assert.Zero(f, lag().Records, "markers and an aborted record")

		f.openTransaction("waits")(true)
		f.openTransaction("aborted")(false)
		f.runHandlersBriefly(mailGroupConfig("orders"), handler)
		assert.EqualValues(f, 1, lag().Records, "markers and an aborted record after a waiting one")

		end := f.openTransaction("open")
		f.send("orders", "held up")
		time.Sleep(time.Minute)
		got := lag()
		assert.EqualValues(f, 3, got.Records)
		assert.InDelta(f, 65, got.Age.Seconds(), 2)

		f.startHandlers(mailGroupConfig("orders"), handler)
		time.Sleep(5 * time.Minute)
		f.requireHandled("first", "waits")
		assert.Equal(f, handle.Lag{Topic: "orders", Records: 2}, lag())
		end(true)
		f.cluster.WaitIdle(f)
		f.requireHandled("first", "waits", "open", "held up")
		time.Sleep(2 * time.Second)
		assert.Zero(f, lag().Records)
		f.requireLogged(0, "level=ERROR")
	})
}
