package consume

import "github.com/samsalog/samsa/log"

// An offsetEpoch is a position in a partition: the offset of the next record, and the leader epoch
// of the record before it.
type offsetEpoch struct {
	offset log.Offset
	epoch  log.Epoch
}

// unknownOffset is the position that stands for no known offset.
var unknownOffset = offsetEpoch{offset: -1, epoch: log.NoEpoch}

// progress tracks how far a partition's records have been delivered, finished and committed. It
// alone determines which offset may be committed. Unless the application commits records
// explicitly or seeks backwards:
//
//	committed <= delivered and finished <= delivered
type progress struct {
	delivered offsetEpoch // position after the last delivered record
	finished  offsetEpoch // position after the last processed record
	committed offsetEpoch // position that the coordinator has confirmed

	startOffset        log.Offset  // offset of the last reset
	maxDelivered       log.Offset  // highest delivered position since the last reset
	explicitlyFinished offsetEpoch // highest position that the application has passed to Commit
}

// reset restarts at the given position and forgets unfinished records. It keeps the committed
// position.
func (p *progress) reset(at offsetEpoch) {
	p.delivered, p.finished, p.explicitlyFinished = at, at, offsetEpoch{offset: -1, epoch: log.NoEpoch}
	p.startOffset, p.maxDelivered = at.offset, at.offset
}

// markDelivered records that the record at offset has been passed to the application.
func (p *progress) markDelivered(offset log.Offset, epoch log.Epoch) {
	p.delivered = offsetEpoch{offset + 1, epoch}
	p.maxDelivered = max(p.maxDelivered, p.delivered.offset)
}

// skipTo advances over offsets below m that have no records, for example because compaction removed
// the end of a batch. The skipped offsets are finished together with the unfinished records, or
// immediately if there are none.
func (p *progress) skipTo(m offsetEpoch) {
	if m.offset <= p.delivered.offset {
		return
	}
	if p.finished.offset >= p.delivered.offset && p.finished.offset < m.offset {
		p.finished = m
	}
	p.delivered = m
}

// wasDelivered reports whether the record just before m has been delivered since the last reset.
// That rules out records from an earlier assignment, and records that the application made up.
func (p *progress) wasDelivered(m offsetEpoch) bool {
	return m.offset > p.startOffset && m.offset <= p.maxDelivered
}

// finishDelivered marks all delivered records as finished.
func (p *progress) finishDelivered() {
	if p.delivered.offset > p.finished.offset {
		p.finished = p.delivered
	}
}

// rewind undoes the delivery of the unfinished records. It returns the next offset to deliver, and
// whether that offset has changed.
func (p *progress) rewind() (log.Offset, bool) {
	moved := p.finished.offset < p.delivered.offset
	if moved {
		p.delivered = p.finished
	}
	return p.delivered.offset, moved
}

// finishUpTo records that the application has explicitly finished all records before m.
func (p *progress) finishUpTo(m offsetEpoch) {
	if m.offset > p.explicitlyFinished.offset {
		p.explicitlyFinished = m
	}
	if m.offset > p.finished.offset {
		p.finished = m
	}
}

// uncommitted returns the finished position, and whether it needs to be committed.
func (p *progress) uncommitted() (offsetEpoch, bool) {
	return p.finished, p.finished.offset >= 0 && p.finished.offset != p.committed.offset
}
