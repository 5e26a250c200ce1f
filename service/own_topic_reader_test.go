package service

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

func TestHandlersOfAStateGetOnlyItsChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, changes := samsatest.Setup(t), JSON[int]("totals", nil)
		var plain, chained valueLog[int]
		f := startService(t, c, func(a *App) {
			HandleState(a, "count", inbox, JSONState[int]("totals"), func(ctx context.Context, _ string, n *int) error {
				if *n++; *n == 2 {
					return handle.DeleteState(ctx)
				}
				return nil
			})
			Handle(a, "alerts", changes, plain.add)
			HandleState(a, "chain", changes, JSONState[int]("latest"), func(ctx context.Context, n int, _ *int) error { return chained.add(ctx, n) })
		})
		for range 2 {
			require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
			time.Sleep(20 * time.Second)
		}
		require.Equal(t, []int{1, 0}, plain.all(), "the value and its deletion")
		require.Equal(t, []int{1, 0}, chained.all())
		require.NotContains(t, f.logged(), "dead letter")
	})
}

func TestGroupAdoptsTheTopicsThatTheirReaderHasCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		var letters, requeued, handled valueLog[string]
		reader := startService(t, c, func(a *App) {
			Handle(a, "alerts", JSON[string]("mail.dead", nil), letters.add)
			Handle(a, "audit", JSON[string]("mail.again", nil), requeued.add)
		})
		time.Sleep(10 * time.Second)
		var failed atomic.Bool
		mail := func(a *App) {
			Handle(a, "mail", inbox, func(ctx context.Context, v string) error {
				if !failed.Swap(true) {
					return handle.Permanent(errors.New("no mailbox"))
				}
				return handled.add(ctx, v)
			})
		}
		f := startService(t, c, mail)
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		time.Sleep(20 * time.Second)
		startService(t, c, mail) // finds the topics adopted and used
		time.Sleep(20 * time.Second)
		f.requeueOnlyDeadLetter("mail")
		time.Sleep(20 * time.Second)
		for _, l := range []*valueLog[string]{&letters, &requeued, &handled} {
			require.Equal(t, []string{"a"}, l.all())
		}
		require.NotContains(t, reader.logged(), "dead letter")
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "mail.dead", Compact: true}))

		require.NoError(t, JSON[string]("players.dead", nil).Send(t.Context(), f.App, "the application's own"))
		err := handle.RunTyped(t.Context(), c.Client(), handle.Config{Group: "players"}, inbox.Codec, ignoreValue)
		require.ErrorIs(t, err, samsa.ErrTopicExists)
	})
}

func TestHealthReportsATopicThatHasLostItsDeclaredCompact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		reported := func(client *samsa.Client) (names []string) {
			for _, p := range health.Check(ctx, health.Config{Client: client}).Problems {
				if p.Kind == health.NotCompacted {
					names = append(names, p.Topic)
				}
			}
			return names
		}
		declaring := openFixture(t, Config{Client: f.Client()})
		require.NoError(t, inbox.With(samsa.TopicConfig{Compact: true}).Create(ctx, declaring.App))
		require.Empty(t, reported(f.Client()))

		require.NoError(t, f.Client().DeleteTopic(ctx, "inbox"))
		require.NoError(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "inbox"}))
		require.Equal(t, []string{"inbox"}, reported(f.Client()))
		require.NoError(t, declaring.Close())
		require.Empty(t, reported(f.Client()))
	})
}

func TestCreateFailsIfItMayNotApplyCompact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newGrantFixture(t), t.Context()
		require.NoError(t, outbox.Create(ctx, f.App))
		compacted := outbox.With(samsa.TopicConfig{Compact: true})

		denied := f.openAs("shop", samsa.Grant{May: samsa.MaySend, Name: "outbox"})
		err := compacted.Create(ctx, denied.App)
		require.ErrorIs(t, err, samsa.ErrDenied)
		require.ErrorContains(t, err, "`samsa topic alter outbox -compact`")

		require.NoError(t, f.Client().AlterTopic(ctx, samsa.TopicConfig{Name: "outbox", Compact: true}))
		require.NoError(t, compacted.Create(ctx, denied.App))
	})
}
