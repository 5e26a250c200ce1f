package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// A host has events do for a copy what a broker has goroutines and links for, and shows the
// observer what happens. See local.Host.
type host struct{ c *copyOf }

func (h host) Cuts(to log.Offset, lossy bool) {
	c := h.c
	c.p.w.note("truncate", c.p.id, int64(to), int64(c.Log.End()))
	c.p.w.faults.happens(cutting, c.p.id, c.State.Leader)
	c.mirror.cutting = &to
	if lossy {
		c.p.w.watch.alarm(c, to, nil)
	}
}

func (h host) Resets(to log.Offset) {
	h.c.p.w.note("reset", h.c.p.id, int64(to), int64(h.c.Log.End()))
	h.c.mirror.resets, h.c.resets = true, true
}

func (h host) Wrote(batches []byte, err error) {
	c := h.c
	switch {
	case len(batches) > 0:
		c.mirror.append(batches, c.Log.End())
	case err != nil && (c.mirror.cutting == nil || c.Log.End() != *c.mirror.cutting): // the log may be cut, and then find a flipped bit
	case c.resets:
		c.mirror.reset(c.Log.Start())
	default:
		c.mirror.truncate(c.Log.End())
	}
	c.resets = false
}

func (h host) Work(do func()) {
	p := h.c.p
	p.w.at(span(p.w.disks, p.b.syncTime/2, 2*p.b.syncTime), p.b, disk, "flush", do)
}

func (h host) Own(do func(now time.Time)) {
	if !h.c.p.dead {
		h.c.p.w.watch.touch(h.c)
		do(h.c.now())
		h.c.settle()
	}
}

func (h host) Due() {}

func (h host) Trim(start log.Offset) {
	c := h.c
	if c.trimming {
		return
	}
	c.trimming = true
	c.p.w.at(0, c.p.b, disk, "trim", func() {
		c.trimming = false
		if !c.Lost.Load() {
			_ = c.Trim(start) // Keeps has seen it
		}
	})
}

func (h host) Roll() bool {
	h.c.p.w.watch.touch(h.c)
	return h.c.Log.Roll() == nil
}

func (h host) Trimmed(before log.Offset) {
	start := h.c.Log.Start()
	h.c.p.w.note("trim", h.c.p.id, int64(before), int64(start))
	h.c.mirror.trim(start)
}

func (h host) Keeps(_ string, err error) { h.c.report(err) }

func (h host) Propose(alter replica.AlterISR)                { h.c.p.alter(h.c, alter) }
func (h host) Follow(_ time.Time, leader partition.BrokerID) { h.c.p.follow(h.c, leader) }

func (h host) Unfollow() {
	h.c.p.w.watch.touch(h.c)
	if h.c.fetcher != nil {
		h.c.fetcher.remove(h.c)
	}
	h.c.fetcher, h.c.followed = nil, nil
}

func (h host) Ack() {
	if h.c.fetcher != nil {
		h.c.fetcher.ack(h.c)
		h.c.p.w.faults.happens(acking, h.c.p.id, h.c.State.Leader)
	}
}

func (h host) Fetch() {
	if h.c.fetcher != nil {
		h.c.fetcher.heat(h.c)
	}
}

func (h host) Halts(err error) {
	h.c.p.w.watch.alarm(h.c, 0, err)
	h.c.p.lookAgain(h.c.ID)
}

func (h host) Waits(error) {}

func (h host) Begins(err error) {
	c := h.c
	switch {
	case err == nil:
		c.p.w.note("lead", c.p.id, int64(c.State.Epoch), int64(c.Log.End()))
		c.p.w.faults.happens(leading, c.p.id, partition.NoBroker)
	case errors.Is(err, log.ErrOutOfOrder):
		c.p.w.fail("I6", "broker %d cannot lead %s, whose log has newer epochs than the metadata: %v", c.p.id, c.mirror.part.name, err)
	default:
		c.p.agenda.Postpone()
	}
}

func (h host) Leads() {
	c := h.c
	c.heard, c.led, c.newest = c.State.Epoch, c.HighWatermark(), make(map[partition.BrokerID]replica.FetchNumber)
	c.p.w.watch.leads(c)
}

func (h host) Appended(b log.Batch, at local.Appended) {
	epoch := h.c.Leader.Epoch()
	h.c.p.w.watch.appends(h.c, epoch)
	b = slices.Clone(b)
	b.Place(at.First, epoch)
	h.c.mirror.append(b, at.End)
}

func (h host) NoRoom(behind bool) {
	h.c.p.noteFull()
	if !behind {
		return
	}
	if _, err := log.DropAside(h.c.p.fs, h.c.Path); err != nil && h.c.p.down(err) {
		h.c.p.Offline(err)
	}
}

func (h host) Unread(from log.Offset, err error) { h.c.p.w.watch.unreadable(h.c, from, err) }

func (h host) Damaged(err error) { h.c.ail(err) }
func (h host) Offline(err error) { h.c.p.Offline(err) }
func (h host) Down() bool        { return h.c.p.dead }
