package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestSendJoinsOnlyTheTransactionOfItsOwnClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, other := openFixture(t, Config{}), openFixture(t, Config{})
		contexts := make(chan context.Context, 2)
		Handle(f.App, "copy", inbox, func(ctx context.Context, _ string) error {
			contexts <- ctx
			_, attempt := handle.Current(ctx)
			err := errors.Join(outbox.Send(ctx, f.App, fmt.Sprint("own ", attempt)), outbox.Send(ctx, other.App, fmt.Sprint("other ", attempt)))
			if attempt == 1 {
				return io.EOF
			}
			return err
		})
		f.goRun()
		require.NoError(t, inbox.Send(t.Context(), f.App, "a"))
		time.Sleep(time.Minute)
		require.ErrorContains(t, outbox.Send(context.WithoutCancel(<-contexts), f.App, "late"), "the handler has returned")
		require.Equal(t, []string{"own 2"}, f.values(outbox))
		require.Equal(t, []string{"other 1", "other 2"}, other.values(outbox))
	})
}

func TestDeclarationsSurviveDeploysRollbacksAndOperators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		client := c.Client()
		deploy := func(settings samsa.TopicConfig) (samsa.TopicConfig, string) {
			f := openFixture(t, Config{Client: client})
			return f.storedSettings(inbox.With(settings)), f.logged()
		}
		want, logged := deploy(samsa.TopicConfig{Retention: time.Hour})
		require.Equal(t, 6, want.Partitions)
		require.Empty(t, logged)

		want.Partitions, want.RetentionBytes = 8, 1<<20
		require.NoError(t, client.AddPartitions(t.Context(), "inbox", 8))
		require.NoError(t, client.AlterTopic(t.Context(), want))
		samsatest.SeedKeyed(t, c, inbox, "a")

		want.Defaults.RetentionBytes = 0
		want.Retention, want.MinCompactionLag = 2*time.Hour, time.Hour
		stored, logged := deploy(samsa.TopicConfig{Retention: 2 * time.Hour, MinCompactionLag: time.Hour, Partitions: 12, MinISR: 5})
		require.Equal(t, want, stored)
		require.Contains(t, logged, "Partitions is 8, not 12")
		require.Equal(t, 2, strings.Count(logged, "WARN"), logged)

		stored, logged = deploy(samsa.TopicConfig{Retention: time.Hour})
		require.Equal(t, want, stored)
		require.Contains(t, logged, "Retention is 2h0m0s, not 1h0m0s")
		require.Equal(t, 1, strings.Count(logged, "WARN"), logged)
	})
}

func TestAppRunsWithoutTheRightToCreateOrAlter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpCreate || r.Operation == samsa.OpAlter {
				return samsa.ErrDenied
			}
			return nil
		}}})
		for _, cfg := range []samsa.TopicConfig{{Name: "inbox"}, {Name: "mail.dead", Compact: true}, {Name: "mail.again", Retention: -1}} {
			require.NoError(t, c.Broker(1).Client().CreateTopic(t.Context(), cfg))
		}
		client, err := c.Dial(t.Context())
		require.NoError(t, err)
		f, forever, handled := openFixture(t, Config{Client: client}), inbox.With(samsa.TopicConfig{Retention: -1}), make(chan string, 1)
		Handle(f.App, "mail", forever, func(_ context.Context, s string) error { handled <- s; return nil })
		stop := f.goRun()
		require.NoError(t, forever.Send(t.Context(), f.App, "a"))
		time.Sleep(time.Minute)
		require.ErrorIs(t, outbox.Send(t.Context(), f.App, "a"), samsa.ErrDenied)
		require.NoError(t, stop())
		require.Len(t, handled, 1)
		require.Contains(t, f.logged(), "topic keeps its stored setting")
	})
}

func TestFirstSendTimesOutWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		f := openFixture(t, Config{Broker: voterOfThree(network, 1)})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := inbox.Send(ctx, f.App, "early")
		require.ErrorIs(t, err, samsa.ErrTimeout)
		require.ErrorContains(t, err, "no controller")

		openFixture(t, Config{Broker: voterOfThree(network, 2)})
		openFixture(t, Config{Broker: voterOfThree(network, 3)})
		require.NoError(t, inbox.Send(t.Context(), f.App, "late"))
		require.Equal(t, []string{"late"}, f.values(inbox))
	})
}
