package replicatest

import (
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
)

// A stream is what a client sends to one partition. It runs the machine that producers run.
type stream struct {
	c       *client
	id      partition.ID
	part    *part
	window  window.Window
	flights []*flight // on their way, the oldest first
	sent    int       // batches
}

// A flight is one batch on its way.
type flight struct {
	window.Flight
	op      *op
	builder *log.Builder
	until   time.Duration // when it is given up
	out     bool          // an attempt is under way, or about to begin

	verdict window.Verdict // of the last attempt
	resp    partition.ProduceResponse
	sum     uint64 // of what it sent
}

// stream returns the client's stream to a partition.
func (c *client) stream(id partition.ID) *stream {
	s := c.streams[id]
	if s == nil {
		s = &stream{c: c, id: id, part: c.w.watch.parts[id]}
		draw := func() int64 { return 1 + c.rng.Int64N(math.MaxInt64) }
		if !c.repeats {
			draw = nil
		}
		s.window = window.New(draw)
		c.streams[id] = s
	}
	return s
}

// leave sends a batch beside those that are on their way.
func (s *stream) leave(o *op, b *log.Builder) {
	w := s.c.w
	s.sent++
	o.stream, o.serial = s, s.sent
	f := &flight{op: o, builder: b, until: w.now}
	if s.c.repeats {
		f.until += span(s.c.rng, time.Second, 8*time.Second)
	}
	s.window.Add(w.clock(), &f.Flight, b.Count())
	s.flights = append(s.flights, f)
	s.attempt(f)
}

// attempt sends a batch once, to the leader that some broker knows of.
func (s *stream) attempt(f *flight) {
	w := s.c.w
	f.out = true
	if m := s.window.Begin(&f.Flight); m.ID != 0 {
		f.builder.Identify(m.ID, m.Epoch, m.First)
	}
	batch := slices.Clone(f.builder.Build())
	f.sum = sumOf(batch)
	if !slices.Contains(f.op.sums, f.sum) {
		f.op.sums = append(f.op.sums, f.sum)
		s.part.ops[f.sum] = f.op
	}
	to, epoch := s.c.leader(s.id)
	if to == partition.NoBroker {
		f.verdict, f.out = s.window.NotSent(), false
		s.settle()
		return
	}
	req := partition.ProduceRequest{ID: s.id, Epoch: epoch, Acks: f.op.acks, TimeoutMs: 500}
	w.call(nil, to, "produce", awake, 700*time.Millisecond, func(q *process, answer func(any)) {
		q.produce(req, batch, func(r partition.ProduceResponse) { answer(r) })
	}, func(v any, err error) {
		f.out = false
		if r, ok := v.(partition.ProduceResponse); err == nil && ok {
			f.resp, f.verdict = r, s.window.Answered(&f.Flight, r.Code)
		} else {
			f.verdict = s.window.Lost(&f.Flight)
		}
		s.settle()
	})
}

// settle ends the batches that have a result, in order, and sends the oldest of the others again.
func (s *stream) settle() {
	w := s.c.w
	for len(s.flights) > 0 && !s.flights[0].out {
		f := s.flights[0]
		if f.verdict == window.Retry && w.now < f.until {
			f.out = true
			w.at(span(s.c.rng, time.Millisecond, 100*time.Millisecond), nil, always, "client", func() { s.attempt(f) })
			return
		}
		f.end(s.part)
		s.flights = s.flights[1:]
		s.window.RemoveOldest(f.verdict == window.Written)
	}
}

// end tells the observer what the sender of a batch was told.
func (f *flight) end(p *part) {
	o := f.op
	switch {
	case f.verdict == window.Written:
		o.outcome, o.first = acked, f.resp.First
		if f.resp.Epoch >= p.since {
			p.w.watch.ackedTo(p, o, f.sum)
		}
	case f.InDoubt():
		o.outcome = unknown
		p.w.watch.counts.Unknown++
	default:
		o.outcome, o.code = refused, f.resp.Code
		p.w.watch.refusedTo(p, o)
	}
}
