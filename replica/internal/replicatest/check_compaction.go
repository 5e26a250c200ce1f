package replicatest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
)

// Replicas of a compacted topic hold different subsets of the records, because each compacts on its
// own. To keep them comparable, a replica's model stores every batch as it was originally written,
// and the surviving records are checked whenever they are read (I33). Compaction removes records
// only below the high watermark.

// A recordInfo is the checker's summary of one record of a compacted topic. Its field names appear
// in violation messages.
type recordInfo struct {
	key     string
	sum     uint64     // hash of the value
	removes bool       // the record is a tombstone
	at      log.Offset // the record's offset
}

// tombstoneRetention is how long tombstones are retained. It is short enough that a replica can
// miss a tombstone entirely during a brief outage.
const tombstoneRetention = 300 * time.Millisecond

// recordsIn returns the summaries of a batch's records, in order.
func recordsIn(b log.Batch) (list []recordInfo, err error) {
	for r, err := range b.Records() {
		if err != nil {
			return nil, err
		}
		list = append(list, recordInfo{string(r.Key), xxhash.Sum64(r.Value), r.Value == nil, r.Offset})
	}
	return list, nil
}

// updateLatestKeyOffsets makes the records of a newly committed batch the latest for their keys. A
// batch from before the last lossy election has been restored from a log that may have been
// compacted, so its keys stay uncertain.
func (p *partitionModel) updateLatestKeyOffsets(k batchInfo) {
	if p.latestOffsetByKey == nil {
		p.latestOffsetByKey = make(map[string]log.Offset)
	}
	for _, r := range p.recordsOf(k) {
		p.latestOffsetByKey[r.key] = max(p.latestOffsetByKey[r.key], r.at) // transactions commit out of order
		if k.epoch >= p.lastDataLossEpoch {
			delete(p.keysUncertainAfterDataLoss, r.key)
		}
	}
}

// resolveUncertainKeysFromLeader is called when a replica becomes leader, which makes its log
// authoritative. An uncertain key whose latest committed record is in that log becomes certain
// again. For the other uncertain keys, the leader's record is the expected one until it is
// superseded, even if compacted remnants of old batches are committed again.
func (o *invariantChecker) resolveUncertainKeysFromLeader(c *simReplica) {
	p := c.model.partition
	if len(p.keysUncertainAfterDataLoss) == 0 || c.model.historyVersion != p.historyVersion || c.model.segmentCorrupt {
		return
	}
	state, ok := o.readLatestRecords(c, c.Log.End())
	if !ok {
		return
	}
	if p.leaderRecordsAfterDataLoss == nil {
		p.leaderRecordsAfterDataLoss = make(map[string]recordInfo)
		for key := range p.keysUncertainAfterDataLoss {
			p.leaderRecordsAfterDataLoss[key] = state[key]
		}
	}
	for _, k := range p.committedBatches {
		for _, r := range p.recordsOf(k) {
			if p.latestOffsetByKey[r.key] == r.at && state[r.key] == r {
				delete(p.keysUncertainAfterDataLoss, r.key)
			}
		}
	}
}

// markRestoredKeysUncertain finds the records in a newly elected replica that an earlier lossy
// election had abandoned, and marks their keys uncertain. Those records are about to be restored,
// and they may have caused compaction on that replica to remove the previous record of the same
// key.
func (p *partitionModel) markRestoredKeysUncertain(m *replicaModel) {
	for _, k := range m.batches {
		containsBatch := func(history []batchInfo) bool {
			return slices.ContainsFunc(history, func(w batchInfo) bool { return w.firstOffset == k.firstOffset && w.epoch == k.epoch })
		}
		if k.nextOffset <= p.highWatermark || !slices.ContainsFunc(p.committedBatchesBeforeDataLoss, containsBatch) {
			continue
		}
		for _, r := range p.recordsOf(k) {
			p.keysUncertainAfterDataLoss[r.key] = true
		}
	}
}

// recordsOf returns the records of a batch as the client sent it, with absolute offsets.
func (p *partitionModel) recordsOf(k batchInfo) (list []recordInfo) {
	if sent := p.sentBatches[k.checksum]; sent != nil {
		for _, r := range sent.records {
			r.at += k.firstOffset
			list = append(list, r)
		}
	}
	return list
}

// replayCommittedBatches recomputes the verdicts and the latest record of each key after the records
// at offset from and above were abandoned. A key whose latest record was abandoned becomes uncertain:
// compaction may have removed its previous record, either on the elected replica or on the leader from
// which it copied its log. The elected replica's contents decide; see resolveUncertainKeysFromLeader.
func (p *partitionModel) replayCommittedBatches(from log.Offset) {
	uncertain := p.keysUncertainAfterDataLoss
	if uncertain == nil {
		uncertain = make(map[string]bool)
	}
	for key, at := range p.latestOffsetByKey {
		if at >= from {
			uncertain[key] = true
		}
	}
	p.latestOffsetByKey, p.keysUncertainAfterDataLoss, p.leaderRecordsAfterDataLoss = nil, nil, nil
	p.transactions = transactionHistory{}
	for _, k := range p.committedBatches {
		p.applyCommittedBatch(k)
	}
	p.keysUncertainAfterDataLoss = uncertain
}

