package requests

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
)

func TestReadsSkipAnOpenTransactionOfAStateWithOnlyRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{Brokers: 3})
		f.grant(onTopic(samsa.ACLRead, "wages"))
		wage := func(value string) samsa.Record {
			return samsa.Record{Topic: "wages", Key: []byte("ann"), Value: []byte(value)}
		}
		require.NoError(t, txtest.Begin(t, f.root, samsa.TransactorConfig{}, wage("1")).Commit())
		txtest.Begin(t, f.root, samsa.TransactorConfig{ID: "payroll"}, wage("2"))

		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		app, err := service.Open(ctx, service.Config{Client: f.alice, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer func() { _ = app.Close() }()
		value, _, err := service.JSONState[int]("wages").Get(ctx, app, "ann")
		require.NoError(t, err)
		require.Equal(t, 1, value)

		_, err = samsa.JSON[int]("wages").OpenTable(ctx, f.alice)
		require.ErrorIs(t, err, context.DeadlineExceeded, "the topic is not a state's yet")

		owner := topics.StateOwnerTopic("wages")
		require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: owner, Compact: true}))
		f.grant(onTopic(samsa.ACLRead, owner)) // part of the grant to consume
		ctx, cancel = context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		table, err := samsa.JSON[int]("wages").OpenTable(ctx, f.alice)
		require.NoError(t, err)
		defer table.Close()
		require.NoError(t, table.Sync(ctx))
		value, _, err = table.Get("ann")
		require.NoError(t, err)
		require.Equal(t, 1, value)
	})
}
