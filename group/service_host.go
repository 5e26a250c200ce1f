package group

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
)

// newTerm returns a term that has loaded no records yet.
func (s *Service) newTerm(ctx context.Context) *coordinatorTerm {
	t := &coordinatorTerm{id: rand.Int64() | 1, groups: map[string]*Coordinator{}, meter: s.cfg.Meter}
	t.ctx, t.cancel = context.WithCancel(ctx)
	t.sequencer = coordinator.NewSequencer(termHost{s, t})
	t.transactions = coordinator.NewTransactions(t.sequencer, coordinator.TransactionConfig{
		NewProducerID: func() int64 { return s.cfg.Transactions.NewProducerID() },
		FirstVersion:  rand.Uint64(),
		ScheduleTick:  func(time.Time) { s.wakeTickLoop() },
		Meter:         t.meter,
		MarkLocally: func(name string, m log.Marker) bool {
			c := t.groups[name]
			if c != nil {
				s.stepCoordinator(t, name, c, transactionMarker{marker: m})
			}
			return c != nil
		},
		OnForcedAbort: func(info txn.Info, reason string) {
			s.cfg.Logger.Warn("transaction aborted", "transaction", info.Name, "client", info.Client, "reason", reason)
		},
	})
	return t
}

// A termHost performs the I/O that package coordinator requests during one term. Its methods run in
// tasks, so other goroutines wait for the commits.
type termHost struct {
	s *Service
	t *coordinatorTerm
}

func (h termHost) Append(records []log.Record) (log.Offset, error) {
	h.s.appendAttempted = true
	return h.s.store.Append(records)
}

// Reply leaves the wait for the commit to the request's own goroutine. See callCoordinator.
func (h termHost) Reply(end log.Offset, token uint64, response any) {
	if done := h.s.pendingCalls[token]; done != nil {
		delete(h.s.pendingCalls, token)
		done <- callResult{response: response, term: h.t, requiredEndOffset: end}
	}
}

func (h termHost) SendMarkers(end log.Offset, name string, m txn.Markers) {
	h.t.goroutines.Go(func() {
		if h.s.awaitCommit(h.t.ctx, h.t, end) {
			h.s.deliverMarkers(h.t, name, m)
		}
	})
}

func (termHost) BarrierRecord() log.Record { return barrierRecord(time.Now().UnixMilli()) }

func (h termHost) AppendStalled(err error) {
	h.s.cfg.Logger.Warn("group records not written; trying again", "error", err)
	h.s.wakeTickLoop()
}

func (h termHost) AppendFailed(err error) { h.s.endTerm(h.t, "append", err) }
