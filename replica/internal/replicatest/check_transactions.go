package replicatest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// The checker derives the verdict on each batch from the markers in the partition's committed
// history. Readers and replicas must agree with that (I22), and so must the other partitions and the
// responses to the client (I21).

// transactionHistory is the state of the transactions in a partition's committed history.
type transactionHistory struct {
	undecided   map[int64][]batchInfo      // by producer ID
	verdicts    map[log.Offset]txn.Verdict // of the decided batches, by first offset
	lastMarkers map[int64]committedMarker  // by producer ID
}

type committedMarker struct {
	offset log.Offset
	serial int64
	epoch  int16
}

// verdictOn returns Committed for a batch that readers must get, Aborted for one that they must not
// get, and Unknown for an undecided one.
func (p *partitionModel) verdictOn(k batchInfo) txn.Verdict {
	switch sent := p.sentBatches[k.checksum]; {
	case sent != nil && sent.marker != nil:
		return txn.Aborted
	case sent != nil && sent.transaction != nil:
		return p.transactions.verdicts[k.firstOffset]
	}
	return txn.Committed
}

// rememberUnflushedVerdicts is called before a lossy election, whose winner has the committed
// batches from flushed to end, but has not flushed them. They no longer count as committed. Yet the
// winner may have seen their markers committed as a follower, and may act on those verdicts.
func (p *partitionModel) rememberUnflushedVerdicts(flushed, end log.Offset) {
	unflushed := make(map[int64]bool) // by producer ID: whether its next marker is in that range
	for _, k := range slices.Backward(p.committedBatches) {
		switch sent := p.sentBatches[k.checksum]; {
		case sent == nil:
		case sent.marker != nil:
			unflushed[sent.marker.ProducerID] = flushed < k.nextOffset && k.nextOffset <= end
		case sent.transaction != nil && unflushed[sent.transaction.session.ID]:
			if p.unflushedVerdicts == nil {
				p.unflushedVerdicts = make(map[*sentBatch]txn.Verdict)
			}
			p.unflushedVerdicts[sent] = p.verdictOn(k)
		}
	}
}

// stableOffset returns the true stable offset.
func (p *partitionModel) stableOffset() log.Offset {
	stable := p.highWatermark
	for _, batches := range p.transactions.undecided {
		stable = min(stable, batches[0].firstOffset)
	}
	return stable
}

// applyCommittedBatch updates the verdicts, and in a compacted topic the latest record of each key,
// for the next batch of the committed history. It returns the batches that a marker has decided.
func (p *partitionModel) applyCommittedBatch(k batchInfo) (decided []batchInfo) {
	h, sent := &p.transactions, p.sentBatches[k.checksum]
	if sent == nil || sent.transaction == nil && sent.marker == nil {
		if p.compacted {
			p.updateLatestKeyOffsets(k)
		}
		return nil
	}
	if h.undecided == nil {
		*h = transactionHistory{make(map[int64][]batchInfo), make(map[log.Offset]txn.Verdict), make(map[int64]committedMarker)}
	}
	if x := sent.transaction; x != nil {
		if last, ok := h.lastMarkers[x.session.ID]; ok && x.session.defersJoins && x.session.Epoch <= last.epoch && !p.w.checker.mayHaveOrphans(p) {
			p.w.reportViolation("I23", "the batch of %v at %d of %s follows its marker", x.session.Identity, k.firstOffset, p.name)
		}
		h.undecided[x.session.ID] = append(h.undecided[x.session.ID], k)
		return nil
	}
	m := sent.marker
	decided = h.undecided[m.ProducerID]
	delete(h.undecided, m.ProducerID)
	h.lastMarkers[m.ProducerID] = committedMarker{k.firstOffset, m.Serial, m.ProducerEpoch}
	for _, k := range decided {
		if h.verdicts[k.firstOffset] = txn.VerdictOf(m.Commit); m.Commit && p.compacted {
			p.updateLatestKeyOffsets(k)
		}
	}
	return decided
}

