package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// ErrNoRoute is returned by [Mux.Handle] for a record that no route matches.
var ErrNoRoute = errors.New("no route")

// A Route selects the records for one handler of a [Mux]. A Route with only a Func matches every
// record, and so serves as a fallback.
type Route struct {
	// Topic is a topic name, or a pattern as in [samsa.ConsumerConfig].
	//
	// Empty matches any topic.
	Topic string

	// Header and Value restrict the route to records that have this header with this value. Both are
	// case-sensitive. If a record repeats the header, the last one counts.
	//
	// An empty Header matches any record.
	Header, Value string

	// Func handles the records. Use [Typed] for a handler of decoded values.
	Func Func
}

// A Mux passes each record to the most specific route that matches it. It is safe for concurrent use.
//
// Each route has its own outages: its records wait for [Config.MaxOutage] even if other routes succeed.
type Mux struct {
	routes []Route               // each comes before all routes that are more general
	ids    []diagnostics.RouteID // of routes
}

// NewMux returns a mux with the given routes, whose order does not matter. One route is more specific
// than another if it matches only some of the other's records. If two routes can match the same
// record and neither is more specific, NewMux returns an error that names them.
//
// For example, "orders.eu" is more specific than "orders.*", and a route with a header is more specific
// than the same route without one, but "orders.*" and "*.eu" conflict. To route by a second header, use
// the Handle method of another mux as the Func.
func NewMux(routes ...Route) (*Mux, error) {
	var errs []error
	for _, r := range routes {
		errs = append(errs, r.validate())
	}
	if len(routes) == 0 {
		errs = append(errs, errors.New("there is none"))
	}
	err := errors.Join(errs...)
	if err == nil {
		routes, err = sortRoutes(routes)
	}
	if err != nil {
		return nil, fmt.Errorf("handle: bad routes: %w", err)
	}
	m := &Mux{routes: routes}
	for _, r := range routes {
		m.ids = append(m.ids, diagnostics.RouteIDOf(r.Topic+"\x00"+r.Header+"\x00"+r.Value))
	}
	return m, nil
}

// Handle is a [Func] that calls the Func of the record's route.
//
// If there is no route, it returns an error that matches [ErrNoRoute]. Like any failure, that is
// retried before the record becomes a dead letter. During a rolling deploy, the record first waits for a
// newer process, like one that does not fit its type. To ignore records, give them a route whose Func returns nil.
func (m *Mux) Handle(ctx context.Context, rec samsa.Record) error {
	if d, ok := ctx.(*typeDescription); ok {
		d.addRoutes(m.routes)
		return nil
	}
	for i, r := range m.routes {
		if !r.matches(&rec) {
			continue
		}
		if call, ok := ctx.Value(diagnostics.CallKey{}).(*routeContext); ok {
			call.EnterRoute(m.ids[i])
		}
		return r.Func(ctx, rec)
	}
	var subject strings.Builder
	fmt.Fprintf(&subject, "topic %q", rec.Topic)
	var described []string
	for _, r := range m.routes {
		if r.Header == "" || slices.Contains(described, r.Header) {
			continue
		}
		described = append(described, r.Header)
		if value, ok := lastHeaderValue(&rec, r.Header); ok {
			fmt.Fprintf(&subject, " with %s=%.64q", r.Header, value)
		} else {
			subject.WriteString(" without " + r.Header)
		}
	}
	return fmt.Errorf("handle: %w for %s; add one to the mux", ErrNoRoute, subject.String())
}

// Topics returns the sorted names and patterns of the routes, for [Config.Topics].
func (m *Mux) Topics() []string {
	var all []string
	for _, r := range m.routes {
		if r.Topic != "" {
			all = append(all, r.Topic)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (r Route) matches(rec *samsa.Record) bool {
	if r.Header != "" {
		if value, ok := lastHeaderValue(rec, r.Header); !ok || string(value) != r.Value {
			return false
		}
	}
	return r.Topic == "" || topics.Match(r.Topic, rec.Topic)
}

func lastHeaderValue(rec *samsa.Record, key string) (value []byte, ok bool) {
	for _, h := range slices.Backward(rec.Headers) {
		if h.Key == key {
			return h.Value, true
		}
	}
	return nil, false
}

func (r Route) describe() string {
	text := "any topic"
	if r.Topic != "" {
		text = fmt.Sprintf("%.300q", r.Topic)
	}
	if r.Header != "" {
		text += fmt.Sprintf(" with %s=%q", r.Header, r.Value)
	}
	return text
}

func (r Route) validate() error {
	switch err := topics.Validate(r.Topic); {
	case r.Topic != "" && err != nil:
		return fmt.Errorf("%w: Topic %w", samsa.ErrInvalidTopic, err)
	case r.Func == nil:
		return fmt.Errorf("the route for %s has no Func", r.describe())
	case r.Header == "" && r.Value != "":
		return fmt.Errorf("the route for %s has Value %q, but no Header", r.describe(), r.Value)
	}
	return nil
}

// sortRoutes returns the routes with the more specific ones first, or an error for each pair that
// conflicts.
func sortRoutes(routes []Route) ([]Route, error) {
	var errs []error
	order, moreGeneral := make([]int, len(routes)), make([]int, len(routes))
	for i, a := range routes {
		order[i] = i
		for j, b := range routes[:i] {
			switch onlyA, onlyB, both := compareRoutes(a, b); {
			case !both:
			case onlyA && onlyB:
				errs = append(errs, fmt.Errorf("the routes for %s and for %s can match the same record, and neither is more specific; narrow one of them",
					b.describe(), a.describe()))
			case onlyA:
				moreGeneral[j]++
			case onlyB:
				moreGeneral[i]++
			default:
				errs = append(errs, fmt.Errorf("there are two routes for %s; remove one of them", a.describe()))
			}
		}
	}
	slices.SortStableFunc(order, func(i, j int) int { return moreGeneral[j] - moreGeneral[i] })
	sorted := make([]Route, len(routes))
	for n, i := range order {
		sorted[n] = routes[i]
	}
	return sorted, errors.Join(errs...)
}

// compareRoutes reports whether some record matches both routes. If so, it also reports whether one
// matches only a, and one only b.
func compareRoutes(a, b Route) (onlyA, onlyB, both bool) {
	if a.Header == b.Header && a.Value != b.Value {
		return true, true, false
	}
	onlyA, onlyB, both = topics.Compare(cmp.Or(a.Topic, "**"), cmp.Or(b.Topic, "**"))
	if a.Header != b.Header {
		onlyA, onlyB = onlyA || b.Header != "", onlyB || a.Header != ""
	}
	return onlyA, onlyB, both
}
