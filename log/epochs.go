package log

import (
	"encoding/binary"
	"sort"
)

// An epochStart records the offset at which a leader epoch begins.
type epochStart struct {
	epoch       Epoch
	startOffset Offset
}

// An epochCache is the leader epoch cache (KIP-101). Epochs and start offsets both increase
// strictly. Entries are never modified in place, so readers may use a copy of the slice without a
// lock.
type epochCache []epochStart

// lastEpoch returns the newest epoch, or NoEpoch if there is none.
func (e epochCache) lastEpoch() Epoch {
	if len(e) == 0 {
		return NoEpoch
	}
	return e[len(e)-1].epoch
}

// assign returns e with epoch beginning at start, unless it began earlier. It drops conflicting
// entries: newer epochs, and other epochs that begin at or after start.
func (e epochCache) assign(epoch Epoch, start Offset) epochCache {
	n := len(e)
	for n > 0 && (e[n-1].epoch > epoch || e[n-1].startOffset > start || e[n-1].startOffset == start && e[n-1].epoch != epoch) {
		n--
	}
	if n > 0 && e[n-1].epoch == epoch {
		return e[:n:n]
	}
	return append(e[:n:n], epochStart{epoch, start})
}

// truncateEnd drops the epochs that begin at end or later.
func (e epochCache) truncateEnd(end Offset) epochCache {
	n := len(e)
	for n > 0 && e[n-1].startOffset >= end {
		n--
	}
	return e[:n:n]
}

// truncateStart drops the epochs that end before start. An epoch that ends exactly at start is
// kept, because it becomes the last epoch if the log is truncated to there. The epoch that contains
// start keeps its original start offset, which distinguishes it from an epoch without batches,
// whose start is the end of the log.
func (e epochCache) truncateStart(start Offset) epochCache {
	n := 0
	for n+1 < len(e) && e[n+1].startOffset < start {
		n++
	}
	return e[n:]
}

// epochAt returns the epoch that off belongs to.
func (e epochCache) epochAt(off Offset) (Epoch, bool) {
	i := sort.Search(len(e), func(i int) bool { return e[i].startOffset > off })
	if i == 0 {
		return NoEpoch, false
	}
	return e[i-1].epoch, true
}

// endOffsetForEpoch implements [Log.EndOf] for a log that ends at end.
func (e epochCache) endOffsetForEpoch(epoch Epoch, end Offset) (Epoch, Offset, bool) {
	switch last := e.lastEpoch(); {
	case epoch == last:
		return epoch, end, true
	case epoch > last || epoch < NoEpoch:
		return NoEpoch, 0, false
	}
	i := sort.Search(len(e), func(i int) bool { return e[i].epoch > epoch })
	if i == 0 {
		return epoch, e[0].startOffset, true
	}
	return e[i-1].epoch, e[i].startOffset, true
}

// Epoch checkpoint format, version 1
//
// The file "leader-epoch-checkpoint" is a small file (see [WriteFile]) with this payload:
//
//	count   uint32
//	then for each entry: epoch int32, start int64; both non-negative and strictly increasing
//
// An epoch is durable in this file before its first batch is written. A batch whose epoch differs
// from the file's epoch for its offset is therefore invalid.
const (
	epochCheckpointFileName = "leader-epoch-checkpoint"
	epochCheckpointMagic    = 0x534C4543 // "SLEC"
	epochCheckpointVersion  = 1
	epochEntrySize          = 12
)

func (e epochCache) encode() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(e)*epochEntrySize), uint32(len(e)))
	for _, s := range e {
		b = binary.BigEndian.AppendUint32(b, uint32(s.epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(s.startOffset))
	}
	return b
}

func decodeEpochs(b []byte) (epochCache, error) {
	bad := &CorruptError{File: epochCheckpointFileName, Offset: -1, Reason: "epochs"}
	if len(b) < 4 || int64(len(b)-4) != int64(binary.BigEndian.Uint32(b))*epochEntrySize {
		return nil, bad
	}
	var e epochCache
	last := epochStart{NoEpoch, -1}
	for b = b[4:]; len(b) > 0; b = b[epochEntrySize:] {
		s := epochStart{Epoch(binary.BigEndian.Uint32(b)), Offset(binary.BigEndian.Uint64(b[4:]))}
		if s.epoch <= last.epoch || s.startOffset <= last.startOffset {
			return nil, bad
		}
		e, last = append(e, s), s
	}
	return e, nil
}
