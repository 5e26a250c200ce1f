package diskadmission

import (
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A Space has the free space of a broker's disk. [log.Space] implements it, and documents the methods.
type Space interface {
	Claim(n int, leave int64) error
	Require(free int64) error
	Surplus() int64
	Usable() (int64, error)
}

// A Host supplies what a [Gate] needs to know about the partition of a request, and about its broker.
type Host interface {
	// NeedsFullFollower reports whether [FullFollower] finds one.
	NeedsFullFollower() bool
	// IsCompacted reports whether the topic is compacted.
	IsCompacted() bool
	// UndeletedBytes returns the size of the records that the broker has in the matching topics.
	UndeletedBytes(matches func(topic string) bool) int64
}

// A Gate applies the limits to the batches of one broker. It is safe for concurrent use.
type Gate struct {
	Space        Space
	KeptFree     int64 // the reserve of Space
	HandlerSpace int64 // its margin

	usableAtFullFollower atomic.Int64 // see usableWhenFollowerFilled
}

// RequestOf returns the request for b, the batch of p.
func RequestOf(topic string, p *local.Producer, b log.Batch) *Request {
	return &Request{Topic: topic, Batch: b, NewWork: p.NewWork, Purpose: p.Purpose, Buffered: p.Buffered}
}

// Claim returns an error that matches [log.ErrFull], or is [local.ErrFollowerFull], if r is refused. Otherwise the
// caller must release the claimed bytes in the Space after the append.
func (g *Gate) Claim(r *Request, host Host) (claimed int, _ error) {
	claimed, err := g.claim(r, r.class().limit(), host)
	if err != nil && onlyDeletesOrMarks(r, host) {
		return 0, nil
	}
	return claimed, err
}

func (g *Gate) claim(r *Request, l limit, host Host) (claimed int, _ error) {
	if l.reserve > 0 {
		if err := g.Space.Require(g.KeptFree - l.reserve.of(g.KeptFree) + int64(len(r.Batch))); err != nil {
			return 0, err
		}
	}
	if l.scope == unlimited {
		return 0, nil
	}
	var ahead int64 // how much more free space this disk has than the fullest one that counts
	if l.scope == leaderAndFollowers && host.NeedsFullFollower() {
		if l.handlers == 0 {
			return 0, local.ErrFollowerFull
		}
		ahead = g.usableWhenFollowerFilled()
	}
	if r.Buffered {
		return 0, nil
	}
	err := g.Space.Claim(len(r.Batch), ahead-l.handlers.of(g.HandlerSpace))
	switch {
	case err == nil:
		return len(r.Batch), nil
	case g.hasUnusedShare(r, l, host):
		return 0, nil
	case ahead > 0:
		return 0, local.ErrFollowerFull
	default:
		return 0, err
	}
}

// hasUnusedShare relies on the disk query of the claim that has just failed.
func (g *Gate) hasUnusedShare(r *Request, l limit, host Host) bool {
	if l.share == 0 || g.Space.Surplus()-int64(len(r.Batch)) < unshared.of(g.HandlerSpace) {
		return false
	}
	own := r.Topic
	return host.UndeletedBytes(func(other string) bool { return l.counts(own, other) }) < l.share.of(g.HandlerSpace)
}

// usableWhenFollowerFilled returns the space for new work that this broker had when it first used the handlers' space
// of a full follower. The follower's free space is unknown, but both disks fill at about the same rate from then on.
func (g *Gate) usableWhenFollowerFilled() int64 {
	if g.usableAtFullFollower.Load() == 0 {
		usable, _ := g.Space.Usable()
		g.usableAtFullFollower.CompareAndSwap(0, max(usable, 0))
	}
	return g.usableAtFullFollower.Load()
}

// MetadataChanged must be called after each change of the metadata. It reports whether a running broker has a
// full disk.
func (g *Gate) MetadataChanged(table *partition.Table) (hasFullBroker bool) {
	hasFullBroker = slices.ContainsFunc(table.Brokers(), func(b partition.Broker) bool { return b.Full && !b.Fenced })
	if !hasFullBroker {
		g.usableAtFullFollower.Store(0)
	}
	return hasFullBroker
}

// onlyDeletesOrMarks reports whether r has only tombstones, in a topic where those are not work. They free
// space there, or mark the takeover of a state or a scheduler.
func onlyDeletesOrMarks(r *Request, host Host) bool {
	if _, role := topics.ParseName(r.Topic); role == topics.Application && !host.IsCompacted() {
		return false
	}
	for rec, err := range r.Batch.Records() {
		if err != nil || rec.Value != nil {
			return false
		}
	}
	return true
}

// FullFollower returns a follower with a full disk that a partition needs for its MinISR, or NoBroker.
func FullFollower(table *partition.Table, id partition.ID, leader partition.BrokerID) partition.BrokerID {
	state, ok := table.Partition(id)
	if !ok {
		return partition.NoBroker
	}
	full := slices.DeleteFunc(slices.Clone(state.ISR), func(member partition.BrokerID) bool {
		b, _ := table.Broker(member)
		return member == leader || !b.Full
	})
	if len(full) == 0 || len(state.ISR)-len(full) >= table.MinISR(id) {
		return partition.NoBroker
	}
	return full[0]
}
