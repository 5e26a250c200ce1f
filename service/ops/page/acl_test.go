package page_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/host"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/service/ops/page"
)

// withEnforcedACLs runs test against the page of samsa serve, in a cluster of three with the group "mail".
// admin has an application's page on a broker's own client.
func withEnforcedACLs(t *testing.T, test func(t *testing.T, admin *testSite, as func(login string) *testSite)) {
	synctest.Test(t, func(t *testing.T) {
		broker := samsatest.Start(t, 3).Broker(1)
		newPage := func(c *samsa.Client) http.Handler {
			return page.New(page.Config{Client: c, ShowRecords: true, Broker: broker, Allow: allowAll, EnableSend: true, EnableJobActions: true, EnablePause: true})
		}
		admin := &testSite{t, broker.Client(), newPage(broker.Client())}
		defer admin.startMail()()
		require.NoError(t, admin.client.EnforceACLs(t.Context(), true))
		pages := host.NewVisitorPages(broker, newPage)
		defer pages.Close()
		test(t, admin, func(login string) *testSite {
			return &testSite{t, admin.client, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !r.URL.Query().Has("error") { // a refresh has no outcome
					r.Header.Set("Samsa-Refresh", "1") // accepts cached data
				}
				pages.ServeHTTP(w, host.WithLogin(r, login))
			})}
		})
	})
}

func (s *testSite) allow(login string, op samsa.ACLOperation, resource samsa.ResourceType, name string) {
	s.Helper()
	require.NoError(s, s.client.CreateACLs(s.Context(), samsa.ACL{Principal: login, Operation: op, Resource: resource, Name: name}))
}

var annHandlesMail = samsa.Grant{Principal: "ann", May: samsa.MayHandle, Name: "orders", Group: "mail"}

func TestACLsCoverEveryRoute(t *testing.T) {
	cases := map[string]struct {
		link, protected string
		without         int // the status for a login without permissions
	}{
		"file":    {"?file=page.css", "", 200},
		"flow":    {"?flow", "orders", 200},
		"value":   {"?value&topic=orders&partition=0&offset=0", "secret-value", 403},
		"group":   {"?group=mail", "orders", 403},
		"reset":   {"?group=mail&reset=end", "orders", 403},
		"letters": {"?letters=mail", "secret-error", 403},
		"send":    {"?send&topic=orders", "<textarea", 403},
		"tail":    {"?tail&topic=orders", "secret-value", 403},
		"records": {"?records&topic=orders&text=secret", "secret-value", 403},
		"topic":   {"?topic=orders", "mail", 403},
		"jobs":    {"?jobs=mail", "secret-id", 403},
		"":        {"", "orders", 200},
	}
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		require.NoError(t, admin.client.Grant(t.Context(), annHandlesMail))
		require.NoError(t, admin.client.AddSuperUser(t.Context(), "root"))
		requireAccess := func(s *testSite, allowed bool) {
			for _, param := range page.RouteParams() {
				require.Contains(t, cases, param, "each route needs a case")
				if c := cases[param]; allowed {
					require.Contains(t, s.followLink(200, c.link), c.protected, c.link)
				} else if body := s.followLink(c.without, c.link); c.protected != "" {
					require.NotContains(t, body, c.protected, c.link)
				}
			}
		}
		requireAccess(admin, true)
		requireAccess(as("root"), true)
		requireAccess(as("ann"), true)
		requireAccess(as("bob"), false) // the others have just filled their caches
		require.NoError(t, admin.client.Revoke(t.Context(), annHandlesMail))
		requireAccess(as("ann"), false)
	})
}

func TestDescribeRevealsNoRecordOnAnyRoute(t *testing.T) {
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceCluster, "")
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceTopic, "*")
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceGroup, "*")
		revealed := as("bob").revealedSecrets()
		delete(revealed, "secret-error") // the latest error is part of a group's description, as in samsa status
		require.Empty(t, revealed)
		as("bob").get(403, "letters", "mail")
	})
}

