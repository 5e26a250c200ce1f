package group

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// TransactionPeers connects a [Service] to the other parties of a transaction. It must be safe for
// concurrent use.
type TransactionPeers interface {
	// NewProducerID returns an unused producer ID that names the Service's partition.
	NewProducerID() int64
	// JoinTransaction and ResolveTransaction make one attempt to reach a transaction's coordinator.
	JoinTransaction(ctx context.Context, r txn.JoinRequest) (txn.JoinResponse, error)
	ResolveTransaction(ctx context.Context, r txn.ResolveRequest) (txn.ResolveResponse, error)
	// DeliverMarker retries until a participant has committed a marker or no longer exists. It fails
	// only if ctx ends or the broker stops.
	DeliverMarker(ctx context.Context, to txn.Participant, m log.Marker) error
	// DeliverMarkers is like DeliverMarker for all participants of markers that end their epoch (rule
	// T14). For a commit, it calls readable as soon as all their readers see it.
	DeliverMarkers(ctx context.Context, m txn.Markers, readable func()) error
}

// InitTransactions makes the sender the owner of a transactional ID.
func (s *Service) InitTransactions(ctx context.Context, r txn.InitRequest) txn.InitResponse {
	return callTransactionCoordinator[txn.InitResponse](ctx, s, r.Name, r)
}

// JoinTransaction returns the serial of an open transaction, and may add participants to it.
func (s *Service) JoinTransaction(ctx context.Context, r txn.JoinRequest) txn.JoinResponse {
	return callTransactionCoordinator[txn.JoinResponse](ctx, s, r.Name, r)
}

// EndTransaction commits or aborts a transaction.
func (s *Service) EndTransaction(ctx context.Context, r txn.EndRequest) txn.EndResponse {
	return callTransactionCoordinator[txn.EndResponse](ctx, s, r.Name, r)
}

// AbortTransaction aborts a transaction on behalf of an operator.
func (s *Service) AbortTransaction(ctx context.Context, r txn.AbortRequest) txn.Response {
	return callTransactionCoordinator[txn.Response](ctx, s, r.Name, r)
}

func callTransactionCoordinator[R any](ctx context.Context, s *Service, name string, message any) R {
	errorResponse := func(code partition.Code) R { return txn.ErrorResponse(message, code).(R) }
	if !txn.ValidName(name) {
		return errorResponse(partition.Malformed)
	}
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		t.transactions.Handle(time.Now(), name, txn.Request{Token: token, Message: message})
	})
}

// ResolveTransaction reports whether a participant is still to get a marker.
func (s *Service) ResolveTransaction(ctx context.Context, r txn.ResolveRequest) txn.ResolveResponse {
	errorResponse := func(code partition.Code) txn.ResolveResponse { return txn.ResolveResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		t.transactions.Resolve(time.Now(), token, r)
	})
}

// ListTransactions describes transactional IDs.
func (s *Service) ListTransactions(ctx context.Context, r txn.ListRequest) txn.ListResponse {
	errorResponse := func(code partition.Code) txn.ListResponse { return txn.ListResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		t.transactions.List(time.Now(), token, r)
	})
}

// HoldCommits begins or ends a backup's hold on commit verdicts. The caller must check r.Epoch.
func (s *Service) HoldCommits(ctx context.Context, r txn.HoldRequest) txn.HoldResponse {
	errorResponse := func(code partition.Code) txn.HoldResponse { return txn.HoldResponse{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		t.transactions.Hold(time.Now(), token, r)
	})
}

// CommitInTransaction adds a group to a transaction, and stores its offsets as pending.
func (s *Service) CommitInTransaction(ctx context.Context, r txn.CommitRequest) txn.Response {
	switch {
	case r.Group == "" || len(r.Group) > maxDecodedNameBytes || !txn.ValidName(r.Name):
		return txn.Response{Code: partition.Malformed}
	case s.cfg.Transactions == nil:
		return txn.Response{Code: partition.NotCoordinator}
	}
	ctx, cancel := context.WithTimeout(ctx, txn.OrphanCheckInterval) // far less than txn.MarkerMemory
	defer cancel()
	join := txn.JoinRequest{Name: r.Name, Producer: r.Producer, Add: r.Add, Participants: []txn.Participant{{Group: r.Group}}}
	errorResponse := func(code partition.Code) txn.Response { return txn.Response{Code: code} }
	if r.Add {
		elsewhere := errorResponse(partition.UnknownPartition) // no coordinator responds with this code
		resp := callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
			if !t.transactions.JoinLocally(time.Now(), token, join, func(joined txn.JoinResponse) { s.storePendingCommits(t, token, joined, r) }) {
				t.sequencer.ReplyAtOnce(token, elsewhere)
			}
		})
		if resp != elsewhere {
			return resp
		}
	}
	joined, err := s.cfg.Transactions.JoinTransaction(ctx, join)
	switch {
	case err != nil || joined.Code == partition.NotCoordinator: // that code would be taken for this Service's
		return errorResponse(partition.CoordinatorLoading)
	case joined.Code != partition.OK:
		return errorResponse(joined.Code)
	}
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) { s.storePendingCommits(t, token, joined, r) })
}

