package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A FetchNumber orders the fetch requests of one follower, across restarts.
type FetchNumber struct {
	Broker   partition.BrokerEpoch
	Sequence int64
}

// Number returns the request's position among the follower's fetches.
func (m *FetchRequest) Number() FetchNumber { return FetchNumber{m.BrokerEpoch, m.Sequence} }

// Before reports whether request n was sent before request m.
func (n FetchNumber) Before(m FetchNumber) bool {
	return n.Broker < m.Broker || n.Broker == m.Broker && n.Sequence < m.Sequence
}

// A Delayed holds the offsets that a delayed request has already seen in one partition. They
// prevent a request that is waiting for more bytes from being woken again for the same change.
type Delayed struct {
	Follower partition.BrokerID // NoBroker for a consumer
	Number   FetchNumber        // set only for a follower

	High  log.Offset // the high watermark, or the stable offset for a consumer without Uncommitted
	End   log.Offset // ignored for a consumer
	Start log.Offset // the log start that the follower has, or was last sent; ignored for a consumer
	Cold  bool       // the fetch is incremental, without DeferInSession, so records are unlikely to follow

	Uncommitted bool // see Served.Uncommitted
}

// HighWatermarkDelay is how long a leader may wait before it sends a new high watermark to a
// follower that has all records. The follower needs the value only as a starting point if it is
// elected, and under load the next records arrive sooner and carry it along. Without the delay,
// each batch would cost a follower two fetches.
const HighWatermarkDelay = time.Millisecond

// A DelayedFetchReadiness says when a delayed request must be completed.
type DelayedFetchReadiness uint8

// A delayed request keeps waiting, is completed within [HighWatermarkDelay], or is completed
// immediately.
const (
	NotReady DelayedFetchReadiness = iota
	ReadySoon
	Ready
)

// Readiness returns when the request must be completed, given the replica's current state. If only
// the high watermark has advanced, a follower's fetch may wait briefly unless it is Cold, because
// more records are likely to follow.
func (p *Delayed) Readiness(now View) DelayedFetchReadiness {
	isConsumer := p.Follower == partition.NoBroker
	if isConsumer {
		now.High = readableEnd(now.High, now.Undecided, p.Uncommitted)
	}
	switch {
	case !now.Leads, now.High > p.High && (isConsumer || p.Cold), !isConsumer && (now.End > p.End || now.reportedLogStart() > p.Start):
		return Ready
	case now.High > p.High:
		return ReadySoon
	default:
		return NotReady
	}
}

// Seen returns p, so that types that embed a Delayed implement [Waiter].
func (p *Delayed) Seen() *Delayed { return p }

// A WaitList holds the delayed requests of one partition. It has at most one entry per follower,
// for that follower's latest request. An older request that is still being processed cannot
// displace the entry, and gets no more updates for the partition. The zero value is an empty list.
type WaitList[P Waiter] struct{ list []P }

// A Waiter is the caller's representation of a delayed request in a [WaitList].
type Waiter interface {
	comparable
	Seen() *Delayed
}

// Add adds p to the list and returns the request that loses its entry as a result: the follower's
// previous request, or p itself if the list has a newer one. It returns the zero P if no request is
// displaced.
func (l *WaitList[P]) Add(p P) (displaced P) {
	if s := p.Seen(); s.Follower != partition.NoBroker {
		if i := l.indexOfFollower(s.Follower); i >= 0 {
			q := l.list[i]
			if s.Number.Before(q.Seen().Number) {
				return p
			}
			if l.list = slices.Delete(l.list, i, i+1); q != p {
				displaced = q
			}
		}
	}
	l.list = append(l.list, p)
	return displaced
}

// RemoveOlder removes and returns the follower's request if it was sent before request by.
// Otherwise it returns the zero P.
func (l *WaitList[P]) RemoveOlder(follower partition.BrokerID, by FetchNumber) (out P) {
	if i := l.indexOfFollower(follower); i >= 0 && l.list[i].Seen().Number.Before(by) {
		out = l.list[i]
		l.list = slices.Delete(l.list, i, i+1)
	}
	return out
}

func (l *WaitList[P]) indexOfFollower(follower partition.BrokerID) int {
	return slices.IndexFunc(l.list, func(p P) bool { return p.Seen().Follower == follower })
}

// Remove removes p from the list if it is present.
func (l *WaitList[P]) Remove(p P) { l.list = removeFirst(l.list, p) }

// Wake calls wake for each request, and removes those for which it returns true.
func (l *WaitList[P]) Wake(wake func(P) bool) { l.list = slices.DeleteFunc(l.list, wake) }

// All returns the delayed requests. The slice must not be modified, and is valid only until the
// list changes.
func (l *WaitList[P]) All() []P { return l.list }
