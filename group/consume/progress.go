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

// offsetProgress tracks how far a partition's records have been delivered, processed and committed.
// It alone determines which offset may be committed. Unless the application commits records
// explicitly or seeks backwards:
//
//	committed <= delivered and processed <= delivered
type offsetProgress struct {
	delivered offsetEpoch // position after the last delivered record
	processed offsetEpoch // position after the last processed record
	committed offsetEpoch // position that the coordinator is known to have, or unknownOffset

	startOffset         log.Offset  // offset of the last reset
	maxDeliveredOffset  log.Offset  // highest delivered position since the last reset
	explicitlyProcessed offsetEpoch // highest position that the application has passed to Commit
	rewindTarget        offsetEpoch // where a failed transaction starts again: the last commit or reset, but see Seek
}

// reset restarts at the given position and forgets unprocessed records. It keeps the committed
// position.
func (p *offsetProgress) reset(at offsetEpoch) {
	p.delivered, p.processed, p.explicitlyProcessed = at, at, offsetEpoch{offset: -1, epoch: log.NoEpoch}
	p.startOffset, p.maxDeliveredOffset, p.rewindTarget = at.offset, at.offset, at
}

// markCommitted records that the coordinator has confirmed m.
func (p *offsetProgress) markCommitted(m offsetEpoch) {
	if p.committed = m; m.offset > p.rewindTarget.offset && m.offset <= p.delivered.offset {
		p.rewindTarget = m
	}
}

// hasUncommittedRecords reports whether a record has been delivered since the last reset or commit.
func (p *offsetProgress) hasUncommittedRecords() bool {
	return min(p.maxDeliveredOffset, p.delivered.offset) > p.rewindTarget.offset
}

// rewindTo undoes the delivery and the processing of the records from m on.
func (p *offsetProgress) rewindTo(m offsetEpoch) {
	p.delivered, p.processed, p.explicitlyProcessed, p.maxDeliveredOffset = m, m, unknownOffset, min(p.maxDeliveredOffset, m.offset)
	p.startOffset = min(p.startOffset, m.offset)
}

// markDelivered records that the record at offset has been passed to the application.
func (p *offsetProgress) markDelivered(offset log.Offset, epoch log.Epoch) {
	p.delivered = offsetEpoch{offset + 1, epoch}
	p.maxDeliveredOffset = max(p.maxDeliveredOffset, p.delivered.offset)
}

// skipTo advances over offsets below m that have no records, for example because compaction removed
// the end of a batch. The skipped offsets are processed together with the unprocessed records, or
// immediately if there are none.
func (p *offsetProgress) skipTo(m offsetEpoch) {
	if m.offset <= p.delivered.offset {
		return
	}
	if p.processed.offset >= p.delivered.offset && p.processed.offset < m.offset {
		p.processed = m
	}
	p.delivered = m
}

// wasDelivered reports whether the record just before m has been delivered since the last reset.
// That rules out records from an earlier assignment, and records that the application made up.
func (p *offsetProgress) wasDelivered(m offsetEpoch) bool {
	return m.offset > p.startOffset && m.offset <= p.maxDeliveredOffset
}

// markDeliveredAsProcessed marks all delivered records as processed.
func (p *offsetProgress) markDeliveredAsProcessed() {
	if p.delivered.offset > p.processed.offset {
		p.processed = p.delivered
	}
}

// rewindUnprocessed undoes the delivery of the unprocessed records. It returns the next offset to
// deliver, and whether that offset has changed.
func (p *offsetProgress) rewindUnprocessed() (log.Offset, bool) {
	moved := p.processed.offset < p.delivered.offset
	if moved {
		p.delivered = p.processed
	}
	return p.delivered.offset, moved
}

// markProcessedUpTo records that the application has explicitly processed all records before m.
func (p *offsetProgress) markProcessedUpTo(m offsetEpoch) {
	if m.offset > p.explicitlyProcessed.offset {
		p.explicitlyProcessed = m
	}
	if m.offset > p.processed.offset {
		p.processed = m
	}
}

// uncommittedPosition returns the processed position, and whether it needs to be committed.
func (p *offsetProgress) uncommittedPosition() (offsetEpoch, bool) {
	return p.processed, p.processed.offset >= 0 && p.processed.offset != p.committed.offset
}
