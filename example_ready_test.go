package samsa_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/samsalog/samsa"
)

// This example serves a readiness endpoint for a load balancer.
func ExampleBroker_Ready() {
	broker, err := samsa.Open(context.Background(), samsa.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/ready", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 3*time.Second)
		defer cancel()
		if err := broker.Ready(ctx); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})

	probe := func() int {
		resp := httptest.NewRecorder()
		mux.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/ready", nil))
		return resp.Code
	}
	fmt.Println(probe())
	if err := broker.Close(); err != nil {
		fmt.Println(err)
	}
	fmt.Println(probe())
	// Output:
	// 200
	// 503
}