// noteJoin is called before a leader uses a Join response. A replica whose log was reset above a
// marker cannot know that the marker has overtaken the response. The batch then becomes an orphan.
func (m *replicaModel) noteJoin(producerID, serial int64) {
	if last := m.partition.transactions.lastMarkers[producerID]; serial <= last.serial && last.offset < m.resetOffset {
		m.partition.lostMarker = true
	}
}

// noteDeferredBatch is noteJoin for a batch that needs no Join.
func (m *replicaModel) noteDeferredBatch(b log.Batch) {
	if last, ok := m.partition.transactions.lastMarkers[b.ProducerID()]; ok && b.ProducerEpoch() <= last.epoch && last.offset < m.resetOffset {
		m.partition.lostMarker = true
	}
}

// coordinatorLostData reports whether a lossy election has happened in the coordinators' partition.
// From then on, transactions need not be atomic, and identities may repeat.
func (o *invariantChecker) coordinatorLostData() bool {
	return o.partitions[o.w.transactions.coordinatorID].historyVersion > 0
}

// mayHaveOrphans reports whether a loss of data may have separated a transaction from its marker.
func (o *invariantChecker) mayHaveOrphans(p *partitionModel) bool {
	return p.historyVersion > 0 || p.lostMarker || p.deleted || o.coordinatorLostData()
}

// onOrphanAborted checks that rule T9 was needed only because data was lost, or a Join was deferred (I23).
// The second cause counts only if mayBeUnjoined is set.
func (o *invariantChecker) onOrphanAborted(p *partitionModel, t log.ProducerTransaction, mayBeUnjoined bool) {
	o.counts.Orphans++
	isUnjoined := mayBeUnjoined && o.w.transactions.deferredIdentities[txn.Identity{ID: t.ProducerID, Epoch: t.ProducerEpoch}]
	if !o.mayHaveOrphans(p) && !isUnjoined {
		o.w.reportViolation("I23", "the transaction of producer %d at %d of %s is aborted as an orphan, and no data was lost", t.ProducerID, t.First, p.name)
	}
}

// onBatchDecided is called when the marker of a committed batch is committed too.
func (o *invariantChecker) onBatchDecided(p *partitionModel, k batchInfo) {
	if !o.mayHaveOrphans(p) {
		o.checkVerdict(p.sentBatches[k.checksum].transaction, p.verdictOn(k), fmt.Sprintf("the marker for offset %d of %s", k.firstOffset, p.name))
	}
}

// onEndResponse checks the verdict that a client takes from a definite response.
func (o *invariantChecker) onEndResponse(x *transaction, req txn.EndRequest, resp txn.EndResponse) {
	if x.session.unansweredJoin && req.Commit && resp.Verdict == txn.Aborted {
		return // the verdict may be that of a later, empty transaction; the markers are still checked
	}
	source := fmt.Sprintf("the response %+v", resp)
	switch resp.Code {
	case partition.OK:
		o.checkVerdict(x, txn.VerdictOf(req.Commit), source)
		o.counts.TransactionsCommitted += boolToInt(req.Commit)
		o.counts.TransactionsAborted += boolToInt(!req.Commit)
	case partition.TransactionAborted, partition.InvalidTransactionState: // Kafka's clients see only the code
		o.checkVerdict(x, txn.Aborted, source)
	default:
	}
	if resp.Verdict != txn.Unknown {
		o.checkVerdict(x, resp.Verdict, source)
	}
}