// batchesBeforeCompaction returns the committed batches of which b is the compacted remnant. It
// returns an error unless every record in b is unchanged, and every missing record has been
// superseded, has an uncertain key, or is an expired tombstone.
func (p *partitionModel) batchesBeforeCompaction(b log.Batch) ([]batchInfo, error) {
	from := p.findCommittedBatch(b.First())
	if from < 0 {
		return nil, fmt.Errorf("no batch of offset %d is committed", b.First())
	}
	to := from
	for to < len(p.committedBatches) && p.committedBatches[to].nextOffset < b.Next() {
		to++
	}
	if to == len(p.committedBatches) || p.committedBatches[to].nextOffset != b.Next() || p.committedBatches[to].epoch != b.Epoch() {
		return nil, fmt.Errorf("no committed batch of epoch %d ends at %d", b.Epoch(), b.Next())
	}
	records, err := recordsIn(b)
	if err != nil {
		return nil, err
	}
	surviving := make(map[log.Offset]recordInfo)
	for _, r := range records {
		surviving[r.at] = r
	}
	list := p.committedBatches[from : to+1]
	for _, k := range list {
		for _, r := range p.recordsOf(k) {
			actual, exists := surviving[r.at]
			switch {
			case exists && actual != r:
				return nil, fmt.Errorf("offset %d is another record than is committed", r.at)
			case exists || p.latestOffsetByKey[r.key] > r.at || p.keysUncertainAfterDataLoss[r.key]:
			case p.verdictOn(k) == txn.Aborted || p.recordsUnverifiable():
			case r.at < p.logStart && p.sentBatches[k.checksum].transaction != nil: // a log forgets the verdict on a deleted batch
			case !r.removes:
				return nil, fmt.Errorf("offset %d, the newest of key %s, is missing", r.at, r.key)
			case p.w.now < p.sentBatches[k.checksum].committedAt+tombstoneRetention-time.Millisecond: // timestamps have millisecond resolution
				return nil, fmt.Errorf("offset %d, the tombstone of key %s, was committed at %v and is missing", r.at, r.key, p.sentBatches[k.checksum].committedAt)
			}
			delete(surviving, r.at)
		}
	}
	if len(surviving) > 0 {
		return nil, fmt.Errorf("there are records that are not committed: %v", surviving)
	}
	return list, nil
}

// matches reports whether b is exactly the batch that k describes, unchanged by compaction.
func (k *batchInfo) matches(b log.Batch) bool {
	return k.firstOffset == b.First() && k.nextOffset == b.Next() && k.epoch == b.Epoch() && k.checksum == batchChecksum(b)
}

// addBatch adds a batch that was appended to the log. In a compacted topic it may be the remnant of
// several original batches.
func (m *replicaModel) addBatch(b log.Batch) {
	p := m.partition
	if marker, ok := b.Marker(); ok {
		p.sentBatches[batchChecksum(b)] = &sentBatch{marker: &marker}
	}
	if !p.compacted || p.sentBatches[batchChecksum(b)] != nil {
		m.addUncompactedBatch(b)
		return
	}
	list, err := p.batchesBeforeCompaction(b)
	if err != nil && (b.Next() > p.highWatermark || m.historyVersion != p.historyVersion) && len(p.lostBatchesBeforeCompaction(b)) > 0 {
		list, err = p.lostBatchesBeforeCompaction(b), nil
	}
	switch front := len(m.batches) == 0 && b.First() < m.logStart && m.logStart < b.Next(); {
	case err != nil && (m.historyVersion != p.historyVersion || p.deleted):
		m.batches = append(m.batches, p.compactedBatchInfo(b)) // the originals were abandoned or deleted, and this remnant will be too
	case err != nil:
		p.w.reportViolation("I33", "broker %d: %s has [%d, %d): %v", m.broker.id, p.name, b.First(), b.Next(), err)
	case b.First() != m.logEnd() && !front:
		p.w.reportViolation("I5", "broker %d: batch of offset %d behind %d in %s", m.broker.id, b.First(), m.logEnd(), p.name)
	default:
		for _, k := range list {
			if k.nextOffset > m.logStart {
				m.batches = append(m.batches, k)
			}
		}
	}
}

