package consume

// A partitionQueue is a FIFO queue that holds each partition at most once. The inQueueFlag function
// returns the flag that records whether a partition is in this queue.
type partitionQueue struct {
	items       []*partitionState
	head        int // index of the first element; earlier slots are free
	inQueueFlag func(*partitionState) *bool
}

// push appends p to the queue. It returns false if p is already queued.
func (q *partitionQueue) push(p *partitionState) bool {
	queued := q.inQueueFlag(p)
	if *queued {
		return false
	}
	*queued = true
	if q.head > len(q.items)/2 { // reuse the freed slots, so that the slice does not keep growing
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, p)
	return true
}

// first returns the partition at the front of the queue, or nil.
func (q *partitionQueue) first() *partitionState {
	if q.len() == 0 {
		return nil
	}
	return q.items[q.head]
}

// pop removes and returns the partition at the front of the queue, or nil if the queue is empty.
func (q *partitionQueue) pop() *partitionState {
	p := q.first()
	if p != nil {
		*q.inQueueFlag(p) = false
		q.items[q.head] = nil
		q.head++
	}
	return p
}

func (q *partitionQueue) len() int { return len(q.items) - q.head }
