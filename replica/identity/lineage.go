package identity

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// ForeignClusterDelay is how long a client's cluster must be silent before the client returns to a former
// one, or reports an unrelated one as an error. It exceeds the time for which names are usually cached.
const ForeignClusterDelay = time.Minute

// A Lineage decides which cluster a dialled client follows (rules A8 and A9). The zero value is ready
// to use.
type Lineage struct {
	lastContact time.Time // with the cluster that the client follows

	// former has the ID and the last known topics of each of the client's earlier clusters.
	former map[partition.UUID]*partition.Image
}

// A Response is the result of a metadata poll.
type Response struct {
	Image     *partition.Image
	FromSeed  bool // it came from one of DialConfig.Addrs
	AllFailed bool // a whole round of polls has had no response from the cluster that the client follows
}

// A Move is the decision on a [Response].
type Move uint8

// Only after Replace does the client follow another cluster.
const (
	Stay    Move = iota // the response is from the cluster that the client follows, or from none
	Ignore              // it is from another cluster
	Refuse              // the same, and the client's own has been silent for [ForeignClusterDelay]
	Replace             // rule A8
)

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
	if move == Replace {
		l.abandon(current)
	}
	if move == Stay || move == Replace {
		l.InContact(now)
	}
	return move
}

func (l *Lineage) decide(now time.Time, own *partition.Image, r Response) Move {
	next := r.Image
	former, isFormer := l.former[next.Cluster]
	waited := now.Sub(l.lastContact) >= ForeignClusterDelay
	switch {
	case next.Cluster == own.Cluster, own.Cluster == partition.UUID{}:
		return Stay
	case !r.AllFailed:
		return Ignore
	case isFormer && descendsFrom(own, former):
	case isFormer && (isEmpty(own) || descendsFrom(next, own)):
		return Replace
	case isFormer && waited && (r.FromSeed || sharesAddress(next, own)): // the brokers had started on the wrong disks
		return Replace
	case isFormer: // its age or its release does not make it a replacement
	case descendsFrom(next, own), !next.ReportsAge, foundedAfter(now, next, own, l.lastContact):
		return Replace
	}
	if waited {
		return Refuse
	}
	return Ignore
}

func (l *Lineage) abandon(own *partition.Image) {
	if l.former == nil {
		l.former = make(map[partition.UUID]*partition.Image)
	}
	l.former[own.Cluster] = &partition.Image{Cluster: own.Cluster, Topics: own.Topics}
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
