package node

import (
	"container/list"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// minBacklogOffsets is the distance from the end of the log at which a consumer's read is a backlog.
const minBacklogOffsets = 256

// sessionBacklogs holds the backlogs of a consumer's session, in the order of their requests. They get
// the space that the other partitions leave in a response, so that a live partition does not wait for
// one response per backlog. The zero value is ready to use. The session's requestLock guards it.
type sessionBacklogs struct {
	queue    list.List // of sessionRead
	elements map[partition.ID]*list.Element
	overdue  bool // the last response had no space for a backlog, so one is first in the next
}

type sessionRead struct {
	part    local.Part
	request replica.FetchPartition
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
	b := &k.backlogs
	if b.elements == nil {
		b.elements = make(map[partition.ID]*list.Element)
	}
	b.elements[request.ID] = b.queue.PushBack(sessionRead{*part, request})
}

// remove removes a partition from the session, if it is there.
func (k *consumerSession) remove(id partition.ID) {
	k.Forget(id)
	if e := k.backlogs.elements[id]; e != nil {
		k.backlogs.take(e)
	}
}

// takeNext removes and returns the partition to read next, and reports whether it is a backlog.
func (k *consumerSession) takeNext() (next sessionRead, isBacklog, ok bool) {
	first := k.backlogs.queue.Front()
	if first == nil || !k.backlogs.overdue {
		next.part, next.request, ok = k.TakeFirst()
	}
	if ok || first == nil {
		return next, false, ok
	}
	k.backlogs.overdue = false
	return k.backlogs.take(first), true, true
}

func (b *sessionBacklogs) take(e *list.Element) sessionRead {
	read := b.queue.Remove(e).(sessionRead)
	delete(b.elements, read.request.ID)
	return read
}