// checkVerdict checks that all sources agree on a transaction's verdict (I21), and that only a
// current identity commits (I24).
func (o *invariantChecker) checkVerdict(x *transaction, v txn.Verdict, source string) {
	name, id := x.transactor.name, x.session.Identity
	switch {
	case x.session.reusedUnsettled || o.coordinatorLostData():
	case v == txn.Committed && !x.commitRequested:
		o.w.reportViolation("I21", "a transaction of %s %v has committed according to %s, and its client has not asked for that", name, id, source)
	case v == txn.Committed && x.fenced:
		o.w.reportViolation("I24", "a transaction of %s %v has committed according to %s, although it was fenced", name, id, source)
	case x.verdict != txn.Unknown && x.verdict != v:
		o.w.reportViolation("I21", "for a transaction of %s %v, %s contradicts %s", name, id, source, x.verdictSource)
	default:
		x.verdict, x.verdictSource = v, source
	}
}

func olderIdentity(a, b txn.Identity) bool {
	return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Epoch, b.Epoch)) < 0
}

// onIdentityIssued checks the range of an epoch that a client has received (I24).
func (o *invariantChecker) onIdentityIssued(name string, id txn.Identity) {
	l := o.w.transactions
	if id.Epoch < 0 || id.Epoch > l.lastEpoch {
		o.w.reportViolation("I24", "%s has the identity %v, and the last epoch is %d", name, id, l.lastEpoch)
	}
	if olderIdentity(l.newestIdentity[name], id) {
		l.newestIdentity[name] = id
	}
}

// checkIdentityOfNewOwner checks that an Init fences the identity that was the newest before it was
// sent (I24).
func (o *invariantChecker) checkIdentityOfNewOwner(name string, newest, got txn.Identity) {
	if !olderIdentity(newest, got) && !o.coordinatorLostData() {
		o.w.reportViolation("I24", "a new owner of %s gets the identity %v after %v", name, got, newest)
	}
}

// checkNextIdentity checks that an owner's epoch has risen exactly once (I24).
func (o *invariantChecker) checkNextIdentity(name string, previous, got txn.Identity) {
	want := txn.Identity{ID: previous.ID, Epoch: previous.Epoch + 1}
	if previous.Epoch == o.w.transactions.lastEpoch {
		want = txn.Identity{ID: max(got.ID, previous.ID+1)}
	}
	if got != want && !o.coordinatorLostData() {
		o.w.reportViolation("I24", "the owner of %s goes from the identity %v to %v", name, previous, got)
	}
}

// checkFencing checks a response to a client's current identity. Only another owner's Init may fence
// it (I24).
func (o *invariantChecker) checkFencing(t *transactor, code partition.Code) {
	if (code == partition.FencedProducer || code == partition.UnknownTransaction) && !t.mayBeFenced && !o.coordinatorLostData() {
		o.w.reportViolation("I24", "the only owner of %s is refused: %v", t.name, code)
	}
}

// checkSequenceRefusal checks that a new identity starts afresh in each partition (I24).
func (o *invariantChecker) checkSequenceRefusal(sent *sentBatch, code partition.Code) {
	if sent.firstOfIdentity && (code == partition.OutOfSequence || code == partition.UnknownProducer) && !o.coordinatorLostData() {
		o.w.reportViolation("I24", "the first batch of %v for %s is refused: %v", sent.transaction.session.Identity, sent.stream.partition.name, code)
	}
}

// recordsUnverifiable reports whether the checker cannot tell which records a partition should
// have. Compaction makes a verdict permanent, even if a lossy election then abandons its marker.
func (p *partitionModel) recordsUnverifiable() bool {
	return p.w.transactions != nil && p.compacted && p.historyVersion > 0
}

