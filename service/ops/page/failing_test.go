package page_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops/page"
)

const failingBadge = `<span class="badge bad">failing</span>`

// sendKeys sends one record for each key.
func (s *testSite) sendKeys(app *service.App, topic service.Topic[string], keys ...string) {
	s.Helper()
	for _, key := range keys {
		require.NoError(s, topic.Send(s.Context(), app, key))
	}
}

// groupBadge returns the state of a group in the overview.
func (s *testSite) groupBadge(name string) string {
	s.Helper()
	m := regexp.MustCompile(`(?s)<tr data-key="` + name + `">.*?<td><span class="badge (\w*)">(\w+)`).FindStringSubmatch(section(s.get(200), "groups"))
	require.NotNil(s, m, name)
	return m[1] + " " + m[2]
}

func TestFailingHandlerComesFirstInEveryView(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		orders, paid := stringTopic("orders"), stringTopic("paid")
		var app *service.App
		var fixed atomic.Bool
		defer s.startApp(func(a *service.App) {
			app = a
			service.Handle(a, "audit", orders, func(context.Context, string) error { return handle.Permanent(errors.New("no such order")) })
			service.Handle(a, "billing", orders, func(context.Context, string) error { return nil })
			service.Handle(a, "crm", paid, func(context.Context, string) error {
				if fixed.Load() {
					return nil
				}
				return errors.New("the token has expired")
			})
		})()
		s.sendKeys(app, orders, "a", "b", "c")
		s.sendKeys(app, paid, "a", "b", "c")
		time.Sleep(20 * time.Second)
		require.Equal(s, "warn retrying", s.groupBadge("crm"))
		require.Regexp(s, `^warning Group audit`, visibleText(section(s.get(200), "problems")))

		time.Sleep(2 * time.Minute)
		overview := s.get(200)
		require.Regexp(s, `^failing A handler of group crm has failed on every record for 2m\. .*the token has expired.* warning Group audit has 3 dead letters`,
			visibleText(section(overview, "problems")))
		require.Contains(s, section(overview, "problems"), failingBadge)
		require.Equal(s, []string{"crm", "audit", "billing"}, rowKeys(overview, "groups"))
		require.Equal(s, "bad failing", s.groupBadge("crm"))
		require.Equal(s, "good stable", s.groupBadge("audit"))
		require.Contains(s, s.get(200, "group", "crm"), `class="facts">`+failingBadge)
		require.Contains(s, s.get(200, "topic", "paid"), failingBadge)
		for _, link := range []string{"?flow", "?flow&group=crm", "?flow&topic=paid", "?flow&find=i"} {
			flow := s.followLink(200, link)
			_, firstBox, _ := strings.Cut(flow, `<g class="node group`)
			require.Regexp(s, `^( focus)? bad" data-key="group crm"`, firstBox, link)
			require.Contains(s, flow, ">failing</text>", link)
			require.Contains(s, flow, "<title>group crm: failing</title>", link)
			require.Regexp(s, `^crm failing`, flowRows(flow)[0], link)
		}

		require.NoError(s, jobs.Pause(s.Context(), s.client, "crm"))
		require.Equal(s, "warn paused", s.groupBadge("crm"))
		require.NoError(s, jobs.Resume(s.Context(), s.client, "crm"))
		fixed.Store(true)
		time.Sleep(5 * time.Minute)
		require.Equal(s, "good stable", s.groupBadge("crm"))
	})
}

func TestOnlyHandlersWithoutSuccessAreFailing(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		orders, paid := stringTopic("orders"), stringTopic("paid")
		var app *service.App
		defer s.startApp(func(a *service.App) {
			app = a
			service.Handle(a, "poisoned", orders, func(_ context.Context, key string) error {
				if key == "bad" {
					return errors.New("no such order")
				}
				return nil
			})
			service.Handle(a, "rejecting", orders, func(context.Context, string) error { return handle.Permanent(errors.New("refused")) })
			process := service.NewProcess(a, "process", service.JSONState[int]("counts"))
			key := func(key string) string { return key }
			service.On(process, orders, key, func(context.Context, string, *int) error { return nil })
			service.On(process, paid, key, func(context.Context, string, *int) error { return errors.New("refused") })
		})()
		s.sendKeys(app, orders, "bad")
		s.sendKeys(app, paid, "other")
		for range 15 {
			time.Sleep(10 * time.Second)
			s.sendKeys(app, orders, "good")
		}
		require.Equal(s, "warn retrying", s.groupBadge("poisoned"))
		require.Equal(s, "bad failing", s.groupBadge("rejecting"))
		require.Equal(s, "bad failing", s.groupBadge("process"), "the successes of one input do not hide the failures of another")

		time.Sleep(2 * time.Minute)
		require.Equal(s, "good stable", s.groupBadge("rejecting"), "an idle handler is no longer failing")
	})
}

func TestDefaultHidingCoversErrorsOfRecordsThatWaitForOutage(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		paid := stringTopic("paid")
		var app *service.App
		defer s.startApp(func(a *service.App) {
			app = a
			service.Handle(a, "crm", paid, func(context.Context, string) error { return errors.New("secret-error") }, service.MaxOutage(24*time.Hour))
		})()
		s.sendKeys(app, paid, "a")
		time.Sleep(time.Hour)
		require.Regexp(s, `^failing .* will become dead letters .*secret-error`, visibleText(section(s.get(200), "problems")))

		s.Handler = page.New(page.Config{Client: s.client})
		require.Regexp(s, `^failing .* will become dead letters`, visibleText(section(s.get(200), "problems")))
		require.Empty(s, s.revealedSecrets())
	})
}
