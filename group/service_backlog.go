package group

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An appendBacklog queues the batches that the store has not accepted yet, in order, together with
// the replies that depend on them. Meanwhile the groups keep running, and members keep their
// leases.
type appendBacklog struct {
	batches       [][]log.Record
	replies       []Reply
	awaitingRetry bool // the store rejected the first batch, which awaits a retry
}

// addBarrier makes the following replies wait until the store has proved that this broker is still
// its leader.
func (b *appendBacklog) addBarrier(now time.Time) {
	if len(b.batches) == 0 { // a queued batch serves as well
		b.batches = append(b.batches, []log.Record{barrierRecord(now.UnixMilli())})
	}
}

const (
	maxBacklogBatches    = 1 << 12 // maximum number of queued batches; exceeding it ends the term
	backlogRetryInterval = 100 * time.Millisecond
)

// isRetriableAppendError reports whether a failed append wrote nothing and may succeed later. That
// is the case when there are too few in-sync replicas or the disk is full.
func isRetriableAppendError(err error) bool {
	return errors.Is(err, partition.NotEnoughReplicas) || errors.Is(err, partition.DiskFull)
}

// flushBacklog appends the queued batches until the store rejects one. Once all are appended, it
// sends the queued replies.
func (s *Service) flushBacklog(t *coordinatorTerm) {
	b := &t.backlog
	for len(b.batches) > 0 {
		s.appendAttempted = true
		end, err := s.store.Append(b.batches[0])
		switch {
		case err == nil:
			t.appendedEndOffset, b.awaitingRetry = end, false
			b.batches = b.batches[1:]
			continue
		case !isRetriableAppendError(err) || len(b.batches) > maxBacklogBatches:
			s.endTerm(t, "append", err)
		case !b.awaitingRetry:
			b.awaitingRetry = true
			s.cfg.Logger.Warn("group records not written; trying again", "error", err)
			s.wakeTickLoop()
		}
		return
	}
	for _, r := range b.replies {
		s.sendReply(t, r.Token, r.Response, t.appendedEndOffset)
	}
	b.batches, b.replies = nil, nil
}

// queueReply queues the response to the pending call that token identifies. The caller receives it
// only after all records produced so far, including those still in the backlog, have been appended
// and committed.
func (s *Service) queueReply(t *coordinatorTerm, token uint64, response any) {
	t.backlog.replies = append(t.backlog.replies, Reply{Token: token, Response: response})
	if !t.backlog.awaitingRetry {
		s.flushBacklog(t)
	}
}

// sendReply passes a response to the call with the given token. The call returns it once all
// records below end are committed.
func (s *Service) sendReply(t *coordinatorTerm, token uint64, response any, end log.Offset) {
	if done := s.pendingCalls[token]; done != nil {
		delete(s.pendingCalls, token)
		done <- callResult{response: response, term: t, requiredEndOffset: end}
	}
}
