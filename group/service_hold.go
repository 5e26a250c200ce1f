package group

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/partition"
)

// A commitGate counts the requests to commit a transaction during a term, and delays them while a
// backup holds commits. See [txn.HoldRequest].
type commitGate struct {
	version uint64      // starts at a random value, so that no other term repeats it
	hold    *commitHold // nil unless commits are held
}

func newCommitGate() commitGate { return commitGate{version: rand.Uint64()} }

// A commitHold lasts until all its senders have released it, or none has renewed it for [txn.MaxHold].
type commitHold struct {
	senders    map[uint64]bool
	committing map[string]bool // the transactional IDs whose commit lacks markers
	waiting    []uint64        // the tokens of the calls that wait until there are none
	delayed    []delayedCommit // in order of arrival
	limit      time.Time       // no renewal extends the hold beyond it
	timer      *time.Timer
	stopTimer  context.CancelFunc
}

type delayedCommit struct {
	token   uint64
	request txn.EndRequest
}

// HoldCommits begins or ends a backup's hold on commit verdicts. The caller must check r.Epoch.
func (s *Service) HoldCommits(ctx context.Context, r txn.HoldRequest) txn.HoldResponse {
	errorResponse := func(code partition.Code) txn.HoldResponse { return txn.HoldResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		h := t.commits.hold
		if r.Hold {
			if h == nil {
				h = s.beginHold(t)
			} else if h.senders[r.Sender] {
				h.timer.Reset(max(min(txn.MaxHold, time.Until(h.limit)), 1))
			}
			h.senders[r.Sender], h.waiting = true, append(h.waiting, token)
			if len(h.committing) == 0 {
				s.replyToHolders(t, h)
			}
			return
		}
		t.sequencer.Reply(token, t.describeCommits())
		if h != nil {
			if delete(h.senders, r.Sender); len(h.senders) == 0 {
				s.endHold(t, h)
			}
		}
	})
}

// commitTransaction is [Service.EndTransaction] for a valid request to commit.
func (s *Service) commitTransaction(ctx context.Context, r txn.EndRequest) txn.EndResponse {
	errorResponse := func(code partition.Code) txn.EndResponse { return txn.EndResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if h := t.commits.hold; h != nil {
			h.delayed = append(h.delayed, delayedCommit{token, r})
		} else {
			s.stepCommit(t, token, r)
		}
	})
}

// The methods below may be called only from tasks.

func (s *Service) stepCommit(t *coordinatorTerm, token uint64, r txn.EndRequest) {
	t.commits.version++
	s.stepTransaction(t, r.Name, txn.Request{Token: token, Message: r})
}

// committingTransactions returns the transactional IDs whose commit lacks markers.
func (t *coordinatorTerm) committingTransactions() map[string]bool {
	names := map[string]bool{}
	for name, c := range t.transactions {
		if c.Committing() {
			names[name] = true
		}
	}
	return names
}

func (t *coordinatorTerm) describeCommits() txn.HoldResponse {
	return txn.HoldResponse{Version: t.commits.version, Settled: len(t.committingTransactions()) == 0, InUse: len(t.transactions) > 0}
}

func (s *Service) beginHold(t *coordinatorTerm) *commitHold {
	ctx, cancel := context.WithCancel(t.ctx)
	h := &commitHold{senders: map[uint64]bool{}, committing: t.committingTransactions(), stopTimer: cancel}
	h.limit, h.timer = time.Now().Add(txn.MaxRenewedHold), time.NewTimer(txn.MaxHold)
	t.commits.hold = h
	t.goroutines.Go(func() {
		select {
		case <-ctx.Done():
		case <-h.timer.C:
			s.submitTask(func() { s.endHold(t, h) })
		}
	})
	return h
}

// noteMarkersWritten reports that the latest transaction of a transactional ID has all its markers.
func (s *Service) noteMarkersWritten(t *coordinatorTerm, name string) {
	if h := t.commits.hold; h != nil && h.committing[name] {
		if delete(h.committing, name); len(h.committing) == 0 {
			s.replyToHolders(t, h)
		}
	}
}

func (s *Service) replyToHolders(t *coordinatorTerm, h *commitHold) {
	for _, token := range h.waiting {
		if s.currentTerm == t {
			t.sequencer.Reply(token, t.describeCommits())
		}
	}
	h.waiting = nil
}

// endHold ends h unless it is over already, and processes the delayed commits.
func (s *Service) endHold(t *coordinatorTerm, h *commitHold) {
	if t.commits.hold != h {
		return
	}
	t.commits.hold = nil
	h.stopTimer()
	s.replyToHolders(t, h)
	for _, c := range h.delayed {
		if s.pendingCalls[c.token] != nil { // otherwise its sender may have moved on to another transaction
			s.stepCommit(t, c.token, c.request)
		}
	}
}