func TestACLsCoverEveryAction(t *testing.T) {
	sample.Heavy(t)
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceCluster, "")
		admin.allow("bob", samsa.ACLRead, samsa.ResourceTopic, "*")
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceGroup, "*")
		admin.allow("*", samsa.ACLDescribe, samsa.ResourceTransactionalID, "*")
		admin.allow("ann", samsa.ACLAlter, samsa.ResourceCluster, "")
		require.NoError(t, admin.client.Grant(t.Context(), annHandlesMail,
			samsa.Grant{Principal: "ann", May: samsa.MaySchedule, Name: "orders"}, samsa.Grant{Principal: "ann", May: samsa.MayHandle, Name: "orders", Group: "idle"}))
		require.NoError(t, admin.client.Group("idle").Reset(t.Context(), samsa.StartEarliest, "orders"))
		mail, err := admin.client.Group("mail").Info(t.Context())
		require.NoError(t, err)
		orders, err := admin.client.Topic("orders").Partition(0).Info(t.Context())
		require.NoError(t, err)
		admin.createTopic(samsa.TopicConfig{Name: "idle.dead", Compact: true})
		require.NoError(t, jobs.Pause(t.Context(), admin.client, "idle")) // otherwise a resume has nothing to change
		admin.createTopic(samsa.TopicConfig{Name: "bills"})
		defer txtest.Begin(t, admin.client, samsa.TransactorConfig{ID: "billing"}, txtest.Records("bills", "tea")...).Abort()
		require.NoError(t, admin.client.Grant(t.Context(), samsa.Grant{Principal: "ann", May: samsa.MayRunCron, Name: "report"}))
		defer admin.startReport(func(time.Time) {})()
		cases := []struct {
			kind page.Kind
			form url.Values
		}{
			{page.RunJob, admin.jobForm(page.RunJob, "scheduled")},
			{page.CancelJob, admin.jobForm(page.CancelJob, "retrying")},
			{page.RunCron, url.Values{"group": {"report"}}},
			{page.SendBack, url.Values{"group": {"mail"}, "letter": {"orders/0@0"}}},
			{page.Drop, url.Values{"group": {"mail"}, "letter": {"orders/0@0"}}},
			{page.PauseGroup, url.Values{"group": {"idle"}}},
			{page.ResumeGroup, url.Values{"group": {"idle"}}},
			{page.ResetGroup, formIn(as("ann").get(200, "group", "idle", "reset", "end"), page.ResetGroup)},
			{page.DeleteGroup, url.Values{"group": {"idle"}}},
			{page.SendRecord, url.Values{"topic": {"orders"}, "value": {"tea"}}},
			{page.MoveLeader, url.Values{"topic": {"orders"}, "partition": {"0"}, "to": {fmt.Sprint(orders.Leader%3 + 1)}}},
			{page.AbortTransaction, url.Values{"transaction": {"billing"}}},
			{page.EvictMember, url.Values{"group": {"mail"}, "member": {mail.Members[0].ID}}},
		}
		var covered []page.Kind
		for _, c := range cases {
			covered = append(covered, c.kind)
			c.form.Set("action", string(c.kind))
			resp := as("bob").post("", c.form)
			require.Equal(t, http.StatusForbidden, resp.Code, "%s: %s", c.kind, resp.Body)
			require.Contains(t, resp.Body.String(), "User:bob lacks the permission", c.kind)
		}
		require.ElementsMatch(t, page.ActionKinds(), covered, "each action needs a case")
		for _, c := range cases {
			resp := as("ann").post("", c.form)
			require.Equal(t, http.StatusSeeOther, resp.Code, "%s: %s", c.kind, resp.Body)
			time.Sleep(time.Second)
		}
	})
}

func TestBrokerWithoutQuorumShowsProblemsThroughTheVisitorsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		s := &testSite{T: t, client: c.Client()}
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		time.Sleep(time.Minute)
		require.NoError(t, c.KillAll())
		require.NoError(t, c.Restart(t.Context(), 1))
		time.Sleep(5 * time.Second)
		broker := c.Broker(1)
		pages := host.NewVisitorPages(broker, func(client *samsa.Client) http.Handler {
			if client == broker.Client() { // the cluster may have enforced ACLs meanwhile
				return http.NotFoundHandler()
			}
			return page.New(page.Config{Client: client, ShowRecords: true})
		})
		defer pages.Close()
		s.Handler = pages
		require.Contains(t, visibleText(s.get(200)), "no controller")
	})
}

func TestHiddenDeadLettersAreUnknown(t *testing.T) {
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		admin.allow("bob", samsa.ACLRead, samsa.ResourceTopic, "orders")
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceGroup, "mail")
		require.Contains(t, as("bob").get(200), `data-label="Dead letters">-`)
	})
}

func TestDeniedTopicShowsNoJobsThroughAPrefix(t *testing.T) {
	withEnforcedACLs(t, func(t *testing.T, admin *testSite, as func(string) *testSite) {
		admin.allow("bob", samsa.ACLDescribe, samsa.ResourceGroup, "*")
		read := samsa.ACL{Principal: "bob", Operation: samsa.ACLRead, Resource: samsa.ResourceTopic, Name: "ord", Prefixed: true}
		require.NoError(t, admin.client.CreateACLs(t.Context(), read))
		link := "?records&topic=" + topics.JobTableTopic("orders")
		require.Contains(t, as("bob").followLink(200, link), "secret-id")
		read.Name, read.Prefixed, read.Deny = "orders", false, true
		require.NoError(t, admin.client.CreateACLs(t.Context(), read))
		as("bob").followLink(403, link)
		revealed := as("bob").revealedSecrets()
		delete(revealed, "secret-error") // part of the group's description
		require.Empty(t, revealed)
	})
}
