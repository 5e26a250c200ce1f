package node

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// This file makes a consumer's read follow the rules of package fetchbudget.

const (
	// maxTurns is how often a long poll waits for memory. A read may learn only in its first turn that its batch
	// is oversized.
	maxTurns = 2
	// maxAccumulationWait limits the wait of a request with a minimum size, which holds the records that it has
	// read so far. No client of Samsa asks for more.
	maxAccumulationWait = 500 * time.Millisecond
	// maxLogSearches is the number of concurrent searches for an offset. It shrinks in a process with little memory.
	maxLogSearches = 8
)

// beginLogSearch waits for a turn to search a log, and returns false if ctx is done first. A search has a small
// response, but it reads whole batches, however large.
func (c *sharedNodeState) beginLogSearch(ctx context.Context) bool {
	select {
	case c.logSearches <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *sharedNodeState) endLogSearch() { <-c.logSearches }

// newConsumerFetch is newActiveFetch for a response that is charged to reservation, which may be nil.
func (n *Node) newConsumerFetch(request replica.Serving, parts int, reservation *fetchbudget.Reservation) *activeFetch {
	s := n.newActiveFetch(request, parts)
	if reservation != nil {
		s.reservation, s.Meter = reservation, reservation
	}
	return s
}

func hasRecords(data [][]byte) bool {
	return slices.ContainsFunc(data, func(batches []byte) bool { return len(batches) > 0 })
}

// needsTurn reports whether a response is empty for lack of memory, and this broker has to wait for it.
func needsTurn(r *fetchbudget.Reservation, data [][]byte) bool {
	return !hasRecords(data) && !r.IsProxy() && r.Denied()
}

// releaseUnusedMemory precedes each wait for records. A read may have been charged and still found none.
func (s *activeFetch) releaseUnusedMemory() {
	if s.reservation != nil && !s.reservation.IsProxy() && !hasRecords(s.Data) {
		s.reservation.Discard()
	}
}

// readInTurn is readOrWait for a consumer, and also waits for memory. A long poll that gets none in time fails with
// NotAvailable, because some clients take an empty response to mean that there are no records. A request without a
// timeout is a lookup, which not all clients retry, so it waits until ctx is done.
func (s *activeFetch) readInTurn(ctx context.Context, timeout time.Duration) [][]byte {
	if s.reservation != nil && s.Least > 1 {
		timeout = min(timeout, maxAccumulationWait)
	}
	s.readOrWait(ctx, timeout, nil)
	for turn := 0; needsTurn(s.reservation, s.Data); turn++ {
		switch mayWait := timeout <= 0 || turn < maxTurns; {
		case mayWait && s.reservation.Await(ctx):
			s.Gather(true)
		case timeout > 0 || ctx.Err() != nil:
			s.failUnreadPartitions()
			return s.Data
		}
	}
	return s.Data
}

// failUnreadPartitions sets NotAvailable for the partitions that have records to read.
func (s *activeFetch) failUnreadPartitions() {
	for i := range s.Parts {
		if _, _, readable := s.Next(&s.Parts[i].Served); readable {
			s.Fail(&s.Parts[i].Served, partition.NotAvailable)
		}
	}
}
