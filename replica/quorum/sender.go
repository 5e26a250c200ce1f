package quorum

import (
	"context"
	"time"

	"github.com/samsalog/samsa/partition"
)

// queueLength is how many messages wait for one peer; more are dropped, and
// raft sends again what it needs to.
const queueLength = 128

// A sender takes messages to one peer, one call after another, so that they arrive in order. A
// caller that leaves a message never waits. Posts have a sender of their own for each voter, so
// that nothing large stands in the way of a heartbeat.
type sender struct {
	id    partition.BrokerID
	addr  string
	voter uint64       // as raft names it; 0: it takes all but posts
	queue chan Message // closed when nothing will be left with it any more

	used time.Time // when a message was; of Run
}

// idleSender is for how long a sender waits for a message: its peer may have moved, or be
// gone for good.
const idleSender = time.Minute

// A report is what a sender tells Run: what became of a message.
type report struct {
	message Message
	answer  []byte
	err     error
}

// deliver runs a sender until its queue is closed, or ctx ends. Of posts it reports only those
// that have not arrived.
func (q *Quorum) deliver(ctx context.Context, s *sender, reports chan<- report) {
	for {
		var m Message
		var more bool
		select {
		case m, more = <-s.queue:
		case <-ctx.Done():
		}
		if !more {
			return
		}
		if m.kind == kindPost {
			s.gather(&m)
		}
		answer, err := q.call(ctx, s.addr, m.Bytes())
		if m.kind == kindPost && err == nil && wasTaken(answer) {
			continue
		}
		select {
		case reports <- report{m, answer, err}:
		case <-ctx.Done():
		}
	}
}

// gather takes the raft messages that wait along with the first, within bounds.
func (s *sender) gather(m *Message) {
	size := len(m.letters[0].data)
	for len(m.letters) < maxPosted && size < maxMessage && len(s.queue) > 0 {
		more := <-s.queue
		m.letters = append(m.letters, more.letters...)
		m.snap = m.snap || more.snap
		size += len(more.letters[0].data)
	}
}

// call bounds a call: half an election, and time for the bytes on a slow link.
func (q *Quorum) call(ctx context.Context, addr string, msg []byte) ([]byte, error) {
	limit := q.cfg.Tick*time.Duration(q.cfg.ElectionTicks)/2 + time.Duration(len(msg)/1024)*time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return q.peers.Call(ctx, addr, msg)
}

func readHello(answer []byte, err error) (hello, bool) {
	h, err := readAnswer(kindHello, answer, err, decodeHello)
	return h, err == nil
}
