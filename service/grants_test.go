package service

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

func TestPrintGrantsCoversAllParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := registerMatching(openFixture(t, Config{}))
		Handle(f.App, "mail", inbox, ignoreValue, func(c *handle.Config) { c.FormerGroup, c.Topics = "post", []string{"inbox", "shop.*.eu"} })
		HandleState(f.App, "count", inbox, scriptCounts, func(context.Context, string, *int) error { return nil })
		f.Cron("report", "@daily", func(context.Context, time.Time) error { return nil })
		f.Schedules(outbox)
		f.Sends(outbox)
		f.Needs(samsa.Grant{May: samsa.MayConsume, Name: "prices"}, samsa.Grant{Principal: "ignored", May: samsa.MayConsume, Name: "prices"})
		var script strings.Builder
		require.NoError(t, f.PrintGrants(&script, "ann's shop"))
		require.Equal(t, strings.ReplaceAll(strings.ReplaceAll(`set -e
GRANT consume prices REST
GRANT cron report REST
GRANT handle acceptances -group matching.inputs REST
GRANT handle inbox -group count REST
GRANT handle inbox -group mail REST
GRANT handle inbox -group post REST
GRANT handle requests -group matching.inputs REST
GRANT handle 'shop.**' -group mail REST
GRANT handle 'shop.**' -group post REST
GRANT process matching REST
GRANT schedule outbox REST
GRANT send decisions REST
GRANT state counts REST
GRANT state rides REST
`, "GRANT", `samsa acl grant 'ann'\''s shop'`), "REST", `-yes "$@"`), script.String())
		require.Error(t, f.PrintGrants(&script, ""))
	})
}

func TestGrantsIncludeUndeclaredUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		require.NoError(t, inbox.Send(t.Context(), f.App, "a", Header("k", "v")))
		require.NoError(t, outbox.Send(t.Context(), f.App, "a", After(time.Hour)))
		require.NoError(t, decisions.Send(t.Context(), f.App, "a"))
		_, err := decisions.Cancel(t.Context(), f.App, "id")
		require.ErrorIs(t, err, ErrUnknownJob)
		_, _, err = rides.Get(t.Context(), f.App, "a")
		require.NoError(t, err)
		require.Equal(t, []samsa.Grant{
			{Principal: "p", May: samsa.MayConsume, Name: "rides"}, {Principal: "p", May: samsa.MaySchedule, Name: "decisions"},
			{Principal: "p", May: samsa.MaySchedule, Name: "outbox"}, {Principal: "p", May: samsa.MaySend, Name: "inbox"},
		}, f.Grants("p"))
	})
}

func TestRunCreatesDeclaredOutputs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		f.Sends(outbox)
		f.Go("check", func(context.Context) error {
			require.Equal(t, []string{"outbox"}, unexported.KnownTopics(f.Client()))
			return errPlanned
		})
		require.ErrorIs(t, f.Run(t.Context()), errPlanned)
	})
}

func TestMistakenDeclarationsFailTheAppAndPrintNothing(t *testing.T) {
	for want, register := range map[string]func(*App){
		"the topic is nil": func(a *App) { a.Sends(nil) },
		"two declarations": func(a *App) { a.Schedules(inbox, inbox.With(samsa.TopicConfig{Compact: true})) },
		"is no activity":   func(a *App) { a.Needs(samsa.Grant{May: "read", Name: "x"}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFixture(t, Config{})
			register(f.App)
			var script strings.Builder
			require.ErrorContains(t, f.PrintGrants(&script, "p"), want)
			require.Zero(t, script.Len())
			require.ErrorContains(t, f.Run(t.Context()), want)
		})
	}
}
