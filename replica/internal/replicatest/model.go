package replicatest

import (
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/partition"
)

// A batchInfo is the checker's summary of one batch.
type batchInfo struct {
	firstOffset, nextOffset log.Offset
	epoch                   log.Epoch
	checksum                uint64 // checksum of the bytes that the producer set
	logPrefixHash           uint64 // hash of this batch and all batches before it
}

// batchChecksum hashes a batch without the bytes before its CRC, which include the offset and epoch
// that the leader assigns. For a marker it also ignores the timestamps, which compaction changes.
func batchChecksum(b log.Batch) uint64 {
	if m, ok := b.Marker(); ok {
		b = m.Batch(0)
	}
	return xxhash.Sum64(b[batchheader.CRCPos:])
}

// A replicaModel is the checker's model of one replica on disk, built from the operations applied
// to its log. It outlives the broker's processes.
type replicaModel struct {
	broker             *simBroker
	partition          *partitionModel
	dir                string
	logStart           log.Offset
	resetOffset        log.Offset // offset of the last log reset, which forgot all earlier producers
	batches            []batchInfo
	flushedOffset      log.Offset
	committedPrefixLen int // number of leading batches known to equal the committed ones

	truncatingTo          *log.Offset              // target of the truncation in progress, or nil
	resetting             bool                     // a reset is in progress
	hasUnreportedDataLoss bool                     // possibly acknowledged data was lost, and the broker has not registered since
	segmentCorrupt        bool                     // a segment has a flipped bit, or the directory was deleted
	auxFileCorrupt        bool                     // an auxiliary file has a flipped bit, which shows when the log is opened
	auxFileWasCorrupt     bool                     // auxFileCorrupt has been set at some time
	openFailed            bool                     // the log was damaged or missing at startup
	removing              bool                     // removal of the replica is in progress
	mayBeOrphaned         bool                     // a duplicate of the broker has confirmed the topic's deletion
	discarding            bool                     // the replica is being discarded for a rebuild
	discardedInEpoch      partition.PartitionEpoch // partition epoch at which the discard began, or notDiscarded
	historyVersion        int                      // history version of the partition that this log was last matched against

	lostInBrokerEpoch partition.BrokerEpoch // for a lost replica, the broker epoch at the time of the loss
}

// notDiscarded is the discardedInEpoch value of a replica that has not been discarded.
const notDiscarded partition.PartitionEpoch = -1

// isDamaged reports whether the replica has injected damage that is not known to be repaired.
func (m *replicaModel) isDamaged() bool { return m.segmentCorrupt || m.auxFileCorrupt || m.openFailed }

func (m *replicaModel) logEnd() log.Offset {
	if n := len(m.batches); n > 0 {
		return m.batches[n-1].nextOffset
	}
	return m.logStart
}

// committedPrefixEnd returns the offset up to which the replica equals the committed history.
func (m *replicaModel) committedPrefixEnd() log.Offset {
	m.extendCommittedPrefix()
	if m.committedPrefixLen == 0 {
		return m.logStart
	}
	return m.batches[m.committedPrefixLen-1].nextOffset
}

// extendCommittedPrefix extends committedPrefixLen over further batches that equal the committed
// ones.
func (m *replicaModel) extendCommittedPrefix() {
	for m.committedPrefixLen < len(m.batches) && m.partition.isCommitted(m.batches[m.committedPrefixLen]) {
		m.committedPrefixLen++
	}
}

