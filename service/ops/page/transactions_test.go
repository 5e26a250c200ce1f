package page_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/service/ops/page"
)

func TestPageLeavesMarkersOutOfCountsAndRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		require.NoError(t, s.client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		commitThree := func(value string) {
			for range 3 {
				require.NoError(t, txtest.Begin(t, s.client, samsa.TransactorConfig{}, txtest.Records("orders", value)...).Commit())
			}
			time.Sleep(3 * time.Second)
		}
		commitThree("tea")
		require.Regexp(t, `Records per second 0.3 .* Lag 3 records.* orders \d+ \w+ 3 0.3 .* mail empty 0 3 `, visibleText(s.get(200)))
		require.Regexp(t, `0.3 records a second.* mail empty 0 3 .* 0.3 0 6`, visibleText(s.get(200, "topic", "orders")))
		require.Regexp(t, `lag 3,.* orders/0 0 6 3`, visibleText(s.get(200, "group", "mail")))

		commitThree(strings.Repeat("x", 450_000))
		require.Regexp(t, `Records per second ≤ 0.9 .* Lag ≤ 12 records.* MiB ≤ 12 ≤ 0.9 `, visibleText(s.get(200)))
	})
}

func TestPageShowsAndAbortsOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSite(t)
		s.createTopic(samsa.TopicConfig{Name: "orders"})
		s.produceRecords(txtest.Records("orders", "first-order")...)
		tx := txtest.Begin(t, s.client, samsa.TransactorConfig{ID: "billing", Client: "<host>"}, txtest.Records("orders", "open-order")...)
		s.produceRecords(txtest.Records("orders", "last-order")...)
		time.Sleep(3 * time.Second)

		html := s.get(200)
		require.Contains(t, visibleText(section(html, "transactions")), "billing open <host> 3s 15m0s orders/0")
		require.NotContains(t, html, "abort-transaction")
		require.Contains(t, s.get(200, "topic", "orders"), "2 held back")
		begun := time.Now()
		for _, view := range []string{"records", "tail"} {
			html = s.get(200, "topic", "orders", view, "")
			require.Contains(t, html, "first-order")
			require.Contains(t, html, "An open transaction holds back")
			require.NotContains(t, html, "last-order")
		}
		require.Contains(t, html, "after=0.1", "the tail continues at the transaction")
		require.Zero(t, time.Since(begun), "browsing does not wait for the transaction")

		form := url.Values{"action": {"abort-transaction"}, "transaction": {"billing"}}
		require.Equal(t, http.StatusForbidden, s.post("", form).Code)
		actions := s.allowActions()
		require.Contains(t, s.get(200), `value="abort-transaction"`)
		require.Equal(t, http.StatusSeeOther, s.post("", form).Code)
		require.Equal(t, []page.Action{{Kind: page.AbortTransaction, Transaction: "billing"}}, *actions)
		require.ErrorIs(t, tx.Commit(), samsa.ErrAborted)
		require.NotContains(t, s.get(200), "Open transactions")
		html = s.get(200, "topic", "orders", "tail", "", "after", "0.1")
		require.Contains(t, html, "last-order")
		require.NotContains(t, html, "open-order")
		form.Set("transaction", "other")
		require.Equal(t, http.StatusConflict, s.post("", form).Code)
	})
}
