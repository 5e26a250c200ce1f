package page_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/ops/page"
)

// scheduleJobs sends jobs that wait for an hour in front of the topic "orders".
func (s *testSite) scheduleJobs(ids ...string) {
	s.Helper()
	app, err := service.Open(s.Context(), service.Config{Client: s.client, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(s, err)
	orders := service.JSON("orders", func(string) string { return "secret-key eve" })
	for _, id := range ids {
		require.NoError(s, orders.Send(s.Context(), app, "secret-value ahead", service.ID(id), service.After(time.Hour)))
	}
	require.NoError(s, app.Close())
}

func (s *testSite) jobsText(params ...string) string {
	s.Helper()
	return visibleText(section(s.get(200, append(params, "jobs", "mail")...), "jobs"))
}

// jobForm returns the form for the first job in a state.
func (s *testSite) jobForm(kind page.Kind, state string) url.Values {
	s.Helper()
	m := regexp.MustCompile(`name="job" value="([^"]+)"`).FindStringSubmatch(s.get(200, "jobs", "mail", "state", state))
	require.NotNil(s, m, "no job is %s", state)
	return url.Values{"action": {string(kind)}, "group": {"mail"}, "job": {m[1]}}
}

// submit returns the view that follows an action, and lets the handlers commit.
func (s *testSite) submit(form url.Values) string {
	s.Helper()
	resp := s.post("?jobs=mail&state=dead", form)
	require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
	require.Contains(s, resp.Header().Get("Location"), "state=dead")
	time.Sleep(5 * time.Second)
	return s.followLink(200, resp.Header().Get("Location"))
}

func TestJobsViewShowsEachState(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		info, err := s.client.Group("mail").Info(s.Context())
		require.NoError(s, err)
		require.Contains(s, visibleText(s.get(200)), "mail 1 running 1 retrying 1 waiting 2 scheduled")
		for _, view := range []string{"group", "jobs"} {
			require.Contains(s, visibleText(s.get(200, view, "mail")), "Running 1 Retrying 1 Waiting 1 Scheduled 2 Dead 1")
		}
		for state, want := range map[string]string{
			"running":   `orders/0@3 .* started \w+ ago .* ` + regexp.QuoteMeta(info.Members[0].Host) + `$`,
			"retrying":  `secret-id retrying orders/0@1 key secret-key bob retrying \d failed attempts secret-value retrying .* <b>mailbox full due in`,
			"waiting":   `orders/0@2 `,
			"scheduled": `secret-id ahead scheduled:orders/secret-id\+ahead key .* due in 5\dm.* orders/0@4 .* due in 47h`,
			"dead":      `orders/0@0 .* <b>no mailbox given up`,
		} {
			require.Regexp(s, want, s.jobsText("state", state))
		}
		require.Len(s, rowKeys(s.get(200, "jobs", "mail"), "jobs"), 6)
		for _, id := range []string{"secret-id ahead", "secret-id waiting"} {
			require.Len(s, rowKeys(s.get(200, "jobs", "mail", "id", id), "jobs"), 1)
			require.Contains(s, s.jobsText("id", id), id)
		}
		s.scheduleJobs("secret-id ahead ")
		require.Contains(s, s.get(200, "jobs", "mail", "id", " secret-id ahead\t"), `">secret-id ahead</strong>`)
		require.Contains(s, s.get(200, "jobs", "mail", "id", "secret-id ahead "), `">secret-id ahead </strong>`)
		require.Contains(s, visibleText(s.get(200, "jobs", "mail", "id", "other")), "No job has this ID")
		s.get(404, "jobs", "tax")
		s.get(404, "jobs", "no such name")
		s.get(400, "jobs", "mail", "state", "sleeping")
		s.get(400, "jobs", "mail", "after", "x")
		s.get(400, "jobs", "mail", "id", strings.Repeat("x", 5000))
	})
}

func TestJobsViewPagesThroughAllJobs(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		var ids []string
		for i := range 60 {
			ids = append(ids, fmt.Sprint(i))
		}
		s.scheduleJobs(ids...)
		first := s.get(200, "jobs", "mail", "state", "scheduled")
		s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true}) // another instance behind a load balancer
		second := s.click(first, "Next page")
		require.NotContains(s, second, "Next page")
		keys := append(rowKeys(first, "jobs"), rowKeys(second, "jobs")...)
		require.Len(s, keys, 62)
		require.Len(s, slices.Compact(slices.Sorted(slices.Values(keys))), 62)
		require.Equal(s, keys[:50], rowKeys(s.click(second, "First page"), "jobs"))
	})
}

