package page_test

import (
	"errors"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

func groupForm(kind page.Kind, group string) url.Values {
	return url.Values{"action": {string(kind)}, "group": {group}}
}

func TestPauseReportsRunningCallAndRefusal(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		stop := s.startMail()
		s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, Allow: allowAll, EnablePause: true})
		require.Contains(s, s.get(200, "group", "mail"), `value="pause-group"`)
		resp := s.post("", groupForm(page.PauseGroup, "mail"))
		require.Equal(s, http.StatusAccepted, resp.Code)
		require.Contains(s, resp.Body.String(), "starts no more calls, but is still in one")
		require.Contains(s, visibleText(s.get(200)), "Group mail is paused.")
		require.Contains(s, s.get(200, "jobs", "mail"), "This group is paused")
		stop()
		viewAfter := func(kind page.Kind) string {
			resp := s.post("", groupForm(kind, "mail"))
			require.Equal(s, http.StatusSeeOther, resp.Code)
			return s.followLink(200, resp.Header().Get("Location"))
		}
		require.Contains(s, viewAfter(page.PauseGroup), `value="resume-group"`)
		require.NotContains(s, viewAfter(page.ResumeGroup), "is paused")
		require.NotContains(s, s.get(200, "jobs", "mail"), "is paused")

		scheduler := topics.SchedulerGroup("orders")
		require.NotContains(s, s.get(200, "group", scheduler), "pause-group")
		require.Equal(s, http.StatusBadRequest, s.post("", groupForm(page.PauseGroup, scheduler)).Code)
	})
}

func TestPauseNeedsItsSettingAndPermission(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.startMail()()
		for _, kind := range []page.Kind{page.PauseGroup, page.ResumeGroup} {
			for _, cfg := range []page.Config{{Client: s.client, Allow: allowAll, EnableJobActions: true}, {Client: s.client, EnablePause: true}} {
				cfg.ShowRecords = true
				s.Handler = page.New(cfg)
				require.NotContains(s, s.get(200, "group", "mail"), "pause-group")
				require.Equal(s, http.StatusForbidden, s.post("", groupForm(kind, "mail")).Code)
			}
			var asked page.Action
			s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, EnablePause: true, Allow: func(_ *http.Request, a page.Action) error {
				asked = a
				return errors.New("only operators")
			}})
			require.Equal(s, http.StatusForbidden, s.post("", groupForm(kind, "mail")).Code)
			require.Equal(s, page.Action{Kind: kind, Group: "mail"}, asked)
			require.False(s, topics.IsPaused(unexported.Router(s.client).View, "mail"))
		}
	})
}
