package replicatest

import (
	"time"

	"github.com/samsalog/samsa/replica"
)

// A laneTurn is where a lane's turns are.
type laneTurn struct {
	round *replica.FetchRound[*copyOf]
	out   *call // under way
	due   int   // counts the turns that were planned; a later one makes those before void
}

// obey does what the lanes say.
func (f *fetcher) obey(do replica.FetchActions) {
	for lane, end := range do.End {
		if end {
			f.end(replica.FetchKind(lane))
		}
	}
	for lane, start := range do.Start {
		if start {
			f.plan(replica.FetchKind(lane), 0)
		}
	}
	f.p.w.watch.sound(f.lanes.Check())
}

// end ends a lane's call, or the wait after it.
func (f *fetcher) end(lane replica.FetchKind) {
	t := &f.turns[lane]
	switch {
	case t.out != nil:
		t.out.drop()
		t.out = nil
		f.ended(t.round, true)
	case t.round == nil:
		f.plan(lane, 0)
	default: // its answer is there
	}
}

// plan plans a lane's next turn.
func (f *fetcher) plan(lane replica.FetchKind, after time.Duration) {
	t := &f.turns[lane]
	t.round = nil
	t.due++
	due := t.due
	f.p.w.at(after, f.p.b, disk, "fetch", func() {
		if t.due == due {
			f.turn(lane)
		}
	})
}

// turn sends a lane's next request.
func (f *fetcher) turn(lane replica.FetchKind) {
	// What is sent is not copied: a round's memory serves once.
	r := &replica.FetchRound[*copyOf]{Lane: lane}
	if !f.lanes.Begin(f.p.w.clock(), r) {
		return
	}
	for i := range r.Asks {
		a := &r.Asks[i]
		a.Part, a.Wants, a.Cools = a.Copy.NextFetch(a.Copy.now(), f.leader, a.Sequence, r.MaxBytes, a.Start)
	}
	t := &f.turns[lane]
	t.round = r
	f.obey(f.lanes.BuildRequest(r, f.p.life.Epoch()))
	if r.Idle {
		f.ended(r, true)
		return
	}
	limit := callTime
	if lane != replica.Ack {
		limit += fetchWait
	}
	t.out = f.send(r.Request, limit, func(got *fetchAnswer) {
		t.out = nil
		f.p.w.at(0, f.p.b, disk, "fetched", func() {
			if got != nil {
				f.answered(r, got)
			}
			if !f.p.dead {
				f.ended(r, got == nil)
			}
		})
	})
}

// answered hands an answer to the copies for which it has news.
func (f *fetcher) answered(r *replica.FetchRound[*copyOf], got *fetchAnswer) {
	now := f.p.w.clock()
	do := f.lanes.HandleResponse(now, r, &got.resp)
	for i := range r.Asks {
		a := &r.Asks[i]
		a.News = got.resp.Partitions[a.At].HasUpdate(got.dataOf(a.At), a.Copy.HighWatermark(), a.Part.Start)
	}
	f.lanes.RecordUpdates(now, r)
	f.obey(do)
	if r.Lane == replica.Incremental {
		f.p.w.watch.counts.Cold++
	}
	for i := range r.Asks {
		if a := &r.Asks[i]; a.News {
			a.Copy.hand(a, got.resp.Partitions[a.At], got.dataOf(a.At))
		}
	}
}

// ended plans the lane's next turn by what the last brought.
func (f *fetcher) ended(r *replica.FetchRound[*copyOf], failed bool) {
	wait, do := f.lanes.EndRound(f.p.w.clock(), r, failed)
	f.plan(r.Lane, wait)
	f.obey(do)
}
