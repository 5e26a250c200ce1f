package page_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/ops/page"
)

// allowActions enables changes, except to the group "tax", and returns the list of actions passed
// to Config.Allow.
func (s *testSite) allowActions() *[]page.Action {
	actions := new([]page.Action)
	s.Handler = page.New(page.Config{Client: s.client, ShowRecords: true, Allow: func(_ *http.Request, a page.Action) error {
		*actions = append(*actions, a)
		if a.Group == "tax" {
			return errors.New("ask the tax team")
		}
		return nil
	}})
	return actions
}

func TestDeadLettersCanBeRequeuedAndDroppedFromUI(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		for i := range 5 {
			s.produceRecords(samsa.Record{Topic: "orders", Key: []byte("ann"), Value: fmt.Append(nil, "<b>", i)})
		}
		s.runFailingHandler(errors.New("<i>mailbox</i> is full"))
		html := s.get(200, "letters", "mail")
		require.Contains(s, html, "5 dead letters")
		require.Contains(s, html, "&lt;i&gt;mailbox&lt;/i&gt; is full")
		require.Contains(s, html, "&lt;b&gt;4")
		require.NotContains(s, html, "<button name")
		require.Contains(s, s.get(200, "group", "mail"), `href="?letters=mail"`)

		actions := s.allowActions()
		ids := regexp.MustCompile(`name="letter" value="([^"]+@[^"]+)"`).FindAllStringSubmatch(s.get(200, "letters", "mail"), -1)
		require.Len(s, ids, 5)
		slices.Reverse(ids)
		require.Equal(s, http.StatusBadRequest, s.post("?letters=mail", url.Values{"action": {"drop"}, "group": {"mail"}}).Code)
		resp := s.post("?letters=mail", url.Values{"action": {"drop"}, "group": {"mail"}, "letter": {ids[0][1], ids[3][1]}})
		require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
		require.Contains(s, s.followLink(200, resp.Header().Get("Location")), "Dropped 2 dead letters.")
		require.Equal(s, page.Action{Kind: page.Drop, Group: "mail"}, (*actions)[1])
		html = s.get(200, "letters", "mail")
		require.Contains(s, html, "3 dead letters")
		require.NotContains(s, html, "&lt;b&gt;3")

		all := url.Values{"action": {"send-back"}, "group": {"mail"}, "all": {"3"}, "last": {ids[3][1]}}
		require.Equal(s, http.StatusBadRequest, s.post("?letters=mail", all).Code, "the newest dead letter that the visitor saw is gone")
		all.Set("last", ids[2][1])
		require.Equal(s, http.StatusSeeOther, s.post("?letters=mail", all).Code)
		require.Contains(s, s.get(200, "letters", "mail"), "1 dead letter ", "a dead letter that the visitor has not seen remains")
		all.Set("last", ids[4][1])
		resp = s.post("?letters=mail", all)
		require.Equal(s, http.StatusSeeOther, resp.Code, resp.Body.String())
		require.Contains(s, s.get(200, "letters", "mail"), "0 dead letters")
		s.runFailingHandler(errors.New("still full"))
		require.Contains(s, s.get(200, "letters", "mail"), "3 dead letters")
	})
}

// runFailingHandler runs the group "mail" for one second with a handler that fails permanently with
// err.
func (s *testSite) runFailingHandler(err error) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Second)
	defer cancel()
	require.NoError(s, handle.Run(ctx, s.client, handle.Config{Group: "mail", Topics: []string{"orders"}},
		func(context.Context, samsa.Record) error { return handle.Permanent(err) }))
}

func TestGroupCanBeDeletedFromUI(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.allowActions()
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		require.NoError(s, s.client.Group("mail").Reset(s.Context(), samsa.StartEarliest, "orders"))
		overview := s.outcomeOf("?group=mail", groupForm(page.DeleteGroup, "mail"))
		require.Contains(s, overview, "The group and its offsets are deleted.")
		require.NotContains(s, overview, "outcome=", "a link must not show it again")
		s.get(404, "group", "mail")
	})
}

func TestGroupMembersAreShownAndCanBeEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 2})
		s.produceRecords(samsa.Record{Topic: "orders"})
		consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, InstanceID: "<mail>-0", Client: "host-a"})
		require.NoError(t, err)
		_, err = consumer.Poll(t.Context(), 1)
		require.NoError(t, err)
		html := s.get(200, "group", "mail")
		require.Contains(t, html, "assignor uniform")
		require.Contains(t, visibleText(html), "host-a <mail>-0 2 live")
		require.NotContains(t, html, "<option")
		require.NoError(t, consumer.Close())
		require.Contains(t, s.get(200, "group", "mail"), `"Partitions">2<td>away, its partitions wait`)

		info, err := s.client.Group("mail").Info(t.Context())
		require.NoError(t, err)
		evict := url.Values{"action": {"evict-member"}, "group": {"mail"}, "member": {info.Members[0].ID}}
		require.Equal(t, http.StatusForbidden, s.post("?group=mail", evict).Code)
		actions := s.allowActions()
		require.Contains(t, s.get(200, "group", "mail"), `<option value="`+info.Members[0].ID+`">&lt;mail&gt;-0 `)
		resp := s.post("?group=mail", evict)
		require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body.String())
		require.Regexp(t, `^\?at=\d+&group=mail&outcome=evict-member$`, resp.Header().Get("Location"))
		require.Equal(t, []page.Action{{Kind: page.EvictMember, Group: "mail", Member: info.Members[0].ID}}, *actions)
		require.Contains(t, s.get(200, "group", "mail"), "0 members")
		require.Equal(t, http.StatusNotFound, s.post("?group=mail", evict).Code)
	})
}

func TestActionsRequirePermission(t *testing.T) {
	s := newTestSite(t)
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	for _, group := range []string{"mail", "tax"} {
		require.NoError(t, s.client.Group(group).Reset(t.Context(), samsa.StartEarliest, "orders"))
	}
	remove := func(group string) url.Values { return url.Values{"action": {"delete-group"}, "group": {group}} }
	resp := s.post("", remove("mail"))
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Contains(t, resp.Body.String(), "Its program allows no changes.")

	actions := s.allowActions()
	resp = s.post("", remove("tax"))
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Contains(t, resp.Body.String(), "ask the tax team")
	require.Len(t, *actions, 1)

	// Neither a cross-site form nor parameters in the URL can trigger an action.
	r := httptest.NewRequest(http.MethodPost, "/samsa?action=delete-group&group=mail", nil)
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	resp = httptest.NewRecorder()
	s.ServeHTTP(resp, r)
	require.Equal(t, http.StatusForbidden, resp.Code)
	require.Equal(t, http.StatusBadRequest, s.post("?action=delete-group&group=mail", nil).Code)
	s.get(200, "action", "delete-group", "group", "mail")
	require.Len(t, *actions, 1)
	s.get(200, "group", "mail")
	s.get(200, "group", "tax")
}

func TestPartitionLeaderCanBeMovedFromUI(t *testing.T) {
	s := newTestSite(t)
	s.allowActions()
	s.createTopic(samsa.TopicConfig{Name: "orders"})
	move := url.Values{"action": {"move-leader"}, "topic": {"orders"}, "partition": {"0"}, "to": {"1"}}
	resp := s.post("?topic=orders", move)
	require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body.String())
	require.Contains(t, s.followLink(200, resp.Header().Get("Location")), "Broker 1 now leads partition 0.")
	move.Set("to", "7")
	resp = s.post("?topic=orders", move)
	require.Equal(t, http.StatusConflict, resp.Code, "broker 7 has no replica")
	require.Regexp(t, `(?s)id="move-leader"[^>]* open>.*name="to" value="7"`, resp.Body.String())
	move.Set("partition", "7")
	require.Equal(t, http.StatusNotFound, s.post("?topic=orders", move).Code)
	move.Set("partition", "0")
	move.Set("to", "x")
	require.Equal(t, http.StatusBadRequest, s.post("?topic=orders", move).Code)
}