// lostBatchesBeforeCompaction returns the batches of which b is the compacted remnant, if they were
// committed until a lossy election abandoned them. Another lossy election may restore them.
func (p *partitionModel) lostBatchesBeforeCompaction(b log.Batch) []batchInfo {
	for _, history := range p.committedBatchesBeforeDataLoss {
		from := slices.IndexFunc(history, func(k batchInfo) bool { return k.firstOffset == b.First() })
		to := slices.IndexFunc(history, func(k batchInfo) bool { return k.nextOffset == b.Next() && k.epoch == b.Epoch() })
		if from >= 0 && to >= from {
			return history[from : to+1]
		}
	}
	return nil
}

// compactedBatchInfo returns a summary for a compacted batch whose originals are unknown. It takes
// the log prefix hash from a known batch with the same end offset and epoch, if there is one.
func (p *partitionModel) compactedBatchInfo(b log.Batch) batchInfo {
	k := batchInfo{firstOffset: b.First(), nextOffset: b.Next(), epoch: b.Epoch(), checksum: batchChecksum(b)}
	for _, seen := range p.seenBatches {
		if seen.nextOffset == k.nextOffset && seen.epoch == k.epoch {
			k.logPrefixHash = seen.logPrefixHash
		}
	}
	return k
}

// compact compacts the replica's log up to its stable offset and checks the result.
func (c *simReplica) compact() {
	cfg := log.CompactConfig{
		UpTo: c.StableOffset(), TombstoneAge: tombstoneRetention, MinDirty: 0.1,
		Throttle: func(context.Context, int) error { return nil },
	}
	done, err := c.Log.Compact(context.Background(), c.now(), cfg)
	if c.handleCleanupError(err); c.p.dead {
		return
	}
	if done.Ran {
		c.p.w.trace("compacted", c.p.id, done.RecordsIn, done.RecordsOut)
		c.p.w.checker.counts.Compacted += int(done.RecordsIn - done.RecordsOut)
		c.NotifyRecordsRemoved(0)
		c.p.w.checker.checkCompactedLog(c)
		c.completeRequests()
	}
}

// checkCompactedLog reads a replica's entire log and checks that it holds the latest committed
// record of each key below its stable offset. If that record is a tombstone, the key may be absent
// (I33).
func (o *invariantChecker) checkCompactedLog(c *simReplica) {
	o.checkReplica(c) // first record anything that the replica has committed during this event
	m := c.model
	p := m.partition
	if o.w.err != nil || m.segmentCorrupt || p.deleted || m.historyVersion != p.historyVersion || !p.compacted || p.recordsUnverifiable() {
		return
	}
	stable := c.StableOffset()
	state, ok := o.readLatestRecords(c, stable)
	if !ok {
		return
	}
	want := make(map[string]recordInfo)
	for _, k := range p.committedBatches {
		if k.nextOffset <= stable && k.firstOffset >= c.Log.Start() && p.verdictOn(k) == txn.Committed {
			for _, r := range p.recordsOf(k) {
				want[r.key] = r
			}
		}
	}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(state))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		expected := want[key]
		if p.keysUncertainAfterDataLoss[key] {
			if p.leaderRecordsAfterDataLoss == nil || c.Leader == nil && c.Label().Since < p.lastDataLossEpoch {
				continue // no leader has resolved the key yet, or this replica predates the election and awaits its rebuild
			}
			if expected = p.leaderRecordsAfterDataLoss[key]; expected.at >= stable || expected.key != "" && expected.at < c.Log.Start() {
				continue // the expected record is outside this replica's committed range
			}
			o.counts.Settled++
		}
		if p.latestOffsetByKey[key] >= stable {
			continue // the key's latest record is not below this replica's stable offset yet
		}
		if actual := state[key]; actual != expected && !(expected.removes && actual == recordInfo{}) {
			o.w.reportViolation("I33", "broker %d: %s up to %d has key %s as %+v; committed is %+v", c.p.id, p.name, stable, key, actual, expected)
			return
		}
	}
}

// readLatestRecords returns the latest record of each key in the replica's batches that lie
// entirely below an offset. It returns false if the log cannot be read, and also fails the run
// unless an injected fault is the cause.
func (o *invariantChecker) readLatestRecords(c *simReplica, below log.Offset) (map[string]recordInfo, bool) {
	state := make(map[string]recordInfo)
	for b, err := range readBatches(c.Log, c.Log.Start()) {
		if err != nil {
			if !isInjectedError(err) {
				o.w.reportViolation("I33", "broker %d: %s cannot be read: %v", c.p.id, c.model.partition.name, err)
			}
			return nil, false
		}
		if b.Next() > below {
			continue
		}
		if b = c.Log.HideAbortedAndMarkers(b); len(b) == 0 {
			continue
		}
		records, _ := recordsIn(b)
		for _, r := range records {
			state[r.key] = r
		}
	}
	return state, true
}
