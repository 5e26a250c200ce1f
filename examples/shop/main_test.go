package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

// request passes an HTTP request to the shop's handler and returns the response.
func (s *shop) request(method, path, body string) (code int, response string) {
	w := httptest.NewRecorder()
	s.routes().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w.Code, w.Body.String()
}

// getSales returns the response to GET /sales.
func (s *shop) getSales() string {
	_, sales := s.request(http.MethodGet, "/sales", "")
	return sales
}

// The first attempt at each charge fails, and the shop restarts between the two orders.
func TestShopChargesAndCountsEachOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Setup(t)
		mails := make(chan string, 10)
		attempts := make(map[string]int) // keyed by charge ID
		for _, want := range []string{"lamp 4200\n", "lamp 8400\n"} {
			s := newShop(t.Context(), cluster.Client())
			s.mail = func(_ context.Context, o Order) error { mails <- o.Customer + ": " + o.Item; return nil }
			s.charge = func(id string, _ Order) error {
				if attempts[id]++; attempts[id] == 1 {
					return errors.New("the bank is busy")
				}
				return nil
			}
			stop := cluster.Go(t, s.run)

			code, _ := s.request(http.MethodPost, "/orders", `{"Customer":"ann","Item":"lamp","Cents":4200}`)
			require.Equal(t, http.StatusOK, code)
			require.Equal(t, "ann: lamp", <-mails)
			cluster.WaitIdle(t)
			require.Equal(t, want, s.getSales())
			stop()
		}
		require.Len(t, attempts, 2)
		require.Empty(t, mails)
	})
}

// A record that is not a valid order, such as one sent by hand, must not stop the shop, because the
// shop reads it again on every start.
func TestShopSkipsMalformedRecord(t *testing.T) {
	cluster := samsatest.Setup(t)
	s := newShop(t.Context(), cluster.Client())
	cluster.Seed(t, paid.Name, samsatest.Record{Value: "a lamp"})
	samsatest.SeedValues(t, cluster, paid, Order{Customer: "ann", Item: "lamp", Cents: 4200})
	cluster.Go(t, s.run)
	cluster.WaitIdle(t)
	require.Equal(t, "lamp 4200\n", s.getSales())
}

func TestShopRejectsInvalidOrder(t *testing.T) {
	s := newShop(t.Context(), samsatest.Start(t, 1).Client())
	for _, body := range []string{"", "{}", "[1]"} {
		code, response := s.request(http.MethodPost, "/orders", body)
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, response, "with a Customer")
	}
}
