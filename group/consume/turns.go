package consume

import (
	"math"
	"math/bits"

	"github.com/samsalog/samsa/log"
)

const (
	// minTurnRecords is the length of a turn in a loop. A Poll for more records has a turn of its own
	// size, because the application receives them all at once.
	minTurnRecords = 16
	maxTurnRecords = minTurnRecords << (liveClasses - 1)
	// liveClasses is the number of size classes of live partitions. The first is for up to
	// minTurnRecords records, and each further one for twice as many.
	liveClasses = 13
	// maxBurstRecords is the size up to which a partition is live, even if it needs several turns.
	maxBurstRecords = 256
	// turnBytesPerRecord is the average size above which records shorten the turn of a backlog.
	turnBytesPerRecord = 16 << 10
)

// A turnScheduler decides which partition delivers next. A turn is a number of records, however they
// are batched. A partition is live if one turn takes it to the end of its log, or if it has only a
// burst of new records. Otherwise it has a backlog. Every live partition gets a turn, and then the
// next backlog gets one. So a live partition waits for one turn of a backlog, however many there are,
// and the backlogs have equal shares.
//
// Small backlogs count as live, above all for a large Poll, so the same rule holds between the size classes
// of live partitions: every partition of a class gets a turn, and then one of a larger class gets one.
type turnScheduler struct {
	live        [liveClasses]liveClass // a partition whose size has changed may be in several queues
	backlogs    partitionQueue
	passedOver  partitionQueue // backlogs that missed their turn, usually for lack of memory
	turnRecords int            // length of the next turn

	current     *partitionState // nil between turns
	recordsLeft int
	bytesLeft   int64
}

// A liveClass holds the live partitions that have a similar number of records to deliver.
type liveClass struct {
	partitionQueue
	turnsLeft int // before the next turn of a larger class; -1 if they are yet to be counted
}

func newTurnScheduler() turnScheduler {
	s := turnScheduler{turnRecords: minTurnRecords}
	for i := range s.live {
		s.live[i].turnsLeft = -1
		s.live[i].inQueueFlag = func(p *partitionState) *bool { return &p.inLiveQueue[i] }
	}
	s.backlogs.inQueueFlag = func(p *partitionState) *bool { return &p.inBacklogQueue }
	s.passedOver.inQueueFlag = func(p *partitionState) *bool { return &p.inPassedOverQueue }
	return s
}

// setReadSize adapts the turns to the number of records that the application requests at a time.
func (s *turnScheduler) setReadSize(records int) {
	s.turnRecords = min(max(records, minTurnRecords), maxTurnRecords)
	s.recordsLeft = min(s.recordsLeft, s.turnRecords)
}

func (s *turnScheduler) isLive(p *partitionState) bool {
	return p.endsWithin(s.turnRecords) || (!p.wasBacklog && p.endsWithin(maxBurstRecords))
}

// endsWithin reports whether p has fetched its whole log, and has at most so many records to deliver.
func (p *partitionState) endsWithin(records int) bool {
	return p.backlogBytes == 0 && int64(p.fetchOffset-p.nextOffset) <= int64(records)
}

// add queues p if it has records to deliver, and reports whether it was not waiting for a turn yet.
func (s *turnScheduler) add(p *partitionState) bool {
	switch {
	case p == s.current || !p.hasRecordsToDeliver():
		return false
	case s.isLive(p):
		p.wasBacklog = false
		records := max(p.fetchOffset-p.nextOffset, 1)
		class := bits.Len(uint(records-1) / minTurnRecords)
		return s.live[class].push(p)
	case p.inPassedOverQueue:
		return false
	}
	p.wasBacklog = true
	return s.backlogs.push(p)
}

// next returns the partition whose turn it is, or nil. It passes over those that are not eligible.
func (s *turnScheduler) next(eligible func(*partitionState) bool) *partitionState {
	if p := s.current; p != nil {
		if !s.isTurnOver() && p.hasRecordsToDeliver() && !s.mustYieldMemory(p) && eligible(p) {
			return p
		}
		s.current = nil
		s.add(p)
	}
	if !s.startLiveTurn(eligible) && !s.startBacklogTurn(eligible) {
		s.startLiveTurn(eligible) // every class starts a new round
	}
	return s.current
}

// startLiveTurn gives the turn to the smallest class that has not finished its round, and reports
// whether there is one. A class that has finished starts a new round in the next call.
func (s *turnScheduler) startLiveTurn(eligible func(*partitionState) bool) bool {
	for i := range s.live {
		class := &s.live[i]
		if class.turnsLeft < 0 {
			class.turnsLeft = class.len()
		}
		if class.turnsLeft > 0 && s.startTurn(&class.partitionQueue, &class.partitionQueue, eligible) {
			class.turnsLeft--
			if s.current.endsWithin(s.turnRecords) {
				s.bytesLeft = math.MaxInt64
			}
			return true
		}
		class.turnsLeft = -1
	}
	return false
}

// startBacklogTurn gives the turn to the next eligible backlog, and reports whether there is one. Those
// that were passed over come first, and keep their order, so that they get memory in that order.
func (s *turnScheduler) startBacklogTurn(eligible func(*partitionState) bool) bool {
	waiting := &s.passedOver
	first := waiting.first()
	mayResume := first != nil && (!first.hasRecordsToDeliver() || eligible(first))
	if mayResume && s.startTurn(waiting, waiting, eligible) {
		return true
	}
	return s.startTurn(&s.backlogs, waiting, eligible) || s.startTurn(waiting, waiting, eligible)
}

// mustYieldMemory reports whether p has finished a batch, and others have waited for its memory.
func (s *turnScheduler) mustYieldMemory(p *partitionState) bool {
	return s.passedOver.len() > 0 && s.needsBatchMemory(p)
}

// needsBatchMemory reports whether p must decompress a batch, and keep it beyond its turn.
func (s *turnScheduler) needsBatchMemory(p *partitionState) bool {
	if p.reader != nil || p.buffer[0].Compression() == log.NoCompression {
		return false
	}
	return !isShortBatch(p.buffer[0]) && !p.endsWithin(s.turnRecords)
}

// startTurn gives the turn to the first eligible partition of q, and reports whether there is one. It
// moves the ineligible ones before it to the end of skipped.
func (s *turnScheduler) startTurn(q, skipped *partitionQueue, eligible func(*partitionState) bool) bool {
	for range q.len() {
		p := q.pop()
		if !p.hasRecordsToDeliver() {
			continue // it is added again when it has new records or is no longer suspended
		}
		if !eligible(p) {
			skipped.push(p)
			continue
		}
		s.current = p
		s.recordsLeft = s.turnRecords
		s.bytesLeft = int64(s.turnRecords) * turnBytesPerRecord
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
