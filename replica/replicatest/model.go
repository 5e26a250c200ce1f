package replicatest

import (
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A batchInfo is the observer's summary of one batch.
type batchInfo struct {
	first, next log.Offset
	epoch       log.Epoch
	checksum    uint64 // checksum of the bytes that the producer set
	chainHash   uint64 // hash of this batch and all batches before it
}

// batchChecksum hashes a batch without its first 17 bytes, which include the offset and epoch that
// the leader assigns.
func batchChecksum(b log.Batch) uint64 { return xxhash.Sum64(b[17:]) }

// A replicaModel is the observer's model of one replica on disk, built from the operations applied
// to its log. It outlives the broker's processes.
type replicaModel struct {
	b           *broker
	partition   *partitionModel
	dir         string
	start       log.Offset
	resetOffset log.Offset // offset of the last log reset, which forgot all earlier producers
	batches     []batchInfo
	flushed     log.Offset
	matched     int // number of leading batches known to equal the committed ones

	truncatingTo   *log.Offset              // target of the truncation in progress, or nil
	resetting      bool                     // a reset is in progress
	unreportedLoss bool                     // possibly acknowledged data was lost, and the broker has not registered since
	segmentCorrupt bool                     // a segment has a flipped bit, or the directory was deleted
	auxFileCorrupt bool                     // an auxiliary file has a flipped bit, which shows when the log is opened
	openFailed     bool                     // the log was damaged or missing at startup
	removing       bool                     // removal of the replica is in progress
	discarding     bool                     // the replica is being discarded for a rebuild
	discardedAt    partition.PartitionEpoch // partition epoch at which the discard began, or notDiscarded
	lineage        int                      // lineage of the partition that this log was last matched against

	retiredInEpoch partition.BrokerEpoch // for a retired model, the broker epoch at its retirement
}

// notDiscarded is the discardedAt value of a replica that has not been discarded.
const notDiscarded partition.PartitionEpoch = -1

// isDamaged reports whether the replica has injected damage that is not known to be repaired.
func (m *replicaModel) isDamaged() bool { return m.segmentCorrupt || m.auxFileCorrupt || m.openFailed }

func (m *replicaModel) end() log.Offset {
	if n := len(m.batches); n > 0 {
		return m.batches[n-1].next
	}
	return m.start
}

// matchedEnd returns the offset up to which the replica equals the committed history.
func (m *replicaModel) matchedEnd() log.Offset {
	m.advanceMatched()
	if m.matched == 0 {
		return m.start
	}
	return m.batches[m.matched-1].next
}

// advanceMatched extends matched over further batches that equal the committed ones.
func (m *replicaModel) advanceMatched() {
	if m.matched == len(m.batches) {
		return
	}
	i := m.partition.findCommitted(m.batches[m.matched].first)
	for m.matched < len(m.batches) && i >= 0 && i < len(m.partition.committed) {
		if c, own := &m.partition.committed[i], &m.batches[m.matched]; *c != *own {
			return
		}
		m.matched++
		i++
	}
}

// describeDivergence describes the first difference between the replica and the committed history.
func (m *replicaModel) describeDivergence() string {
	m.advanceMatched()
	if m.matched == len(m.batches) {
		return fmt.Sprintf("it ends at %d", m.end())
	}
	own := m.batches[m.matched]
	i := m.partition.findCommitted(own.first)
	if i < 0 || i >= len(m.partition.committed) {
		return fmt.Sprintf("offset %d is not committed", own.first)
	}
	c := m.partition.committed[i]
	return fmt.Sprintf("offset %d is %x of epoch %d, and %x of epoch %d is committed", own.first, own.checksum, own.epoch, c.checksum, c.epoch)
}

// append adds the batches in data that were appended to the log. It ignores batches beyond end, the
// log end offset.
func (m *replicaModel) append(data []byte, end log.Offset) {
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err != nil || b.Next() > end {
			return
		}
		m.addBatch(b)
		data = rest
	}
}

// addOriginalBatch adds a batch that compaction has not changed, and checks it against the other
// logs (I5, I6).
func (m *replicaModel) addOriginalBatch(b log.Batch) {
	w := m.b.w
	k := batchInfo{first: b.First(), next: b.Next(), epoch: b.Epoch(), checksum: batchChecksum(b)}
	n := len(m.batches)
	if k.first != m.end() {
		w.fail("I5", "broker %d: batch of offset %d behind %d in %s", m.b.id, k.first, m.end(), m.partition.name)
	}
	before, known := m.partition.chainHashAt(k.first)
	known = m.start == 0 || known && m.lineage == m.partition.lineage
	if n > 0 {
		before, known = m.batches[n-1].chainHash, true
		if m.batches[n-1].epoch > k.epoch {
			w.fail("I6", "broker %d: epoch %d behind %d at offset %d of %s", m.b.id, k.epoch, m.batches[n-1].epoch, k.first, m.partition.name)
		}
	}
	k.chainHash = m.partition.extendChain(m, before, known, k)
	m.batches = append(m.batches, k)
}