// storePendingCommits is the task that follows the Join of a commit.
func (s *Service) storePendingCommits(t *coordinatorTerm, token uint64, joined txn.JoinResponse, r txn.CommitRequest) {
	switch {
	case joined.Code != partition.OK:
		t.sequencer.Reply(token, txn.Response{Code: joined.Code})
	case slices.ContainsFunc(r.Partitions, func(p offsets.PartitionCommit) bool { return s.isRestoring(p.ID) }):
		t.sequencer.Reply(token, txn.Response{Code: partition.CoordinatorLoading})
	default:
		s.stepCoordinator(t, r.Group, t.coordinator(s.cfg.Config, r.Group, true), transactionalCommit{token, joined.Serial, r})
	}
}

// MarkTransaction applies a transaction's verdict to a group.
func (s *Service) MarkTransaction(ctx context.Context, r txn.MarkRequest) txn.Response {
	errorResponse := func(code partition.Code) txn.Response { return txn.Response{Code: code} }
	return callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		if r.UntilReadable { // each later request of the group waits for the marker's records
			t.sequencer.ReplyAtOnce(token, txn.Response{})
		}
		name := r.Participant.Group
		s.stepCoordinator(t, name, t.coordinator(s.cfg.Config, name, true), transactionMarker{token, r.Marker})
	})
}

// deliverMarkers sends a committed verdict to all participants, and reports that to the
// transaction's coordinator. It gives up when the term ends.
func (s *Service) deliverMarkers(t *coordinatorTerm, name string, m txn.Markers) {
	var failed atomic.Bool
	if m.EndsEpoch {
		failed.Store(nil != s.cfg.Transactions.DeliverMarkers(t.ctx, m, func() {
			s.submitTask(func() { t.transactions.MarkersReadable(time.Now(), name, m.Marker.Serial) })
		}))
	} else {
		parallel.ForEach(len(m.Participants), len(m.Participants), func(i int) {
			if s.cfg.Transactions.DeliverMarker(t.ctx, m.Participants[i], m.Marker) != nil {
				failed.Store(true)
			}
		})
	}
	if !failed.Load() {
		s.submitTask(func() { t.transactions.MarkersDelivered(time.Now(), name, m.Marker.Serial) })
	}
}

// trackMember passes a record that adds or removes a member on to the coordinators of transactions. It
// reports whether the record is a removal.
func (t *coordinatorTerm) trackMember(group string, rec Record) (removed bool) {
	m, ok := rec.(MemberRecord)
	if ok {
		t.transactions.SetMember(group, m.Member, !m.Gone)
	}
	return ok && m.Gone
}

// abortTransactionsOfRemovedMembers applies rule T18 of package txn to the records of a group's step. The
// aborts get their own task, because they step the group again.
func (s *Service) abortTransactionsOfRemovedMembers(t *coordinatorTerm, group string, records []Record) {
	anyRemoved := false
	for _, rec := range records {
		if t.trackMember(group, rec) {
			anyRemoved = true
		}
	}
	if anyRemoved {
		s.submitTask(func() {
			if s.currentTerm == t {
				t.transactions.CheckOwners(time.Now())
			}
		})
	}
}

// abortIfOrphaned drops a group's pending commits if their transaction's coordinator owes no marker.
func (s *Service) abortIfOrphaned(t *coordinatorTerm, group string, abort log.Marker) {
	ctx, cancel := context.WithTimeout(t.ctx, txn.OrphanCheckInterval)
	defer cancel()
	resp, err := s.cfg.Transactions.ResolveTransaction(ctx, txn.ResolveRequest{ProducerID: abort.ProducerID, Participant: txn.Participant{Group: group}})
	if err != nil || resp.Code != partition.OK || resp.Owed {
		return
	}
	s.submitTask(func() {
		if c := t.groups[group]; s.currentTerm == t && c != nil && c.awaitsMarker(abort.ProducerID, abort.Serial) {
			s.cfg.Logger.Error("pending offsets dropped; the marker of their transaction was lost", "group", group, "producer", abort.ProducerID)
			s.stepCoordinator(t, group, c, transactionMarker{marker: abort})
		}
	})
}
