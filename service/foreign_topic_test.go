package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/keystate"
)

func TestStateAdoptsTheTopicThatItsReaderHasCreated(t *testing.T) {
	totals, input := JSONState[int]("totals"), inbox.With(samsa.TopicConfig{Partitions: 8})
	withApp := func(a *App) { HandleState(a, "count", input, totals, countRecord) }
	withRunState := func(a *App) {
		a.Go("count", func(ctx context.Context) error {
			return handle.RunState(ctx, a.Client(), handle.Config{Group: "count"}, input.Codec, totals.Codec, countRecord)
		})
	}
	for name, tc := range map[string]struct {
		partitions int
		owner      func(*App)
	}{"App": {2, withApp}, "RunState": {0, withRunState}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				var changes valueLog[int]
				reader := startService(t, c, func(a *App) {
					Handle(a, "alerts", Topic[int]{Codec: totals.Codec, Settings: samsa.TopicConfig{Partitions: tc.partitions}}, changes.add)
				})
				time.Sleep(10 * time.Second)
				_, ok, err := totals.Get(t.Context(), reader.App, "a")
				require.NoError(t, err)
				require.False(t, ok)

				require.NoError(t, input.Send(t.Context(), reader.App, "a"))
				owner := startService(t, c, tc.owner)
				time.Sleep(20 * time.Second)
				n, _, err := totals.Get(t.Context(), reader.App, "a")
				require.NoError(t, err)
				require.Equal(t, 1, n)
				require.Contains(t, changes.all(), 1)
				require.Len(t, unexported.KnownPartitions(c.Client(), "totals"), 8)
				require.NotContains(t, owner.logged(), "WARN")
			})
		})
	}
}

func TestTableAdoptsTheTopicOfItsAppsStateBeforeRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, totals := openFixture(t, Config{}), JSONState[int]("totals")
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "totals", Partitions: 6}))
		HandleState(f.App, "count", inbox, totals, countRecord)
		_, err := totals.Table(t.Context(), f.App)
		require.NoError(t, err)
	})
}

func TestStateDoesNotAdoptAUsedOrReplacedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := openFixture(t, Config{}), t.Context()
		require.NoError(t, inbox.Create(ctx, f.App))
		require.NoError(t, outbox.Send(ctx, f.App, "a"))
		_, err := keystate.Bind(ctx, f.Client(), keystate.Names{Group: "count", Input: "inbox", State: "outbox"})
		require.ErrorIs(t, err, keystate.ErrConflict)

		_, err = keystate.Bind(ctx, f.Client(), keystate.Names{Group: "count", Input: "inbox", State: "totals"})
		require.NoError(t, err)
		require.NoError(t, f.Client().DeleteTopic(ctx, "totals"))
		reader := openFixture(t, Config{Client: f.Client()})
		Handle(reader.App, "alerts", JSON[string]("totals", nil), ignoreValue)
		stop := reader.goRun()
		time.Sleep(10 * time.Second)
		require.NoError(t, stop())
		require.NotContains(t, unexported.KnownTopics(f.Client()), "totals")

		replaced := JSON[string]("totals", nil)
		require.NoError(t, replaced.Create(ctx, f.App))
		require.NoError(t, keystate.Adopt(ctx, f.Client(), "totals", "inbox"))
		require.False(t, f.storedSettings(replaced).Compact)
	})
}

func TestHandlerLeavesSamsasTopicsToTheirOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		foreign := []string{
			topics.WaitTopic("x", "inbox"), topics.ForwardTopic("x", "inbox"), topics.ControlTopic("x"), topics.CronTopic("x"),
			topics.JobTableTopic("x"), topics.JobCommandTopic("x"), topics.StateOwnerTopic("x"), topics.ReceiptTopic("x"),
		}
		own := map[string]samsa.TopicConfig{
			"totals":                   {Compact: true, Partitions: 2, KeyHash: samsa.Murmur2},
			"count.dead":               {Compact: true, Partitions: 1},
			"count.again":              {Partitions: 1},
			topics.CronTopic("report"): {Compact: true, Partitions: 1},
			"players.dead":             {Partitions: 6},
		}
		read := func(name string) {
			Handle(f.App, "of-"+name+"-x", JSON[any](name, nil), func(context.Context, any) error { return nil })
		}
		for _, name := range foreign {
			read(name)
		}
		for name := range own {
			read(name)
		}
		HandleState(f.App, "count", inbox.With(samsa.TopicConfig{Partitions: 2, KeyHash: samsa.Murmur2}), JSONState[int]("totals"), countRecord)
		f.Cron("report", "@daily", func(context.Context, time.Time) error { return nil })
		stop := f.goRun()
		time.Sleep(10 * time.Second)
		for _, name := range foreign {
			require.NotContains(t, unexported.KnownTopics(f.Client()), name)
		}
		for name, want := range own {
			info, err := f.Client().Topic(name).Info(t.Context())
			require.NoError(t, err)
			require.NoError(t, info.Config.Mismatch(want), name)
		}
		require.NoError(t, stop())
	})
}

func TestCronRunsOnATopicThatAReaderHasCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topics.CronTopic("report"), Partitions: 6}))
		var slots valueLog[time.Time]
		startService(t, c, func(a *App) { a.Cron("report", "* * * * *", slots.add) })
		time.Sleep(150 * time.Second)
		require.Len(t, slots.all(), 2)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topics.CronTopic("report"), Compact: true}))
	})
}
