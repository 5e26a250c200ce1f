package coordinator

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// RetryInterval is how often a host must call [Sequencer.Retry] while appends are stalled.
	RetryInterval = 100 * time.Millisecond

	// maxBacklog is the number of batches beyond which a failed retry ends the term.
	maxBacklog = 1 << 12
)

// A Host performs the I/O of one term. Its methods must not call back into this package, except
// for [Sequencer.Close].
type Host interface {
	// Append appends records as one batch, and returns the offset after it.
	Append(records []log.Record) (end log.Offset, err error)
	// Reply responds to a request once all records below end are committed.
	Reply(end log.Offset, token uint64, response any)
	// SendMarkers delivers the markers of a transactional ID once all records below end are
	// committed. The host later reports success with [Transactions.MarkersDelivered].
	SendMarkers(end log.Offset, name string, m txn.Markers)

	// BarrierRecord returns a record that has no effect when it is loaded.
	BarrierRecord() log.Record
	// AppendStalled reports the first rejection of a batch that awaits [Sequencer.Retry].
	AppendStalled(err error)
	// AppendFailed reports that the Sequencer has closed itself. The host must end the term.
	AppendFailed(err error)
}

// A Sequencer appends records in order, and makes each reply and marker wait for the commit of all
// records before it.
//
// While the log rejects appends for a transient reason, batches wait in a backlog. The coordinators
// keep running meanwhile, so that members keep their leases.
type Sequencer struct {
	host     Host
	end      log.Offset     // after the last appended record
	backlog  [][]log.Record // the log has rejected the first batch
	deferred []func()       // replies and markers that wait until the backlog is empty, or the merge is over
	merging  bool           // see merge
	merged   []log.Record
	closed   bool
}

// NewSequencer returns the Sequencer of a new term. All loaded records must be committed.
func NewSequencer(host Host) *Sequencer { return &Sequencer{host: host} }

// Append appends records, if there are any, as one batch.
func (s *Sequencer) Append(records []log.Record) {
	switch {
	case s.closed || len(records) == 0:
	case s.merging:
		s.merged = append(s.merged, records...)
	case s.Stalled():
		s.backlog = append(s.backlog, records)
	default:
		if err := s.tryAppend(records); err != nil && !s.closed {
			s.backlog = append(s.backlog, records)
			s.host.AppendStalled(err)
		}
	}
}

// Reply sends a response once all records so far are committed.
func (s *Sequencer) Reply(token uint64, response any) {
	switch {
	case s.closed:
	case s.Stalled() || s.merging:
		s.deferred = append(s.deferred, func() { s.Reply(token, response) })
	default:
		s.host.Reply(s.end, token, response)
	}
}

// ReplyAtOnce sends a response that depends on no record.
func (s *Sequencer) ReplyAtOnce(token uint64, response any) {
	if !s.closed {
		s.host.Reply(0, token, response)
	}
}

// sendMarkers sends markers once all records so far are committed. Only then is their verdict final
// (rule T4 of package txn).
func (s *Sequencer) sendMarkers(name string, m txn.Markers) {
	switch {
	case s.closed:
	case s.Stalled() || s.merging:
		s.deferred = append(s.deferred, func() { s.sendMarkers(name, m) })
	default:
		s.host.SendMarkers(s.end, name, m)
	}
}

// barrier makes the following replies wait for a record that is appended from now on. Its commit
// proves that this broker was still the leader (rule T10). A batch in the backlog serves as well.
func (s *Sequencer) barrier() {
	if !s.Stalled() {
		s.Append([]log.Record{s.host.BarrierRecord()})
	}
}

// merge appends the records of all calls of Append in do as one batch, so that they share an fsync.
func (s *Sequencer) merge(do func()) {
	s.merging = true
	do()
	records := s.merged
	s.merging, s.merged = false, nil
	if s.Append(records); !s.Stalled() {
		s.sendDeferred()
	}
}

// Stalled reports whether batches await [Sequencer.Retry].
func (s *Sequencer) Stalled() bool { return len(s.backlog) > 0 }

// Retry appends the backlog until the log rejects a batch. If none is left, it passes on the replies
// and markers that have waited.
func (s *Sequencer) Retry() {
	for i, batch := range s.backlog {
		if err := s.tryAppend(batch); err != nil {
			if i > 0 && !s.closed { // the first batch has been reported before
				s.host.AppendStalled(err)
			}
			return
		}
		s.backlog = s.backlog[1:]
	}
	s.sendDeferred()
}

// sendDeferred passes on the replies and markers that have waited. The backlog must be empty.
func (s *Sequencer) sendDeferred() {
	for _, send := range s.deferred {
		send()
	}
	s.backlog, s.deferred = nil, nil
}

// Close discards the backlog, and all later records, replies and markers.
func (s *Sequencer) Close() { *s = Sequencer{host: s.host, closed: true} }

// tryAppend passes a batch to the host. It closes the Sequencer after an error that rules out a retry.
func (s *Sequencer) tryAppend(batch []log.Record) error {
	end, err := s.host.Append(batch)
	switch {
	case err == nil:
		s.end = end
	case !isTransient(err) || len(s.backlog) > maxBacklog:
		s.Close()
		s.host.AppendFailed(err)
	}
	return err
}

// isTransient reports whether a failed append wrote nothing and may succeed later.
func isTransient(err error) bool {
	return errors.Is(err, partition.NotEnoughReplicas) || errors.Is(err, partition.DiskFull)
}
