package page_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/ops/page"
)

func withSendSite(t *testing.T, test func(*testSite)) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		s.enableSend()
		s.createTopic(samsa.TopicConfig{Name: "orders", Partitions: 1})
		test(s)
	})
}

// newSendForm returns a form with a new token.
func (s *testSite) newSendForm(value string) url.Values {
	form := formIn(s.get(200, "topic", "orders", "send", ""), page.SendRecord)
	form.Set("value", value)
	return form
}

func (s *testSite) addressAfter(form url.Values) string {
	return s.postOnly(s.Context(), "", form).Header().Get("Location")
}

func (s *testSite) storedOrders() int {
	info, err := s.client.Topic("orders").Partition(0).Info(s.Context())
	require.NoError(s, err)
	return int(info.End)
}

func TestEveryPostedFormHasItsOwnToken(t *testing.T) {
	withSiteInVirtualTime(t, func(s *testSite, _ *samsatest.Cluster) {
		defer s.startMail()()
		s.Handler = page.New(page.Config{Client: s.client, Allow: allowAll, EnableSend: true, EnableJobActions: true, EnablePause: true})
		tokens := make(map[string]bool)
		for _, link := range []string{"?group=mail", "?jobs=mail", "?letters=mail", "?topic=orders", "?topic=orders&send"} {
			forms := strings.Split(s.followLink(200, link), `method="post"`)[1:]
			require.NotEmpty(s, forms, link)
			for _, form := range forms {
				token := formIn(`method="post"`+form, "").Get("token")
				require.NotEmpty(s, token, link)
				require.False(s, tokens[token], link)
				tokens[token] = true
			}
		}
	})
}

func TestFormActsOnce(t *testing.T) {
	withSendSite(t, func(s *testSite) {
		form := s.newSendForm("tea")
		require.NotContains(s, s.outcomeOf("", form), "more than once")
		again := s.outcomeOf("", form)
		require.Contains(s, again, "The record is stored in partition 0, at offset 0.")
		require.Contains(s, again, "more than once")

		form.Set("value", "coffee")
		edited := s.post("", form).Body.String()
		require.Contains(s, edited, "already submitted with other input")
		require.Contains(s, edited, "coffee</textarea>")
		require.Equal(s, 1, s.storedOrders())

		s.outcomeOf("", s.newSendForm("tea"))
		require.Equal(s, 2, s.storedOrders(), "another form may have the same input")
	})
}

func TestSecondClickGetsTheOutcomeOfTheAbandonedRequest(t *testing.T) {
	withSendSite(t, func(s *testSite) {
		s.Handler = page.New(page.Config{Client: s.client, EnableSend: true, Allow: func(*http.Request, page.Action) error {
			time.Sleep(500 * time.Millisecond)
			return nil
		}})
		form := s.newSendForm("tea")
		ctx, abandon := context.WithCancel(s.Context())
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { s.postOnly(ctx, "", form) })
		time.Sleep(200 * time.Millisecond)
		abandon()
		require.Contains(s, s.outcomeOf("", form), "The record is stored")
		require.Equal(s, 1, s.storedOrders())
	})
}

func TestOtherInstanceAcceptsFormsAndShowsOutcomes(t *testing.T) {
	withSendSite(t, func(s *testSite) {
		form := s.newSendForm("tea")
		s.enableSend() // each call replaces the instance
		stored := s.addressAfter(form)
		form = s.newSendForm("secret")
		form.Set("partition", "secret")
		failed := s.addressAfter(form)
		require.NotContains(s, failed, "secret")

		s.enableSend()
		require.Contains(s, s.followLink(200, stored), "The record is stored in partition 0, at offset 0.")
		require.Contains(s, s.followLink(200, failed), "The action has failed.")
	})
}

func TestUnconfirmedSendKeepsItsInputAndItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{{Name: "orders", Partitions: 1}}})
		info, err := c.Client().Topic("orders").Partition(0).Info(t.Context())
		require.NoError(t, err)
		s := &testSite{T: t, client: c.Broker(info.Leader).Client()}
		s.enableSend()
		form := s.newSendForm("tea")
		c.Isolate(info.Leader)
		address := s.addressAfter(form)
		view := s.followLink(http.StatusServiceUnavailable, address)
		require.Contains(t, view, "may have been stored")
		require.Contains(t, view, "tea</textarea>")

		c.Heal()
		time.Sleep(time.Minute)
		stored := s.storedOrders()
		require.Contains(t, s.post("", form).Body.String(), "may have been stored")
		require.Equal(t, stored, s.storedOrders())
		s.enableSend()
		require.Contains(t, s.followLink(200, address), "may have taken effect")
	})
}

func TestTimeoutOfAnActionSaysThatItMayHaveTakenEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{{Name: "orders"}}})
		require.NoError(t, c.Client().Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		s := &testSite{T: t, client: c.Broker(1).Client()}
		s.allowActions()
		c.Isolate(1)
		address := s.addressAfter(groupForm(page.DeleteGroup, "mail"))
		c.Heal()
		require.Contains(t, address, "error=unconfirmed")
		require.Contains(t, s.followLink(http.StatusServiceUnavailable, address), "may have taken effect")
	})
}

func TestLinkCannotPutTextOnThePage(t *testing.T) {
	withSendSite(t, func(s *testSite) {
		for _, link := range []string{"?outcome=pay&error=pay&failure=pay", "?outcome=drop&n=pay&n=1&n=2&n=3"} {
			require.NotContains(s, s.followLink(200, link), "pay")
		}
	})
}

func TestPageForgetsTheOldestTokens(t *testing.T) {
	withSendSite(t, func(s *testSite) {
		form := s.newSendForm("tea")
		s.addressAfter(form)
		useToken := func(n int) { s.addressAfter(url.Values{"token": {fmt.Sprint(n)}}) }
		for n := range page.MaxUsedTokens - 1 {
			useToken(n)
		}
		s.addressAfter(form)
		require.Equal(s, 1, s.storedOrders())
		useToken(-1)
		s.addressAfter(form)
		require.Equal(s, 2, s.storedOrders())
	})
}

func TestPageForgetsTheOldestInput(t *testing.T) {
	sample.Heavy(t)
	withSendSite(t, func(s *testSite) {
		s.Handler = page.New(page.Config{Client: s.client, EnableSend: true, Allow: func(*http.Request, page.Action) error { return errors.New("not today") }})
		oldest := s.addressAfter(s.newSendForm("tea"))
		failLarge := func() { s.addressAfter(s.newSendForm(strings.Repeat("x", page.MaxFailureBytes/4))) }
		for range 3 {
			failLarge()
		}
		require.Contains(s, s.followLink(403, oldest), "tea</textarea>")
		failLarge()
		require.Contains(s, s.followLink(200, oldest), "has forgotten it")
		newest := s.addressAfter(s.newSendForm("coffee"))
		s.addressAfter(s.newSendForm("milk"))
		require.Contains(s, s.followLink(403, newest), "coffee</textarea>", "an eviction frees its bytes")
	})
}
