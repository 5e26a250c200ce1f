package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// request passes an HTTP request to the shop's handler and returns the response.
func (s *shop) request(method, path, body string) (code int, response string) {
	w := httptest.NewRecorder()
	s.routes().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
	return w.Code, w.Body.String()
}

// awaitSales waits until GET /sales returns want.
func (s *shop) awaitSales(t *testing.T, want string) {
	t.Helper()
	require.Eventually(t, func() bool { _, sales := s.request(http.MethodGet, "/sales", ""); return sales == want }, time.Minute, time.Millisecond)
}

// The first attempt at each charge fails, and the shop restarts between the two orders.
func TestShopChargesAndCountsEachOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker, err := samsa.Open(t.Context(), samsa.Config{})
		require.NoError(t, err)
		defer func() { require.NoError(t, broker.Close()) }()
		mails := make(chan string, 10)
		attempts := make(map[string]int) // keyed by charge ID
		for _, want := range []string{"lamp 4200\n", "lamp 8400\n"} {
			s := newShop(t.Context(), broker.Client())
			s.mail = func(_ context.Context, o Order) error { mails <- o.Customer + ": " + o.Item; return nil }
			s.charge = func(id string, _ Order) error {
				if attempts[id]++; attempts[id] == 1 {
					return errors.New("the bank is busy")
				}
				return nil
			}
			ctx, stop := context.WithCancel(t.Context())
			stopped := make(chan error)
			go func() { stopped <- s.run(ctx) }()

			code, _ := s.request(http.MethodPost, "/orders", `{"Customer":"ann","Item":"lamp","Cents":4200}`)
			require.Equal(t, http.StatusOK, code)
			require.Equal(t, "ann: lamp", <-mails)
			s.awaitSales(t, want)
			stop()
			require.NoError(t, <-stopped)
		}
		require.Len(t, attempts, 2)
		require.Empty(t, mails)
	})
}

// A record that is not a valid order, such as one sent by hand, must not stop the shop, because the
// shop reads it again on every start.
func TestShopSkipsMalformedRecord(t *testing.T) {
	s := newShop(t.Context(), samsatest.Start(t, 1).Client())
	_, err := s.producer.Send(t.Context(), samsa.Record{Topic: paid.Name, Value: []byte("a lamp")})
	require.NoError(t, err)
	_, err = paid.Send(t.Context(), s.producer, nil, Order{Customer: "ann", Item: "lamp", Cents: 4200})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- s.run(ctx) }()
	s.awaitSales(t, "lamp 4200\n")
	stop()
	require.NoError(t, <-stopped)
}

func TestShopRejectsInvalidOrder(t *testing.T) {
	s := newShop(t.Context(), samsatest.Start(t, 1).Client())
	for _, body := range []string{"", "{}", "[1]"} {
		code, response := s.request(http.MethodPost, "/orders", body)
		require.Equal(t, http.StatusBadRequest, code)
		require.Contains(t, response, "with a Customer")
	}
}
