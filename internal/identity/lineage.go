package identity

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
)

// ForeignClusterDelay is how long a client's cluster must be silent before the client follows one that
// has not replaced it. It exceeds the time for which names are usually cached.
const ForeignClusterDelay = time.Minute

// A Lineage decides which cluster a dialled client follows (rules A8 and A9). The zero value is ready
// to use.
type Lineage struct {
	lastContact time.Time  // with the cluster that the client follows
	diversion   *diversion // nil unless that is a foreign one

	// former has the ID and the last known topics of each of the client's earlier clusters.
	former map[partition.UUID]*partition.Image
}

// A diversion remembers the client's own cluster while it follows a foreign one.
type diversion struct {
	own         partition.Image
	lastContact time.Time
}

// A Response is the result of a metadata poll.
type Response struct {
	Image     *partition.Image
	FromSeed  bool // it came from one of DialConfig.Addrs
	AllFailed bool // a whole round of polls has had no response from the cluster that the client follows
}

// A Move is the decision on a [Response].
type Move uint8

// After Replace, Divert and Return, the client follows the cluster of the response.
const (
	Stay    Move = iota // the response is from the cluster that the client follows, or from none
	Ignore              // it is from another cluster
	Replace             // rule A8
	Divert              // rule A9
	Return              // rule A9
)

// Diverted reports whether the client follows a foreign cluster, and so must keep polling its seeds.
func (l *Lineage) Diverted() bool { return l.diversion != nil }

// InContact records that the cluster that the client follows was responsive at the given time.
func (l *Lineage) InContact(at time.Time) {
	if at.After(l.lastContact) {
		l.lastContact = at
	}
}

// Step decides on a response. current is the image that the client has.
func (l *Lineage) Step(now time.Time, current *partition.Image, r Response) Move {
	if r.Image.Cluster == (partition.UUID{}) {
		return Stay
	}
	move := l.decide(now, current, r)
	switch move {
	case Ignore:
		return move
	case Stay:
		if l.Diverted() && descendsFrom(r.Image, &l.diversion.own) { // a restore has begun there
			l.abandon(&l.diversion.own)
		}
	case Replace:
		own, _ := l.ownCluster(current)
		l.abandon(own)
	case Divert:
		if !l.Diverted() {
			l.diversion = &diversion{*current, l.lastContact}
		}
	case Return:
		l.diversion = nil
	}
	l.InContact(now)
	return move
}

func (l *Lineage) decide(now time.Time, current *partition.Image, r Response) Move {
	own, lostAt := l.ownCluster(current)
	next := r.Image
	former, isFormer := l.former[next.Cluster]
	switch {
	case next.Cluster == current.Cluster, current.Cluster == partition.UUID{}:
		return Stay
	case next.Cluster == own.Cluster && next.Offset >= own.Offset:
		return Return
	case next.Cluster == own.Cluster, !r.AllFailed && !l.Diverted():
		return Ignore
	case isFormer && (descendsFrom(own, former) || descendsFrom(current, former)):
		return Ignore
	case isFormer && (isEmpty(own) || descendsFrom(next, own)):
		return Replace
	case isFormer: // its age or its release does not make it a replacement
	case descendsFrom(next, own), !next.ReportsAge, foundedAfter(now, next, own, lostAt):
		return Replace
	}
	waited := r.AllFailed && now.Sub(l.lastContact) >= ForeignClusterDelay
	switch {
	case waited && isFormer && sharesAddress(next, own): // the brokers had started on the wrong disks
		return Replace
	case waited && r.FromSeed:
		return Divert
	}
	return Ignore
}

// ownCluster returns the last image of the client's own cluster, and when that last responded.
func (l *Lineage) ownCluster(current *partition.Image) (*partition.Image, time.Time) {
	if l.Diverted() {
		return &l.diversion.own, l.diversion.lastContact
	}
	return current, l.lastContact
}

func (l *Lineage) abandon(own *partition.Image) {
	if l.former == nil {
		l.former = make(map[partition.UUID]*partition.Image)
	}
	l.former[own.Cluster] = &partition.Image{Cluster: own.Cluster, Topics: own.Topics}
	l.diversion = nil
}

// descendsFrom reports whether next was recovered or restored from own. A restore keeps topic IDs.
func descendsFrom(next, own *partition.Image) bool {
	return slices.Contains(next.Predecessors, own.Cluster) || slices.ContainsFunc(own.Topics, func(t partition.Topic) bool {
		_, restored := next.Restored[t.ID]
		return restored
	})
}

// foundedAfter reports whether next was founded after the client had lost contact with own. In virtual
// time, both can happen at one instant. Then next is the later one if it has taken over an address.
func foundedAfter(now time.Time, next, own *partition.Image, lostAt time.Time) bool {
	if next.Age < 0 {
		return false
	}
	founded := now.Add(-next.Age)
	if !founded.Equal(lostAt) {
		return founded.After(lostAt)
	}
	return sharesAddress(next, own)
}

// sharesAddress reports whether a broker of next has registered the address of a broker of own.
func sharesAddress(next, own *partition.Image) bool {
	return slices.ContainsFunc(next.Brokers, func(b partition.Broker) bool {
		return slices.ContainsFunc(own.Brokers, func(old partition.Broker) bool { return b.Addr != "" && old.Addr == b.Addr })
	})
}

func isEmpty(image *partition.Image) bool {
	return !slices.ContainsFunc(image.Topics, func(t partition.Topic) bool { return !topics.IsInternal(t.Config.Name) })
}
