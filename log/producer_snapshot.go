package log

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
)

// Producer snapshot format, version 2
//
// The file "<offset in 20 digits>.snapshot" is a small file (see [WriteFile]) with this payload:
//
//	offset       int64   the snapshot covers the batches below this offset, which must
//	                     equal the one in the file name
//	flags        uint16  bit 0: producers may be missing; all other bits must be 0
//	count        uint32
//	then for each producer, least recently active first:
//	id           int64   non-negative and unique
//	epoch        int16
//	coordinator  int32   coordinator epoch of the last transaction marker, or -1
//	transaction  int64   first offset of the open transaction, or -1
//	appended     int64   time of the last append, in milliseconds
//	batches      uint8   at most 5
//	then for each batch of the epoch, in offset order:
//	first, last  int32   non-negative sequence numbers, which wrap from 2^31-1 to 0
//	offset       int64   offset of the last record
//	timestamp    int64   maximum timestamp, in milliseconds
//
// Version 1 is Kafka's format, which has only the last batch of each producer. Samsa has never
// written it. Version 3 is described in transaction_snapshot.go.
//
// Changing any of this requires a new version and a new file in testdata/golden.
const (
	snapshotMagic   = 0x53505253 // "SPRS"
	snapshotVersion = 2
	snapshotSuffix  = ".snapshot"

	snapshotHeaderSize        = 14
	snapshotProducerEntrySize = 31
	snapshotBatchEntrySize    = 24
	snapshotFlagIncomplete    = 1
)

func snapshotPath(dir string, at Offset) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", at, snapshotSuffix))
}

// encode returns the payload of a snapshot at the given offset. The table must reflect exactly the
// batches below it.
func (t *producerTable) encode(at Offset) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := make([]byte, 0, snapshotHeaderSize+len(t.entries)*(snapshotProducerEntrySize+recentBatchesPerProducer*snapshotBatchEntrySize))
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	flags := uint16(0)
	if t.mayMissProducers {
		flags = snapshotFlagIncomplete
	}
	if t.transactions != nil {
		flags |= snapshotFlagTransactions
	}
	b = binary.BigEndian.AppendUint16(b, flags)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.entries)))
	for i := t.lruOldest; i >= 0; i = t.entries[i].lruNewer {
		b = t.entries[i].encode(b)
	}
	if t.transactions != nil {
		b = t.encodeTransactions(b)
	}
	return b
}

func (p *producerEntry) encode(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(p.id))
	b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
	b = binary.BigEndian.AppendUint64(b, uint64(p.txnFirstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(p.lastAppendTime))
	b = append(b, p.batchCount)
	for _, batch := range p.batches[:p.batchCount] {
		b = binary.BigEndian.AppendUint32(b, uint32(batch.firstSequence))
		b = binary.BigEndian.AppendUint32(b, uint32(batch.lastSequence))
		b = binary.BigEndian.AppendUint64(b, uint64(batch.lastOffset))
		b = binary.BigEndian.AppendUint64(b, uint64(batch.timestamp))
	}
	return b
}

// readProducerSnapshot reads the snapshot that was taken at an offset.
func readProducerSnapshot(fsys FS, dir string, at Offset) (*producerTable, error) {
	b, err := ReadFile(fsys, snapshotPath(dir, at), snapshotMagic, transactionSnapshotVersion)
	if err != nil {
		return nil, err
	}
	return decodeProducerSnapshot(b, at)
}

// decodeProducerSnapshot decodes the payload of the snapshot at the given offset. The error matches
// [ErrCorrupt] if the payload is malformed or belongs to another offset.
func decodeProducerSnapshot(b []byte, at Offset) (*producerTable, error) {
	bad := func(reason string) error {
		return &CorruptError{File: filepath.Base(snapshotPath("", at)), Offset: -1, Reason: reason}
	}
	if len(b) < snapshotHeaderSize {
		return nil, bad("producers")
	}
	flags, count := binary.BigEndian.Uint16(b[8:]), binary.BigEndian.Uint32(b[10:])
	switch {
	case Offset(binary.BigEndian.Uint64(b)) != at:
		return nil, bad("offset")
	case flags&^(snapshotFlagIncomplete|snapshotFlagTransactions) != 0:
		return nil, bad("flags")
	}
	t := newProducerTable()
	t.mayMissProducers = flags&snapshotFlagIncomplete != 0
	transactional := flags&snapshotFlagTransactions != 0
	b = b[snapshotHeaderSize:]
	for range count {
		p, rest, ok := decodeProducerEntry(b, at)
		if _, twice := t.indexByID[p.id]; !ok || twice {
			return nil, bad("producer")
		}
		if !transactional { // otherwise the table may exceed the limit
			t.evictBeyondLimit(p.lastAppendTime)
		}
		t.insert(p)
		b = rest
	}
	switch {
	case transactional && !t.decodeTransactions(b, at):
		return nil, bad("transactions")
	case !transactional && len(b) > 0:
		return nil, bad("bytes behind the last producer")
	}
	return t, nil
}

func decodeProducerEntry(b []byte, at Offset) (p producerEntry, rest []byte, ok bool) {
	if len(b) < snapshotProducerEntrySize {
		return p, b, false
	}
	p = producerEntry{
		id:               int64(binary.BigEndian.Uint64(b)),
		epoch:            int16(binary.BigEndian.Uint16(b[8:])),
		coordinatorEpoch: int32(binary.BigEndian.Uint32(b[10:])),
		txnFirstOffset:   Offset(binary.BigEndian.Uint64(b[14:])),
		lastAppendTime:   int64(binary.BigEndian.Uint64(b[22:])),
		batchCount:       b[30],
	}
	b = b[snapshotProducerEntrySize:]
	if p.id < 0 || p.txnFirstOffset < -1 || p.txnFirstOffset >= at ||
		p.batchCount > recentBatchesPerProducer || len(b) < int(p.batchCount)*snapshotBatchEntrySize {
		return p, b, false
	}
	next := Offset(0)
	for i := range p.batches[:p.batchCount] {
		batch := producerBatch{
			firstSequence: int32(binary.BigEndian.Uint32(b)),
			lastSequence:  int32(binary.BigEndian.Uint32(b[4:])),
			lastOffset:    Offset(binary.BigEndian.Uint64(b[8:])),
			timestamp:     int64(binary.BigEndian.Uint64(b[16:])),
		}
		if batch.firstSequence < 0 || batch.lastSequence < 0 || batch.firstOffset() < next || batch.lastOffset >= at {
			return p, b, false
		}
		p.batches[i], next = batch, batch.lastOffset+1
		b = b[snapshotBatchEntrySize:]
	}
	return p, b, true
}