// describeDivergence describes the first difference between the replica and the committed history.
func (m *replicaModel) describeDivergence() string {
	m.extendCommittedPrefix()
	if m.committedPrefixLen == len(m.batches) {
		return fmt.Sprintf("it ends at %d", m.logEnd())
	}
	own := m.batches[m.committedPrefixLen]
	i := m.partition.findCommittedBatch(own.firstOffset)
	if i < 0 || i >= len(m.partition.committedBatches) {
		return fmt.Sprintf("offset %d is not committed", own.firstOffset)
	}
	c := m.partition.committedBatches[i]
	return fmt.Sprintf("offset %d is %x of epoch %d, and %x of epoch %d is committed", own.firstOffset, own.checksum, own.epoch, c.checksum, c.epoch)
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

// addUncompactedBatch adds a batch that compaction has not changed, and checks it against the other
// logs (I5, I6).
func (m *replicaModel) addUncompactedBatch(b log.Batch) {
	w := m.broker.w
	k := batchInfo{firstOffset: b.First(), nextOffset: b.Next(), epoch: b.Epoch(), checksum: batchChecksum(b)}
	n := len(m.batches)
	if k.firstOffset != m.logEnd() {
		w.reportViolation("I5", "broker %d: batch of offset %d behind %d in %s", m.broker.id, k.firstOffset, m.logEnd(), m.partition.name)
	}
	before, known := m.partition.logPrefixHashAt(k.firstOffset)
	known = m.logStart == 0 || known && m.historyVersion == m.partition.historyVersion
	if n > 0 {
		before, known = m.batches[n-1].logPrefixHash, true
		if m.batches[n-1].epoch > k.epoch {
			w.reportViolation("I6", "broker %d: epoch %d behind %d at offset %d of %s", m.broker.id, k.epoch, m.batches[n-1].epoch, k.firstOffset, m.partition.name)
		}
	}
	k.logPrefixHash = m.partition.extendLogPrefixHash(m, before, known, k)
	m.batches = append(m.batches, k)
}

// truncate applies a truncation of the log to the model.
func (m *replicaModel) truncate(end log.Offset) {
	n := len(m.batches)
	for n > 0 && m.batches[n-1].nextOffset > end {
		n--
	}
	m.batches = m.batches[:n]
	m.committedPrefixLen = min(m.committedPrefixLen, n)
	m.flushedOffset = min(m.flushedOffset, end)
	m.truncatingTo = nil
}

// reset empties the model after the log was restarted at an offset.
func (m *replicaModel) reset(start log.Offset) {
	m.logStart, m.batches, m.committedPrefixLen, m.flushedOffset, m.resetting = start, nil, 0, start, false
	m.resetOffset = start
}

// trim applies a new log start offset to the model.
func (m *replicaModel) trim(start log.Offset) {
	n := 0
	for n < len(m.batches) && m.batches[n].nextOffset <= start {
		n++
	}
	m.batches = m.batches[n:]
	m.committedPrefixLen = max(m.committedPrefixLen-n, 0)
	m.logStart = start
}

// A partitionModel is the checker's model of one partition, including its true committed history.
//
// Each lossy election starts a new version of the committed history. A replica is exempt from most
// checks until a leader of the current history version has matched its log.
type partitionModel struct {
	w                              *World
	name                           string
	syncsBeforeAck                 bool       // the topic has Synced durability
	highWatermark                  log.Offset // the true high watermark
	committedBatches               []batchInfo
	committedBatchesBeforeDataLoss [][]batchInfo               // for a compacted topic, the committed history before each lossy election
	abandonedBatches               []batchInfo                 // were committed until a lossy election
	reinstatedBatches              []batchInfo                 // see reinstateBelow
	ackedEndOffset                 log.Offset                  // end offset of the latest acknowledged batch
	logStart                       log.Offset                  // highest log start offset of any leader
	deletedBelow                   log.Offset                  // offset below which deletion was confirmed to an operator
	deletionEpoch                  log.Epoch                   // epoch of the leader that confirmed the deletion
	historyVersion                 int                         // incremented by each lossy election
	lastDataLossEpoch              log.Epoch                   // leader epoch of the latest lossy election
	seenBatches                    map[batchPosition]batchInfo // every batch seen in any log, for I5
	leaders                        map[log.Epoch]leaderIdentity
	committedOffsetByChecksum      map[uint64]log.Offset   // first offset of each committed batch, by checksum
	sentBatches                    map[uint64]*sentBatch   // by checksum
	lastCommittedIndexByStream     map[*producerStream]int // indexInStream of each stream's last committed batch
	idleUntil                      time.Duration           // end of the current idle period
	busyUntil                      time.Duration           // end of the busy period that follows it
	lastFutileElection             time.Duration           // see noteElection
	compacted                      bool                    // the topic is compacted
	latestOffsetByKey              map[string]log.Offset   // offset of each key's latest committed record
	keysUncertainAfterDataLoss     map[string]bool         // keys whose latest record a lossy election abandoned or restored
	leaderRecordsAfterDataLoss     map[string]recordInfo   // the new leader's records for keysUncertainAfterDataLoss; nil until it leads
	needsInvariantCheck            bool                    // the electable replicas must be checked after this event
	deleted                        bool                    // the topic has been deleted
	assignments                    []replicaAssignment
	transactions                   transactionHistory
	unflushedVerdicts              map[*sentBatch]txn.Verdict // see rememberUnflushedVerdicts
	lostMarker                     bool                       // see noteJoin
}

type batchPosition struct {
	firstOffset log.Offset
	epoch       log.Epoch
}

// A replicaAssignment is a partition's replica set from one quorum entry onward.
type replicaAssignment struct {
	sinceMetadataOffset log.Offset
	replicas            []partition.BrokerID
}

// A leaderIdentity identifies the broker and incarnation that leads an epoch.
type leaderIdentity struct{ broker, incarnation int }

// findCommittedBatch returns the index of the committed batch that starts at offset first. It
// returns len(p.committedBatches) if first is beyond the start of the last batch, and -1 if no
// batch starts there.
func (p *partitionModel) findCommittedBatch(first log.Offset) int {
	lo, hi := 0, len(p.committedBatches)
	for lo < hi {
		mid := (lo + hi) / 2
		if p.committedBatches[mid].firstOffset < first {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo < len(p.committedBatches) && p.committedBatches[lo].firstOffset != first {
		return -1
	}
	return lo
}

// isCommitted reports whether a batch is part of the committed history.
func (p *partitionModel) isCommitted(k batchInfo) bool {
	i := p.findCommittedBatch(k.firstOffset)
	found := i >= 0 && i < len(p.committedBatches) && p.committedBatches[i] == k
	return found || slices.Contains(p.reinstatedBatches, k)
}

// logPrefixHashAt returns the log prefix hash of the committed history up to end, if a batch ends
// there. An empty log that starts at end continues from that hash.
func (p *partitionModel) logPrefixHashAt(end log.Offset) (chain uint64, ok bool) {
	if i := p.findCommittedBatch(end) - 1; i >= 0 && p.committedBatches[i].nextOffset == end {
		return p.committedBatches[i].logPrefixHash, true
	}
	return 0, false
}

// extendLogPrefixHash returns the log prefix hash of a batch, given the log prefix hash before it.
// It checks the result against every other log that has had a batch with the same offset and epoch
// (I5). If the preceding hash is not known, only the batch itself is compared.
func (p *partitionModel) extendLogPrefixHash(m *replicaModel, before uint64, known bool, k batchInfo) uint64 {
	key := batchPosition{k.firstOffset, k.epoch}
	seen, exists := p.seenBatches[key]
	if !known {
		if exists {
			before = seen.logPrefixHash // the preceding batches are gone, so adopt the other log's hash
		}
		if exists && (seen.checksum != k.checksum || seen.nextOffset != k.nextOffset) {
			p.w.reportViolation("I5", "broker %d: offset %d of epoch %d of %s is another batch than elsewhere", m.broker.id, k.firstOffset, k.epoch, p.name)
		}
		return before
	}
	const prime = 0x9E3779B97F4A7C15
	k.logPrefixHash = (before ^ k.checksum ^ uint64(k.firstOffset)*prime ^ uint64(k.epoch)<<40) * prime
	k.logPrefixHash ^= k.logPrefixHash >> 32
	switch {
	case !exists:
		p.seenBatches[key] = k
	case seen != k:
		p.w.reportViolation("I5", "broker %d: offset %d of epoch %d of %s, or what lies before, is another than elsewhere", m.broker.id, k.firstOffset, k.epoch, p.name)
	}
	return k.logPrefixHash
}
