package page_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/ops/page"
)

// Every visitor can view the cluster, but only the operator can change it.
func Example() {
	broker, err := samsa.Open(context.Background(), samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	allow := func(r *http.Request, a page.Action) error {
		if user, _, _ := r.BasicAuth(); user != "operator" {
			return errors.New("ask an operator")
		}
		return nil
	}
	mux := http.NewServeMux() // pass this to http.ListenAndServe(":8080", login(mux))
	mux.Handle("/samsa", page.New(page.Config{Client: broker.Client(), Allow: allow}))

	resp := httptest.NewRecorder()
	mux.ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/samsa", nil))
	fmt.Println(resp.Code)
	// Output: 200
}