func TestJobActionsReportWhetherTheyCameInTime(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		stop := s.startMail()
		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll, EnableJobActions: true})
		require.Regexp(s, "Cancel for all groups.*Cancel for this group", s.jobsText("state", "scheduled"))
		stale := s.jobForm(page.CancelJob, "scheduled")
		require.Contains(s, s.submit(s.jobForm(page.RunJob, "scheduled")), "is due now, for all groups")
		require.Contains(s, s.submit(stale), "Too late: the job had already entered its topic")

		waiting := s.jobForm(page.CancelJob, "waiting")
		require.Contains(s, s.submit(waiting), "canceled in time.")
		require.Contains(s, s.submit(waiting), "Nothing has changed")
		require.Contains(s, s.submit(s.jobForm(page.CancelJob, "running")), "Too late")
		require.Contains(s, visibleText(s.submit(s.jobForm(page.CancelJob, "dead"))), "Retrying 1 Waiting 0 Scheduled 1 Dead 0")

		stop()
		resp := s.post("", s.jobForm(page.CancelJob, "retrying"))
		require.Equal(s, http.StatusConflict, resp.Code)
		require.Contains(s, resp.Body.String(), "no handler is running")
		require.NotRegexp(s, `role="alert">.*orders/0@1`, resp.Body.String(), "a ref may contain an ID")
	})
}

func TestJobActionsNeedTheirSettingAndPermission(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		var asked page.Action
		s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, EnableJobActions: true, Allow: func(_ *http.Request, a page.Action) error {
			asked = a
			return errors.New("only operators")
		}})
		form := s.jobForm(page.CancelJob, "scheduled")
		form.Set("topic", "other")
		require.Equal(s, http.StatusForbidden, s.post("", form).Code)
		require.Equal(s, page.Action{Kind: page.CancelJob, Group: "mail", Topic: "orders", Job: "scheduled:orders/secret-id+ahead"}, asked)
		require.Equal(s, http.StatusBadRequest, s.post("", url.Values{"action": {"run-job"}, "group": {"mail"}, "job": {asked.Job}}).Code)
		require.Equal(s, http.StatusForbidden, s.post("", s.jobForm(page.RunJob, "retrying")).Code)
		require.Empty(s, asked.Topic, "only this group is affected")

		for _, cfg := range []page.Config{{Client: s.client, Allow: allowAll, EnableSend: true}, {Client: s.client, EnableJobActions: true}} {
			cfg.ShowRecords = true
			s.Handler = page.New(cfg)
			require.NotContains(s, s.get(200, "jobs", "mail"), `method="post"`)
			for _, kind := range []page.Kind{page.RunJob, page.CancelJob} {
				form.Set("action", string(kind))
				require.Equal(s, http.StatusForbidden, s.post("", form).Code)
			}
		}
		require.Contains(s, s.jobsText("state", "scheduled"), "secret-id ahead")
	})
}

func TestRecordsOfSupportingTopicsAreDecoded(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, Allow: allowAll, EnableJobActions: true})
		require.Contains(s, s.submit(s.jobForm(page.CancelJob, "scheduled")), "canceled in time, for all groups")
		s.submit(s.jobForm(page.CancelJob, "retrying"))
		for _, topic := range unexported.KnownTopics(s.client) {
			for _, view := range []string{"records", "tail"} {
				require.NotContains(s, s.get(200, "topic", topic, view, ""), `\x`, topic)
			}
		}
		found := visibleText(s.get(200, "topic", topics.WaitTopic("mail", "orders"), "records", "", "key", "secret-key dan"))
		require.Regexp(s, "secret-key dan job orders/0@4 stored, due .* secret-value scheduled", found)
		require.Regexp(s, `job #\w+ canceled`, s.get(200, "topic", topics.JobTableTopic("orders"), "records", ""))
	})
}

func TestDistantJobIsDueInYears(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		app, err := service.Open(s.Context(), service.Config{Client: s.client, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(s, err)
		due := time.Now().AddDate(7999, 0, 0)
		require.NoError(s, service.JSON("orders", func(key string) string { return key }).Send(s.Context(), app, "far", service.At(due)))
		require.NoError(s, app.Close())
		require.Contains(s, s.jobsText("state", "scheduled"), "due in 7,999 years")
	})
}
