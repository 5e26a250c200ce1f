package node

import (
	"container/list"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

const (
	minBacklogOffsets = 256      // distance from the end of the log at which a request is a backlog
	minBurstBytes     = 64 << 10 // size of the unread batches at which any other read is a burst
)

// sessionBacklogs holds the large reads of a consumer's session. They get the space that the other
// partitions leave in a response, so that a live partition does not wait for one response per backlog.
// The zero value is ready to use. The session's requestLock guards it.
//
// A burst may be a single large record of a live partition, so it does not queue behind the lagging
// partitions. The two queues are first in alternate responses.
type sessionBacklogs struct {
	lagging readQueue // partitions that were far from their end when they were requested
	bursts  readQueue // partitions that were not, but have many bytes to read

	burstsFirst bool
	saturated   bool // the last response was full
	overdue     bool // it had no space for either queue, so one read is first in the next
}

type sessionRead struct {
	part    local.Part
	request replica.FetchPartition

	endReported bool // a response has had the offsets in part among its Ends
}

// add adds a validated partition to the session.
func (k *consumerSession) add(part *local.Part, request replica.FetchPartition) {
	end := part.Answer.HighWatermark
	if !part.Uncommitted {
		end -= part.Undecided
	}
	if k.id == 0 || end-part.From < minBacklogOffsets { // without a session, only the consumer can rotate
		k.Watch(replica.FetchNumber{}, part, request) // wakes the session at once if records are available
		return
	}
	k.backlogs.lagging.push(sessionRead{part: *part, request: request})
}

// remove removes a partition from the session, if it is there.
func (k *consumerSession) remove(id partition.ID) {
	k.Forget(id)
	k.live.remove(id)
	k.backlogs.lagging.remove(id)
	k.backlogs.bursts.remove(id)
}

// takeNext removes and returns the partition to read next, and reports whether it is a backlog.
func (k *consumerSession) takeNext() (next sessionRead, isBacklog, ok bool) {
	b := &k.backlogs
	if !b.overdue || b.isEmpty() {
		if next, ok = k.takeLive(); ok {
			return next, false, true
		}
	}
	if b.isEmpty() {
		return sessionRead{}, false, false
	}
	b.overdue = false
	if b.lagging.isEmpty() || (b.burstsFirst && !b.bursts.isEmpty()) {
		return b.bursts.pop(), true, true
	}
	return b.lagging.pop(), true, true
}

// takeLive removes and returns the first ready partition that has no burst, and queues the bursts
// before it. Measuring a read may cost I/O, so only a saturated session has bursts.
func (k *consumerSession) takeLive() (next sessionRead, ok bool) {
	for {
		next, ok = k.takeReady()
		if !ok || !k.backlogs.saturated || !next.isBurst() {
			return next, ok
		}
		k.backlogs.bursts.push(next)
	}
}

// takeReady removes and returns the partition that has been ready the longest.
func (k *consumerSession) takeReady() (next sessionRead, ok bool) {
	if !k.live.isEmpty() {
		return k.live.pop(), true
	}
	next.part, next.request, ok = k.TakeFirst()
	return next, ok
}

func (r *sessionRead) isBurst() bool {
	size, err := r.part.Replica.Log.SizeFrom(r.part.From)
	return err == nil && size >= minBurstBytes // the read reports the error
}

func (b *sessionBacklogs) isEmpty() bool { return b.lagging.isEmpty() && b.bursts.isEmpty() }

// noteResponse follows the reads for a response.
func (b *sessionBacklogs) noteResponse(full, servedBacklog bool) {
	b.saturated = full
	b.overdue = full && !servedBacklog && !b.isEmpty()
	if servedBacklog {
		b.burstsFirst = !b.burstsFirst
	}
}

// A readQueue is a FIFO queue with at most one read per partition. The zero value is an empty queue.
type readQueue struct {
	reads    list.List // of *sessionRead
	elements map[partition.ID]*list.Element
}

func (q *readQueue) isEmpty() bool { return q.reads.Len() == 0 }

func (q *readQueue) push(read sessionRead) {
	if q.elements == nil {
		q.elements = make(map[partition.ID]*list.Element)
	}
	q.elements[read.request.ID] = q.reads.PushBack(&read)
}

func (q *readQueue) pushFront(read sessionRead) {
	q.push(read)
	q.reads.MoveToFront(q.reads.Back())
}

// pop removes and returns the first read. The queue must not be empty.
func (q *readQueue) pop() sessionRead {
	read := *q.reads.Front().Value.(*sessionRead)
	q.remove(read.request.ID)
	return read
}

func (q *readQueue) remove(id partition.ID) {
	if e := q.elements[id]; e != nil {
		q.reads.Remove(e)
		delete(q.elements, id)
	}
}
