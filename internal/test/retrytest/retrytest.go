// Package retrytest runs a function that retries a coordinator request against scripted failures, in
// virtual time. Each caller's test states the outcomes of its own policy.
package retrytest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// These times are chosen so that no two timers expire at the same instant.
const (
	latency       = time.Millisecond
	eventTime     = 25 * time.Millisecond // during the third backoff of every policy
	callerTimeout = time.Minute
)

// An Attempt sends one request to the scripted coordinator.
type Attempt = func(context.Context) (partition.Code, error)

// A Caller is the function under test. It retries either attempt or r.FetchOffsets.
type Caller func(ctx context.Context, r *cluster.Router, attempt Attempt) error

type response struct {
	code partition.Code
	err  error
	hang bool
}

type scenario struct {
	responses []response // the last one repeats
	event     func(*run) // happens at eventTime; may be nil
}

var (
	ok          = response{code: partition.OK}
	loading     = response{code: partition.CoordinatorLoading}
	unreachable = response{err: errors.New("unreachable")}
)

var scenarios = map[string]scenario{
	"success":          {responses: []response{ok}},
	"final code":       {responses: []response{loading, {code: partition.Denied}}},
	"recovery":         {responses: []response{loading, unreachable, loading, ok}},
	"metadata change":  {responses: []response{loading, unreachable, loading, ok}, event: func(r *run) { r.view.change() }},
	"always loading":   {responses: []response{loading}},
	"always failing":   {responses: []response{unreachable}},
	"no response":      {responses: []response{{hang: true}}},
	"damaged replica":  {responses: []response{{err: fmt.Errorf("offsets: %w", partition.ReplicaDamaged)}}},
	"context canceled": {responses: []response{loading}, event: func(r *run) { r.cancel() }},
	"router closed":    {responses: []response{unreachable}, event: func(r *run) { r.router.Close() }},
}

// Check runs call in every scenario. want has the outcomes by scenario, in the form
// "ATTEMPTS in DURATION: ERROR".
func Check(t *testing.T, call Caller, want map[string]string) {
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if got := s.outcome(t.Context(), call); got != want[name] {
					t.Errorf("got %q, want %q", got, want[name])
				}
			})
		})
	}
}

func (s scenario) outcome(ctx context.Context, call Caller) string {
	ctx, cancel := context.WithTimeout(ctx, callerTimeout)
	defer cancel()
	r := &run{responses: s.responses, view: &view{changed: make(chan struct{})}, cancel: cancel}
	r.router = cluster.New(r.view, r.serveFetchOffsets, slog.New(slog.DiscardHandler))
	defer r.router.Close()
	if s.event != nil {
		timer := time.AfterFunc(eventTime, func() { s.event(r) })
		defer timer.Stop()
	}
	start := time.Now()
	err := call(ctx, r.router, r.attempt)
	return fmt.Sprintf("%d in %v: %v", r.attempts, time.Since(start).Round(time.Microsecond), err)
}

// A run is one execution of a scenario.
type run struct {
	responses []response
	view      *view
	router    *cluster.Router
	cancel    context.CancelFunc // of the caller's context
	attempts  int
}

func (r *run) attempt(ctx context.Context) (partition.Code, error) {
	resp := r.responses[min(r.attempts, len(r.responses)-1)]
	r.attempts++
	if resp.hang {
		<-ctx.Done()
		return partition.OK, context.Cause(ctx)
	}
	time.Sleep(latency)
	return resp.code, resp.err
}

func (r *run) serveFetchOffsets(ctx context.Context, _ partition.Broker, _ transport.Frame) (transport.Frame, error) {
	code, err := r.attempt(ctx)
	return protocol.FetchOffsets.ResponseFrame(offsets.FetchResponse{Code: code}, nil), err
}
