package consume

import "math"

const (
	// minTurnRecords is the length of a turn in a loop. A Poll for more records has a turn of its own
	// size, because the application receives them all at once.
	minTurnRecords = 16
	maxTurnRecords = 1 << 16
	// turnBytesPerRecord is the average size above which records shorten the turn of a backlog.
	turnBytesPerRecord = 16 << 10
)

// A turnScheduler decides which partition delivers next. A turn is a number of records, however they
// are batched. A partition is live if one turn takes it to the end of its log, and has a backlog
// otherwise. Every live partition gets a turn, and then the next backlog gets one. So a live partition
// waits for one turn of a backlog, however many there are, and the backlogs have equal shares.
type turnScheduler struct {
	live, backlogs partitionQueue // a partition that has changed its kind may be in both
	liveTurnsLeft  int            // before the next turn of a backlog; -1 if they are yet to be counted
	turnRecords    int            // length of the next turn

	current     *partitionState // nil between turns
	recordsLeft int
	bytesLeft   int64
}

func newTurnScheduler() turnScheduler {
	s := turnScheduler{liveTurnsLeft: -1, turnRecords: minTurnRecords}
	s.live.inQueueFlag = func(p *partitionState) *bool { return &p.inLiveQueue }
	s.backlogs.inQueueFlag = func(p *partitionState) *bool { return &p.inBacklogQueue }
	return s
}

// setReadSize adapts the turns to the number of records that the application requests at a time.
func (s *turnScheduler) setReadSize(records int) {
	s.turnRecords = min(max(records, minTurnRecords), maxTurnRecords)
	s.recordsLeft = min(s.recordsLeft, s.turnRecords)
}

func (s *turnScheduler) isLive(p *partitionState) bool {
	return p.backlogBytes == 0 && int64(p.fetchOffset-p.nextOffset) <= int64(s.turnRecords)
}

// add queues p if it has records to deliver, and reports whether it was not waiting for a turn yet.
func (s *turnScheduler) add(p *partitionState) bool {
	switch {
	case p == s.current || !p.hasRecordsToDeliver():
		return false
	case s.isLive(p):
		return s.live.push(p)
	}
	return s.backlogs.push(p)
}

// next returns the partition whose turn it is, or nil. It passes over those that are not eligible.
func (s *turnScheduler) next(eligible func(*partitionState) bool) *partitionState {
	if p := s.current; p != nil {
		if !s.isTurnOver() && p.hasRecordsToDeliver() && eligible(p) {
			return p
		}
		s.current = nil
		s.add(p)
	}
	if s.liveTurnsLeft < 0 {
		s.liveTurnsLeft = s.live.len()
	}
	if s.liveTurnsLeft > 0 && s.startTurn(&s.live, eligible) {
		s.liveTurnsLeft--
		return s.current
	}
	s.liveTurnsLeft = -1
	if !s.startTurn(&s.backlogs, eligible) {
		s.startTurn(&s.live, eligible)
	}
	return s.current
}

// startTurn gives the turn to the first eligible partition of q, and reports whether there is one.
func (s *turnScheduler) startTurn(q *partitionQueue, eligible func(*partitionState) bool) bool {
	for range q.len() {
		p := q.pop()
		if !p.hasRecordsToDeliver() {
			continue // it is added again when it has new records or is no longer suspended
		}
		if !eligible(p) {
			q.push(p)
			continue
		}
		s.current = p
		s.recordsLeft = s.turnRecords
		s.bytesLeft = int64(s.turnRecords) * turnBytesPerRecord
		if q == &s.live {
			s.bytesLeft = math.MaxInt64
		}
		return true
	}
	return false
}

// charge deducts a delivered record from the current turn.
func (s *turnScheduler) charge(rec *Record) {
	s.recordsLeft--
	s.bytesLeft -= int64(len(rec.Key) + len(rec.Value))
}

// endTurn makes the current partition give up the rest of its turn.
func (s *turnScheduler) endTurn() { s.recordsLeft = 0 }

// isTurnOver reports whether the current partition must stop. It may finish a short batch that it has
// decompressed, because mayOpenBatch does not limit the memory of those.
func (s *turnScheduler) isTurnOver() bool {
	if s.recordsLeft > 0 && s.bytesLeft > 0 {
		return false
	}
	p := s.current
	return p.reader == nil || p.decompressedBytes == 0 || !isShortBatch(p.buffer[0])
}
