package page

import (
	"context"
	"maps"
	"net/http"
	"slices"
)

// ActionKinds returns the kinds of actions that the page performs.
func ActionKinds() []Kind {
	return slices.Collect(maps.Keys(new(server).actions(context.Background(), nil, new(Action))))
}

// RouteParams returns the query parameter that selects each route.
func RouteParams() (params []string) {
	for _, r := range routes() {
		params = append(params, r.param)
	}
	return params
}

// The limits of the memory for submitted forms.
const (
	MaxUsedTokens   = maxUsedTokens
	MaxFailureBytes = maxFailureBytes
)

// LimitIndexedLetters sets the number of dead letters that a new page indexes.
func LimitIndexedLetters(h http.Handler, n int) { h.(*server).letters.capacity = n }
