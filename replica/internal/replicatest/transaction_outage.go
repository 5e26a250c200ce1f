package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

const (
	// outageDuration covers a transaction that stalls, and the attempts that follow it.
	outageDuration = 2 * txn.MaxStall

	// orphanAbortTime is how long a leader may take to ask the coordinator, and to commit an abort marker.
	orphanAbortTime = cleanupInterval + 400*time.Millisecond
)

// An ending is the way in which a transaction is asked to end during an outage.
type ending int

const (
	ownerCommits ending = iota
	ownerAborts
	operatorAborts
)

// A markerOutage checks I46 in a cluster that has recovered from all faults. One partition becomes unavailable
// to the coordinator just after a commit has become readable there. The owner, whose timeout is far away, goes on
// writing to another partition. Like a client of release 0.5.0, it relies on the coordinator alone.
type markerOutage struct {
	*transactor
	healthy partition.ID
	ending  ending

	until        time.Duration
	blockedSince time.Duration // zero while the readers of the healthy partition are not blocked
	longestBlock time.Duration
	blocks       int
}

// runMarkerOutage returns false after a violation. It leaves a client that has yet to commit (I23).
func (l *transactionWorkload) runMarkerOutage() bool {
	const id = 98
	w := l.w
	ids := slices.DeleteFunc(slices.Clone(w.checker.livePartitionIDs), func(id partition.ID) bool { return id == l.coordinatorID })
	if len(ids) < 2 || w.checker.coordinatorLostData() {
		return true
	}
	if w.now < w.postponedUntil { // a leader's search for orphans may still wait for the end of a fault
		w.runFor("I46", w.postponedUntil-w.now)
	}
	rng := rand.New(rand.NewPCG(w.opt.Seed, 100+id))
	t := &transactor{
		w: w, id: id, rng: rng, idempotent: true, streams: make(map[partition.ID]*producerStream),
		name: "audits", protocol: samsaV2, timeout: time.Minute, owner: randomUUID(rng),
		mayBeFenced: true, // by a late copy of its Init
	}
	o := &markerOutage{transactor: t, healthy: ids[1], ending: ending(rng.IntN(3)), until: w.now + convergenceTimeout}
	terms := w.checker.counts.CoordinatorTerms
	l.unconfirmedMarkers = ids[0]
	o.run(ids[0])
	l.unconfirmedMarkers = partition.ID{}
	// A new coordinator measures the delay of the markers anew, and a late deletion of the topic ends the outage.
	if w.checker.counts.CoordinatorTerms == terms && !w.checker.partitions[ids[0]].deleted {
		o.check()
	}
	l.transactors = append(l.transactors, t)
	t.restart(0)
	return w.err == nil
}

func (o *markerOutage) run(unavailable partition.ID) {
	issued, _ := o.request(txn.InitRequest{Name: o.name, Owner: o.owner, TimeoutMs: int32(o.timeout.Milliseconds())}).(txn.InitResponse)
	o.useSession(issued.Producer, issued.MayDefer)
	if !o.transact(unavailable, ownerCommits) {
		return
	}
	o.until, o.blocks, o.longestBlock = o.w.now+outageDuration, 0, 0
	for o.transact(o.healthy, o.ending) {
	}
}

func (o *markerOutage) check() {
	limit := txn.MaxStall
	if o.ending != ownerCommits {
		limit = txn.MaxWait
	}
	name := o.w.checker.partitions[o.healthy].name
	switch {
	case o.blocks > 1:
		o.w.reportViolation("I46", "the outage of another partition has blocked the readers of %s %d times", name, o.blocks)
	case o.longestBlock > limit+orphanAbortTime:
		o.w.reportViolation("I46", "the outage of another partition has blocked the readers of %s for %v", name, o.longestBlock)
	}
}

// transact runs a transaction with one batch, and reports whether it has ended in time.
func (o *markerOutage) transact(id partition.ID, how ending) bool {
	x := &transaction{transactor: o.transactor, session: o.session, pendingBatches: 1}
	s := o.stream(id)
	s.useIdentity(x)
	o.produceRandomBatch(s)
	if !o.await(func() bool { return x.pendingBatches == 0 }) {
		return false
	}
	if how == operatorAborts && !x.session.unsettled {
		o.abortAsOperator()
	}
	x.commitRequested = how != ownerAborts && !x.session.unsettled
	req := txn.EndRequest{
		Name: o.name, Producer: x.session.Identity, Commit: x.commitRequested, Bump: true, AwaitMarkers: true, UntilReadable: true, Unjoined: x.written,
	}
	resp, ok := o.request(req).(txn.EndResponse)
	if !ok {
		return false
	}
	o.w.checker.onEndResponse(x, req, resp)
	o.useSession(resp.Producer, resp.MayDefer)
	return o.await(func() bool { return o.blockedSince == 0 || id != o.healthy })
}

// abortAsOperator waits until a transaction of the healthy partition is listed as open, and aborts it.
func (o *markerOutage) abortAsOperator() {
	for {
		list, ok := o.request(txn.ListRequest{Name: o.name, Unfinished: true}).(txn.ListResponse)
		if !ok {
			return
		}
		for _, in := range list.Transactions {
			if in.Phase == txn.Open && slices.Contains(in.Participants, txn.Participant{Partition: o.healthy}) {
				o.request(txn.AbortRequest{Name: o.name, Serial: in.Serial})
				return
			}
		}
		next := o.w.now + 100*time.Millisecond
		o.await(func() bool { return o.w.now >= next })
	}
}

// request returns the coordinator's definite response, or nil if the time is up first. Unlike
// [transactor.call], it does not outlive the outage.
func (o *markerOutage) request(message any) any {
	for {
		var response any
		responded := false
		leader, _ := o.lookupLeader(o.w.transactions.coordinatorID)
		o.w.callCoordinator(nil, leader, o.name, message, func(r any) { response, responded = r, true })
		if !o.await(func() bool { return responded }) {
			return nil
		}
		if response != nil && !responseCode(response).Retriable() {
			return response
		}
		next := o.w.now + 10*time.Millisecond
		o.await(func() bool { return o.w.now >= next })
	}
}

// await runs events until done returns true, and returns false if the time is up first.
func (o *markerOutage) await(done func() bool) bool {
	w, p := o.w, o.w.checker.partitions[o.healthy]
	for !done() {
		if w.now >= o.until || !w.runNextEvent() {
			return false
		}
		if p.stableOffset() == p.highWatermark {
			o.blockedSince = 0
			continue
		}
		if o.blockedSince == 0 {
			o.blockedSince = w.now
			o.blocks++
		}
		o.longestBlock = max(o.longestBlock, w.now-o.blockedSince)
	}
	return true
}
