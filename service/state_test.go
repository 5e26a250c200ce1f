package service_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/internal/statetest"
)

var (
	soldItems  = service.JSON("sold", func(item string) string { return item })
	soldCounts = service.JSONState[int]("counts")
)

func countSold(_ context.Context, _ string, count *int) error {
	*count++
	return nil
}

func openStateApp(t *testing.T, c *samsatest.Cluster) *service.App {
	app, err := service.Open(t.Context(), service.Config{Client: c.Client(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = app.Close() })
	return app
}

func TestStateTableFollowsHandlersThatStartLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app := openStateApp(t, c)
		service.HandleState(app, "statistics", soldItems, soldCounts, countSold)
		table, err := soldCounts.Table(t.Context(), app)
		require.NoError(t, err)
		again, err := soldCounts.Table(t.Context(), app)
		require.NoError(t, err)
		require.Same(t, table, again)

		stop := c.Go(t, app.Run)
		for _, item := range []string{"tea", "cake", "tea"} {
			require.NoError(t, soldItems.Send(t.Context(), app, item))
		}
		c.WaitIdle(t)
		count, _, err := table.Get("tea")
		require.NoError(t, err)
		require.Equal(t, 2, count)
		require.Len(t, unexported.KnownPartitions(c.Client(), "counts"), 6)

		stop()
		require.NoError(t, app.Close())
		require.ErrorIs(t, table.Sync(t.Context()), samsa.ErrClosed)
		require.NoError(t, c.Client().DeleteTopic(t.Context(), "counts"))
		_, _, err = soldCounts.Get(t.Context(), openStateApp(t, c), "tea")
		require.ErrorIs(t, err, samsa.ErrUnknownTopic, "a deleted state does not read as empty")
	})
}

func TestStateHasTheSettingsOfItsInputIfAReaderStartsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		reader, app := openStateApp(t, c), openStateApp(t, c)
		_, found, err := soldCounts.Get(t.Context(), reader, "tea")
		require.NoError(t, err)
		require.False(t, found)
		_, err = soldCounts.Table(t.Context(), reader)
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)

		sold := soldItems.With(samsa.TopicConfig{KeyHash: samsa.Murmur2})
		service.HandleState(app, "statistics", sold, soldCounts, countSold)
		c.Go(t, app.Run)
		for _, id := range []string{"1", "2", "1"} {
			require.NoError(t, sold.Send(t.Context(), app, "tea", service.ID(id)))
		}
		c.WaitIdle(t)
		count, _, err := soldCounts.Get(t.Context(), reader, "tea")
		require.NoError(t, err)
		require.Equal(t, 2, count)
		state, _ := unexported.Router(c.Client()).View.Topic("counts")
		require.Equal(t, samsa.Murmur2, state.Config.KeyHash)
	})
}

func TestHandleStateRejectsSecondHandlerOfAState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		app := openStateApp(t, c)
		service.HandleState(app, "statistics", soldItems, soldCounts, countSold)
		service.HandleState(app, "audit", soldItems, soldCounts, countSold)
		require.ErrorContains(t, app.Run(t.Context()), `state "counts" is already updated by group "statistics"`)
		require.NotContains(t, unexported.KnownTopics(c.Client()), "counts")
	})
}

func TestStateGetInAHandlerSeesEarlierCalls(t *testing.T) {
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Dir: dir})
		app := openStateApp(t, c)
		service.HandleState(app, "statistics", soldItems, soldCounts, func(ctx context.Context, item string, count *int) error {
			committed, _, err := soldCounts.Get(ctx, app, item)
			*count = committed + 1
			return err
		})
		for range 5 {
			require.NoError(t, soldItems.Send(t.Context(), app, "tea"))
		}
		_, found, err := soldCounts.Get(t.Context(), app, "tea")
		require.NoError(t, err)
		require.False(t, found)

		c.Go(t, app.Run)
		c.WaitIdle(t)
		count, _, err := soldCounts.Get(t.Context(), app, "tea")
		require.NoError(t, err)
		require.Equal(t, 5, count)
	})
}

func TestStateGetFindsNoValueWhileTheStateStartsOver(t *testing.T) {
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Dir: dir})
		app, reader := openStateApp(t, c), openStateApp(t, c)
		service.HandleState(app, "statistics", soldItems, soldCounts, countSold)
		require.NoError(t, soldItems.Send(t.Context(), app, "tea"))
		stop := c.Go(t, app.Run)
		c.WaitIdle(t)
		stop()
		_, found, err := soldCounts.Get(t.Context(), reader, "tea")
		require.NoError(t, err)
		require.True(t, found)

		require.NoError(t, c.Client().DeleteTopic(t.Context(), "counts"))
		_, _, err = soldCounts.Get(t.Context(), reader, "tea")
		require.ErrorIs(t, err, samsa.ErrUnknownTopic, "the values may have been deleted by mistake")
		require.NoError(t, c.Client().DeleteTopic(t.Context(), topics.StateOwnerTopic("counts")))
		_, found, err = soldCounts.Get(t.Context(), reader, "tea")
		require.NoError(t, err)
		require.False(t, found)
	})
}