// truncate applies a truncation of the log to the model.
func (m *replicaModel) truncate(end log.Offset) {
	n := len(m.batches)
	for n > 0 && m.batches[n-1].next > end {
		n--
	}
	m.batches = m.batches[:n]
	m.matched = min(m.matched, n)
	m.flushed = min(m.flushed, end)
	m.truncatingTo = nil
}

// reset empties the model after the log was restarted at an offset.
func (m *replicaModel) reset(start log.Offset) {
	m.start, m.batches, m.matched, m.flushed, m.resetting = start, nil, 0, start, false
	m.resetOffset = start
}

// trim applies a new log start offset to the model.
func (m *replicaModel) trim(start log.Offset) {
	n := 0
	for n < len(m.batches) && m.batches[n].next <= start {
		n++
	}
	m.batches = m.batches[n:]
	m.matched = max(m.matched-n, 0)
	m.start = start
}

// A partitionModel is the observer's model of one partition, including its true committed history.
//
// Each lossy election starts a new lineage, that is, a new version of the committed history. A
// replica is exempt from most checks until a leader of the current lineage has matched its log.
type partitionModel struct {
	w                *World
	name             string
	synced           bool       // the topic has Synced durability
	highWatermark    log.Offset // the true high watermark
	committed        []batchInfo
	pastHistories    [][]batchInfo          // for a compacted topic, the committed history before each lossy election
	ackedEnd         log.Offset             // end offset of the latest acknowledged batch
	logStart         log.Offset             // highest log start offset of any leader
	deletedBelow     log.Offset             // offset below which deletion was confirmed to an operator
	deletionEpoch    log.Epoch              // epoch of the leader that confirmed the deletion
	lineage          int                    // incremented by each lossy election
	lossyEpoch       log.Epoch              // leader epoch of the latest lossy election
	seenBatches      map[chainKey]batchInfo // every batch seen in any log, for I5
	leaders          map[log.Epoch]leaderIdentity
	committedOffsets map[uint64]log.Offset   // first offset of each committed batch, by checksum
	sentBatches      map[uint64]*sentBatch   // by checksum
	lastSerials      map[*producerStream]int // serial of each stream's last committed batch
	idleUntil        time.Duration           // end of the current idle period
	busyUntil        time.Duration           // end of the busy period that follows it
	compacted        bool                    // the topic is compacted
	latestOffsets    map[string]log.Offset   // offset of each key's latest committed record
	uncertainKeys    map[string]bool         // keys whose latest record a lossy election abandoned or restored
	resolvedRecords  map[string]recordInfo   // the new leader's records for uncertainKeys; nil until it leads
	dirty            bool                    // the electable replicas must be checked after this event
	deleted          bool                    // the topic has been deleted
	assignments      []assignment
}

type chainKey struct {
	first log.Offset
	epoch log.Epoch
}

// An assignment is a partition's replica set from one quorum entry onward.
type assignment struct {
	from     log.Offset
	replicas []partition.BrokerID
}

// A leaderIdentity identifies the broker and incarnation that leads an epoch.
type leaderIdentity struct{ broker, incarnation int }

// findCommitted returns the index of the committed batch that starts at offset first. It returns
// len(p.committed) if first is beyond the start of the last batch, and -1 if no batch starts there.
func (p *partitionModel) findCommitted(first log.Offset) int {
	lo, hi := 0, len(p.committed)
	for lo < hi {
		mid := (lo + hi) / 2
		if p.committed[mid].first < first {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo < len(p.committed) && p.committed[lo].first != first {
		return -1
	}
	return lo
}

// chainHashAt returns the chain hash of the committed history up to end, if a batch ends there. An
// empty log that starts at end continues from that hash.
func (p *partitionModel) chainHashAt(end log.Offset) (chain uint64, ok bool) {
	if i := p.findCommitted(end) - 1; i >= 0 && p.committed[i].next == end {
		return p.committed[i].chainHash, true
	}
	return 0, false
}

// extendChain returns the chain hash of a batch, given the chain hash before it. It checks the
// result against every other log that has had a batch with the same offset and epoch (I5). If the
// preceding hash is not known, only the batch itself is compared.
func (p *partitionModel) extendChain(m *replicaModel, before uint64, known bool, k batchInfo) uint64 {
	key := chainKey{k.first, k.epoch}
	seen, exists := p.seenBatches[key]
	if !known {
		if exists {
			before = seen.chainHash // the preceding batches are gone, so adopt the other log's hash
		}
		if exists && (seen.checksum != k.checksum || seen.next != k.next) {
			p.w.fail("I5", "broker %d: offset %d of epoch %d of %s is another batch than elsewhere", m.b.id, k.first, k.epoch, p.name)
		}
		return before
	}
	const prime = 0x9E3779B97F4A7C15
	k.chainHash = (before ^ k.checksum ^ uint64(k.first)*prime ^ uint64(k.epoch)<<40) * prime
	k.chainHash ^= k.chainHash >> 32
	switch {
	case !exists:
		p.seenBatches[key] = k
	case seen != k:
		p.w.fail("I5", "broker %d: offset %d of epoch %d of %s, or what lies before, is another than elsewhere", m.b.id, k.first, k.epoch, p.name)
	}
	return k.chainHash
}