// checkVisibleBatch checks a batch as a reader of committed records gets it: it covers only decided
// batches, has no marker or aborted record, and hides nothing else (I22).
func (p *partitionModel) checkVisibleBatch(reader string, b log.Batch) {
	from, _ := slices.BinarySearchFunc(p.committedBatches, b.First()+1, func(k batchInfo, off log.Offset) int { return cmp.Compare(k.nextOffset, off) })
	records, _ := recordsIn(b)
	for _, k := range p.committedBatches[from:] {
		if k.firstOffset >= b.Next() || p.recordsUnverifiable() {
			return
		}
		present := slices.ContainsFunc(records, func(r recordInfo) bool { return k.firstOffset <= r.at && r.at < k.nextOffset })
		v := cmp.Or(p.verdictOn(k), p.unflushedVerdicts[p.sentBatches[k.checksum]])
		if v == txn.Unknown && p.passAheadOfMarker(reader, k) {
			v = txn.Committed
		}
		switch {
		case v == txn.Unknown:
			p.w.reportViolation("I22", "%s passes offset %d of %s, which is undecided", reader, k.firstOffset, p.name)
		case v == txn.Aborted && present:
			p.w.reportViolation("I22", "%s gets offset %d of %s, which is aborted or a marker", reader, k.firstOffset, p.name)
		case v == txn.Committed && !p.compacted && !k.matches(b):
			p.w.reportViolation("I22", "%s does not get the committed batch at %d of %s", reader, k.firstOffset, p.name)
		}
	}
}

// passAheadOfMarker reports whether a reader may pass a batch whose marker is not committed (rule T14). Its
// transaction has then committed, and all other sources must agree (I21).
func (p *partitionModel) passAheadOfMarker(reader string, k batchInfo) bool {
	o, x := p.w.checker, p.sentBatches[k.checksum].transaction
	if o.coordinatorLostData() || p.historyVersion > 0 || p.lostMarker { // the marker may be that of a repeated identity
		return true
	}
	if !x.commitRequested || x.transactor.protocol == kafkaV1 {
		return false
	}
	o.counts.ReadAhead++
	o.checkVerdict(x, txn.Committed, fmt.Sprintf("%s at offset %d of %s", reader, k.firstOffset, p.name))
	return true
}

// checkReadableOffset checks an offset that a leader has reported to a reader as stable (I22).
func (p *partitionModel) checkReadableOffset(off log.Offset) {
	if p.w.transactions == nil || p.historyVersion > 0 {
		return
	}
	limit := p.highWatermark
	for _, id := range slices.Sorted(maps.Keys(p.transactions.undecided)) {
		if k := p.transactions.undecided[id][0]; k.firstOffset < off && !p.passAheadOfMarker("a reported stable offset", k) {
			limit = min(limit, k.firstOffset)
		}
	}
	if off > limit {
		p.w.reportViolation("I22", "the reported stable offset of %s is %d, and the partition is stable up to %d", p.name, off, limit)
	}
}

// checkStableOffset checks an offset that a leader has deleted up to (I22).
func (p *partitionModel) checkStableOffset(what string, off log.Offset) {
	if p.w.transactions != nil && p.historyVersion == 0 && off > p.stableOffset() {
		p.w.reportViolation("I22", "%s of %s is %d, and the partition is stable up to %d", what, p.name, off, p.stableOffset())
	}
}

// checkVisibleRecords checks what any replica would return to readers if it were the leader (I22).
func (o *invariantChecker) checkVisibleRecords(c *simReplica) {
	o.checkReplica(c)
	m, p := c.model, c.model.partition
	if o.w.err != nil || c.Unusable.Load() || m.segmentCorrupt || p.deleted || m.historyVersion != p.historyVersion || c.hasStaleHighWatermark(p) {
		return
	}
	view := c.View(c.Role())
	reader, stable := fmt.Sprint("a reader at broker ", c.p.id), view.High-view.Undecided
	for b, err := range readBatches(c.Log, c.Log.Start()) {
		if err != nil || b.Next() > stable || o.w.err != nil {
			return
		}
		if visible := c.Log.HideAbortedAndMarkers(b); len(visible) > 0 {
			p.checkVisibleBatch(reader, visible)
		} else if !p.recordsUnverifiable() {
			o.w.reportViolation("I22", "broker %d has no verdict on offset %d of %s, which is stable up to %d", c.p.id, b.First(), p.name, stable)
		}
	}
}
