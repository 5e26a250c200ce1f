package kafka

import (
	"context"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	leaderless = 100 * time.Millisecond // until a partition without a leader is looked at again
	lateReader = 100 * time.Millisecond // that a leader may take to end its wait
)

// A reader is the part of a fetch session that one leader answers, through a session of Samsa's. The leader
// answers each partition once, so that a request names only those that are new, or have been answered.
type reader struct {
	broker partition.BrokerID
	id     int64 // of the leader's session; 0: none yet
	epoch  int32 // of the next request
	size   int   // partitions that wait for records
	next   []partition.ReadPartition
	left   []partition.ID // that the leader must forget
	asked  int            // requests without an answer
}

// A reading is the answer of a reader's leader.
type reading struct {
	from *reader
	resp partition.SessionResponse
	data [][]byte
	err  error
}

// leaderOf returns the leader of a partition, or NoBroker.
func (l *Listener) leaderOf(id partition.ID) partition.BrokerID {
	st, _ := l.router.View.State(id)
	return st.Leader
}

// leave takes a partition out of its reader.
func (s *fetchSession) leave(p *kept) {
	if p.at != nil {
		p.at.left = append(p.at.left, p.ask.ID)
		p.at.size--
		p.at = nil
	}
}

// gather waits until there is something to tell the client, or until the time is over. A partition without a leader
// stays in the session, and the client hears nothing of it.
func (s *fetchSession) gather(ctx context.Context, c *conn, r *kmsg.FetchRequest, wait time.Duration) {
	for _, p := range s.told {
		if !p.gone {
			s.queue(p) // unless the client has named it, it gets the same records again
		}
	}
	s.told = nil
	begun, size := time.Now(), 0
	for !s.over && s.topics != nil && s.size > 0 {
		_, changed := c.l.router.View.Changed()
		s.look(ctx, c)
		faults := s.assign(c.l)
		left := max(wait-time.Since(begun), 0)
		if len(s.due) > 0 {
			left = min(left, leaderless)
		}
		if faults {
			left = 0
		}
		answers, moved := s.ask(ctx, c, left, r.MaxBytes), false
		s.skipped = false
		for _, a := range answers {
			read, away := s.take(a)
			size, moved = size+read, moved || away
		}
		if s.skipped && !faults && size == 0 && ctx.Err() == nil {
			continue // records follow, even if the client does not want to wait
		}
		if faults || size > 0 && size >= int(r.MinBytes) || time.Since(begun) >= wait || ctx.Err() != nil {
			return
		}
		if (moved || len(answers) == 0) && c.l.router.Pause(ctx, changed) != nil {
			return
		}
	}
}

// assign gives partitions that are due to the readers at their leaders. Those without a leader stay due. It reports
// whether there are errors to tell.
func (s *fetchSession) assign(l *Listener) (faults bool) {
	due := s.due
	s.due = nil
	for _, p := range due {
		if p.due = false; p.gone {
			continue
		}
		if p.code = partitionOf(p.topic.topic, p.n, p.topic.code); p.code != 0 {
			faults, s.told = true, append(s.told, p)
			continue
		}
		p.ask.ID = partition.ID{Topic: p.topic.topic.ID, Partition: partition.PartitionID(p.n)}
		leader := l.leaderOf(p.ask.ID)
		if leader == partition.NoBroker {
			s.queue(p)
			continue
		}
		at := s.readers[leader]
		if at == nil {
			at = &reader{broker: leader}
			s.readers[leader] = at
		}
		p.at, at.next = at, append(at.next, p.ask)
		at.size++
	}
	return faults
}

// ask sends a request to each leader. The first answer with records ends the wait of the others.
func (s *fetchSession) ask(ctx context.Context, c *conn, wait time.Duration, maxBytes int32) []reading {
	var all []reading
	for _, r := range s.readers {
		if r.size > 0 || len(r.left) > 0 {
			all = append(all, reading{from: r})
			if r.epoch == 0 {
				wait = 0 // only a session that is open can end its wait early
			}
		}
	}
	if len(all) == 1 {
		ctx = c.limit.begin(ctx, wait+failover)
		defer c.limit.end()
		all[0].read(ctx, c.l, all[0].from.request(wait, maxBytes))
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, wait+failover) // a leader may have died
	defer cancel()
	answers := make(chan reading, 2*len(all)) // each leader gets a second request at most
	send := func(r *reader, wait time.Duration) {
		req := r.request(wait, maxBytes)
		r.asked++
		go func() {
			a := reading{from: r}
			a.read(ctx, c.l, req)
			answers <- a
		}()
	}
	for _, a := range all {
		send(a.from, wait)
	}
	waiting, ended := len(all), wait == 0
	all = all[:0]
	for ; waiting > 0; waiting-- {
		a := <-answers
		a.from.asked--
		all = append(all, a)
		if ended || len(a.resp.Partitions) == 0 {
			continue
		}
		ended = true
		defer time.AfterFunc(lateReader, cancel).Stop()
		for _, r := range s.readers {
			if r.asked > 0 {
				send(r, 0)
				waiting++
			}
		}
	}
	return all
}

// request returns the next request to the leader.
func (r *reader) request(wait time.Duration, maxBytes int32) partition.SessionRequest {
	req := partition.SessionRequest{
		Session: r.id, Epoch: r.epoch, MaxWaitMs: int32(wait / time.Millisecond), MaxBytes: min(max(maxBytes, 0), maxFetch),
		Partitions: r.next, Forgotten: r.left,
	}
	r.next, r.left = nil, nil
	r.epoch++
	return req
}

func (a *reading) read(ctx context.Context, l *Listener, req partition.SessionRequest) {
	a.resp, a.data, a.err = l.router.Read(ctx, a.from.broker, req)
}

// take notes the answer of a leader. It returns how many bytes of records it has, and whether some partitions have
// another leader now.
func (s *fetchSession) take(a reading) (size int, moved bool) {
	for i, got := range a.resp.Partitions {
		var p *kept
		if t := s.ids[got.ID.Topic]; t != nil {
			p = t.parts[int32(got.ID.Partition)]
		}
		if p == nil || p.at != a.from {
			continue
		}
		p.at = nil
		a.from.size--
		if moving(got.Code) {
			moved = true
			s.queue(p)
			continue
		}
		records, next := dropEmpty(a.data[i], got.HighWatermark, true)
		if len(records) == 0 && next > p.ask.From {
			p.ask.From, s.skipped = next, true
			s.queue(p)
			continue
		}
		p.code, p.answer, p.records = 0, got.ReadAnswer, records
		s.told = append(s.told, p)
		size += max(len(p.records), 1) // an error is something to tell, too
	}
	if a.err == nil && !a.resp.Lost && a.resp.Session != 0 {
		a.from.id = a.resp.Session
		return size, moved
	}
	s.over = s.over || a.err == nil && !a.resp.Lost // the leader has no room for another session, or is of an older release
	if s.readers[a.from.broker] == a.from {
		delete(s.readers, a.from.broker)
	}
	for _, t := range s.topics {
		for _, p := range t.parts {
			if p.at == a.from {
				p.at, moved = nil, true
				s.queue(p)
			}
		}
	}
	return size, moved
}
