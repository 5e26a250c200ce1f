package page_test

import (
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/service/ops/page"
)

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
