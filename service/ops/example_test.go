package ops_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/ops"
)

// A service serves its probes and metrics from the same mux as its own routes.
func Example() {
	broker, err := samsa.Open(context.Background(), samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	mux := http.NewServeMux() // pass this to http.ListenAndServe(":8080", mux)
	mux.Handle("GET /live", ops.Live(broker))
	mux.Handle("GET /ready", ops.Ready(broker))
	mux.Handle("GET /metrics", ops.Metrics(ops.MetricsConfig{Broker: broker, Groups: []string{"mail"}}))

	probe := func(path string) {
		resp := httptest.NewRecorder()
		mux.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, path, nil))
		fmt.Println(path, resp.Code)
	}
	probe("/live")
	probe("/ready")
	probe("/metrics")
	if err := broker.Close(); err != nil {
		log.Fatal(err)
	}
	probe("/live")
	probe("/ready")
	// Output:
	// /live 200
	// /ready 200
	// /metrics 200
	// /live 503
	// /ready 503
}
