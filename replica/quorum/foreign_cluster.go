package quorum

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// The functions in this file keep clusters apart. Once the voters of a cluster have told a
// broker of it, the broker keeps the cluster's id, durably, and follows no other cluster. It
// does so even without a vote.
//
// A broker that belongs to no cluster stops founding one as soon as any other broker counts on
// a cluster. That may be another configured voter, or any broker that sends what only members
// and their followers send. The voters may have changed since the configuration was written.
// Then all configured voters may be new, and the cluster may live without them. Its leader
// tells them so, unless it votes alone and so has no timer.
//
// One case is left: all configured voters are new, and no broker of the cluster reaches them
// before they found another. The brokers of the two clusters then refuse each other, and both
// sides say so.

// refuse answers a message of a broker that belongs to a cluster, or means another than
// this one. Mine: it means this very voter, which has not heard of the cluster yet.
func (e *Engine) refuse(from Member, cluster partition.UUID, mine bool) []byte {
	switch {
	case cluster == partition.UUID{} || cluster == e.status.Cluster:
		return encodeReceipt(refused)
	case e.status.formed():
		e.warnForeign(from.ID, cluster)
		return encodeHello(e.greeting())
	case e.isConfigured() && !mine:
		e.take(e.form.exists(cluster))
		if e.follow != nil && e.err == nil {
			e.follow.hints = []Voter{{ID: from.ID, Addr: from.Addr}}
			e.noteSources()
		}
	}
	return encodeReceipt(refused)
}

// noteForeign looks whether another broker is of another cluster.
func (e *Engine) noteForeign(h hello) {
	if h.Cluster != (partition.UUID{}) && h.Cluster != e.status.Cluster && e.status.formed() {
		e.warnForeign(h.ID, h.Cluster)
	}
}

// heardInstead looks at the answer to a message that was not taken: it may be the hello
// of a broker of another cluster.
func (e *Engine) heardInstead(answer []byte, err error) {
	if h, ok := readHello(answer, err); ok {
		e.noteForeign(h)
	}
}

// warnForeign tells, once, that a broker was met which is of another cluster.
func (e *Engine) warnForeign(id partition.BrokerID, cluster partition.UUID) {
	met := foreigner{id, cluster}
	if e.node == nil {
		e.status.Problem = fmt.Sprintf("broker %d is of cluster %s, and this one of cluster %s", id, cluster, e.status.Cluster)
	}
	if e.foreign[met] {
		return
	}
	if len(e.foreign) >= 4*maxVoters {
		clear(e.foreign)
	}
	e.foreign[met] = true
	e.cfg.Logger.Error("broker of another cluster met; check the addresses in Config.Voters", "broker", id, "cluster", cluster.String(), "own_cluster", e.status.Cluster.String())
}

// keepCluster makes durable which cluster this broker follows, if it is no member.
func (e *Engine) keepCluster(formed formation) bool {
	if e.node != nil || e.disk.kept.Cluster != (partition.UUID{}) {
		return true
	}
	k := kept{formation: formed, Self: e.cfg.Self, Directory: e.cfg.Directory, Observes: true}
	return e.keep(k)
}

// tellOutsiders makes a leader send the news, now and then, to brokers that are configured as
// voters, but are no members and have not been heard of. They may be new and know of no
// cluster. A broker that answers becomes a watcher.
func (e *Engine) tellOutsiders() {
	if !e.status.Leading || e.tickNo%watcherTicks != 0 {
		return
	}
	for _, v := range e.cfg.Voters {
		is := func(m Member) bool { return m.ID == v.ID }
		known := v.ID == e.cfg.Self || e.watcher(v.ID, v.Addr) != nil || slices.ContainsFunc(e.roster.all(), is) ||
			slices.ContainsFunc(e.status.Strangers, is)
		if !known && len(e.watchers) < maxWatchers {
			e.watchers = append(e.watchers, &watcher{id: v.ID, addr: v.Addr, have: e.applied, heard: e.tickNo})
		}
	}
}

// A foreigner is a broker of another cluster.
type foreigner struct {
	id      partition.BrokerID
	cluster partition.UUID
}
