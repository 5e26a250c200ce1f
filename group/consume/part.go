package consume

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	firstBackoff = 5 * time.Millisecond
	maxBackoff   = 250 * time.Millisecond
)

// A part is a partition that the consumer reads. All of it is guarded by the
// consumer's mu.
type part struct {
	place    Place
	id       partition.ID
	progress progress
	paused   bool
	sought   bool // Seek has moved it; offset 0 then means the oldest record
	revoking bool // nothing of it is delivered any more
	inHand   bool // the caller has records of it
	fresh    bool // the caller has not been told of it, or is being told
	untold   bool // the caller has not been told of it
	gone     bool // it is read no more

	located  bool       // the two below are known
	next     log.Offset // of the next record to hand out
	fetch    log.Offset // where the next read begins: behind the buffer
	buffer   []log.Batch
	reader   *log.RecordReader // of buffer[0], for Poll; nil: none yet
	inflated int               // bytes that reader has decompressed
	bytes    int               // in buffer
	handed   int64             // records that were handed out and not counted yet

	due  bool // it is in the queue of parts that may need a request
	full bool // it is in the queue of parts with records

	reading    *session // that has been asked for p, and has not answered
	asked      int      // the generation that the answer is for
	named      int32    // the epoch of the request
	leader     Leader   // the leader that the request went to
	generation int      // moves when an answer under way, or a batch in hand, is void
	backoff    time.Duration
	retryAt    time.Time // no read before
	failed     Leader    // the leader that caused the last delay
}

// awaited reports whether a broker has been asked for p, and p can use the answer.
func (p *part) awaited() bool { return p.reading != nil && p.asked == p.generation && !p.gone }

// withheld reports whether p is neither read nor delivered now.
func (p *part) withheld() bool { return p.paused || p.revoking || p.fresh || p.gone }

// record returns a record of p without its content.
func (p *part) record(epoch log.Epoch) Record {
	return Record{Topic: p.place.Topic, TopicID: p.id.Topic, Partition: p.place.Partition, Epoch: epoch}
}

// jump makes off the next offset to hand out, and drops what was fetched.
func (p *part) jump(off log.Offset) {
	p.located, p.next, p.fetch = true, off, off
	p.buffer, p.reader, p.bytes = nil, nil, 0
	p.generation++
	p.backoff, p.retryAt = 0, time.Time{}
}

// start makes off the place from which records are handed out and finished.
func (p *part) start(m mark) {
	p.progress.start(m)
	p.jump(m.at)
}

// add takes in batches that were read from p.fetch on.
func (p *part) add(b log.Batch) {
	if b.Next() <= p.fetch {
		return // the head of an answer may lie below what was asked for
	}
	p.buffer = append(p.buffer, b)
	p.bytes += len(b)
	p.fetch = b.Next()
}

// drop takes the first batch off the buffer: it has been handed out.
func (p *part) drop() {
	p.next = max(p.next, p.buffer[0].Next())
	p.bytes -= len(p.buffer[0])
	p.buffer[0], p.reader = nil, nil
	p.buffer = p.buffer[1:]
	if len(p.buffer) == 0 {
		p.buffer = nil
	}
}

// delay puts the next read off, longer each time until one succeeds.
func (p *part) delay(now time.Time, cause Leader) {
	p.backoff = min(max(2*p.backoff, firstBackoff), maxBackoff)
	p.retryAt = now.Add(p.backoff)
	p.failed = cause
}
