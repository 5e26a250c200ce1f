package page_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

func allowAll(*http.Request, page.Action) error { return nil }

// startMail runs the group "mail" until stop is called, with jobs in all states. Every text that
// comes from a record or a handler starts with "secret-".
func (s *testSite) startMail() (stop func()) {
	s.Helper()
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	record := func(key, value string, headers ...samsa.Header) samsa.Record {
		return samsa.Record{Topic: "orders", Key: []byte("secret-key " + key), Value: []byte("secret-value " + value), Headers: append(headers,
			samsa.Header{Key: "secret-name", Value: []byte("secret-header")}, samsa.Header{Key: "samsa-job-id", Value: []byte("secret-id " + value)})}
	}
	s.produceRecords(record("ann", "dead"), record("bob", "retrying"), record("bob", "waiting"), record("cyd", "running"),
		record("dan", "scheduled", samsa.NotBefore(time.Now().Add(48*time.Hour))))
	s.scheduleJobs("secret-id ahead")
	ctx, cancel := context.WithCancel(s.Context())
	done := make(chan error)
	go func() {
		done <- handle.Run(ctx, s.client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(_ context.Context, rec samsa.Record) error {
			switch string(rec.Value) {
			case "secret-value dead":
				return handle.Permanent(errors.New("secret-error <b>no mailbox"))
			case "secret-value retrying":
				return errors.New("secret-error <b>mailbox full")
			case "secret-value running":
				<-ctx.Done()
			}
			return nil
		})
	}()
	time.Sleep(2 * time.Minute)
	return func() {
		cancel()
		require.NoError(s, <-done)
	}
}

// revealedSecrets requests every route for every topic and group, and returns a link that reveals
// each kind of secret.
func (s *testSite) revealedSecrets() map[string]string {
	groups, err := s.client.Groups(s.Context())
	require.NoError(s, err)
	secret, revealed := regexp.MustCompile(`secret-[a-z]+`), make(map[string]string)
	for _, param := range page.RouteParams() {
		for _, name := range append(unexported.KnownTopics(s.client), groups...) {
			for _, rest := range []string{"", "&partition=0&offset=0&text=secret&topic=" + name} {
				link := "/?" + param + "=" + name + rest
				resp := httptest.NewRecorder()
				s.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, link, nil))
				require.NotEqual(s, http.StatusInternalServerError, resp.Code, "%s: %s", link, resp.Body)
				for _, found := range secret.FindAllString(fmt.Sprint(resp.Header(), resp.Body), -1) {
					revealed[found] = link
				}
			}
		}
	}
	return revealed
}

func TestDefaultHidingCoversEveryRoute(t *testing.T) {
	sample.Heavy(t)
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		require.Len(s, s.revealedSecrets(), 6, "without the setting, the same requests reveal everything")
		require.Contains(s, s.get(200), "secret-error")

		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll, EnableSend: true, EnableJobActions: true})
		require.Empty(s, s.revealedSecrets())
		require.Len(s, rowKeys(s.get(200, "jobs", "mail"), "jobs"), 6)
		require.Equal(s, s.get(403, "jobs", "mail", "id", "other"), s.get(403, "jobs", "mail", "id", "secret-id ahead"))
		time.Sleep(10 * time.Minute) // the retries become another kind of problem
		require.NotContains(s, s.get(200), "secret")
		require.Contains(s, s.get(200), "are retrying records")
		require.Contains(s, s.get(200, "letters", "mail"), "orders/0@0")
		require.Contains(s, s.get(200, "letters", "mail"), "ShowRecords")
		for _, view := range []string{"records", "tail"} {
			match := s.get(403, "topic", "orders", view, "", "text", "secret")
			require.Contains(s, match, "ShowRecords")
			require.Equal(s, match, s.get(403, "topic", "orders", view, "", "text", "other"), "a search must not confirm a guess")
		}
	})
}

func TestSendIsConfirmedWhileRecordsAreHidden(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll, EnableSend: true})
		resp := s.post("", url.Values{"action": {"send-record"}, "topic": {"orders"}, "value": {"tea"}})
		require.Contains(s, s.followLink(200, resp.Header().Get("Location")), "The record is stored in partition 0, at offset 0.")
	})
}

func TestPageWorksUnderAnyPath(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		for _, path := range []string{"", "/", "/a%20b/c/", "/index.html"} {
			for _, link := range []string{"", "?file=page.css", "?file=page.js", "?group=mail", "?letters=mail", "?jobs=mail", "?topic=orders&records"} {
				require.NotRegexp(s, `(href="|src="|action="|url\(")[^?]`, s.followLink(200, path+link), "links must keep the path")
			}
		}
	})
}
