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
// written it.
//
// Changing any of this requires a new version and a new file in testdata/golden.
const (
	snapshotMagic   = 0x53505253 // "SPRS"
	snapshotVersion = 2
	snapshotSuffix  = ".snapshot"

	snapshotHeaderSize     = 14
	snapshotProducerSize   = 31
	snapshotBatchSize      = 24
	snapshotFlagIncomplete = 1
)

func snapshotPath(dir string, at Offset) string {
	return filepath.Join(dir, fmt.Sprintf("%020d%s", at, snapshotSuffix))
}

// encode returns the payload of a snapshot at the given offset. The table must reflect exactly the
// batches below it.
func (t *producerTable) encode(at Offset) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := make([]byte, 0, snapshotHeaderSize+len(t.entries)*(snapshotProducerSize+producerWindow*snapshotBatchSize))
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	flags := uint16(0)
	if t.incomplete {
		flags = snapshotFlagIncomplete
	}
	b = binary.BigEndian.AppendUint16(b, flags)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.entries)))
	for i := t.oldest; i >= 0; i = t.entries[i].newer {
		b = t.entries[i].encode(b)
	}
	return b
}

func (p *producerEntry) encode(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(p.id))
	b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
	b = binary.BigEndian.AppendUint32(b, uint32(p.coordinatorEpoch))
	b = binary.BigEndian.AppendUint64(b, uint64(p.txnFirstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(p.lastAppendTime))
	b = append(b, p.count)
	for _, batch := range p.batches[:p.count] {
		b = binary.BigEndian.AppendUint32(b, uint32(batch.firstSequence))
		b = binary.BigEndian.AppendUint32(b, uint32(batch.lastSequence))
		b = binary.BigEndian.AppendUint64(b, uint64(batch.last))
		b = binary.BigEndian.AppendUint64(b, uint64(batch.timestamp))
	}
	return b
}

// readProducers reads the snapshot that was taken at an offset.
func readProducers(fsys FS, dir string, at Offset) (*producerTable, error) {
	b, err := ReadFile(fsys, snapshotPath(dir, at), snapshotMagic, snapshotVersion)
	if err != nil {
		return nil, err
	}
	return decodeProducers(b, at)
}

// decodeProducers decodes the payload of the snapshot at the given offset. The error matches
// [ErrCorrupt] if the payload is malformed or belongs to another offset.
func decodeProducers(b []byte, at Offset) (*producerTable, error) {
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
	case flags&^snapshotFlagIncomplete != 0:
		return nil, bad("flags")
	}
	t := newProducerTable()
	t.incomplete = flags != 0
	b = b[snapshotHeaderSize:]
	for range count {
		p, rest, ok := decodeProducer(b, at)
		if _, twice := t.indexByID[p.id]; !ok || twice {
			return nil, bad("producer")
		}
		t.insert(p)
		b = rest
	}
	if len(b) > 0 {
		return nil, bad("bytes behind the last producer")
	}
	return t, nil
}

func decodeProducer(b []byte, at Offset) (p producerEntry, rest []byte, ok bool) {
	if len(b) < snapshotProducerSize {
		return p, b, false
	}
	p = producerEntry{
		id:               int64(binary.BigEndian.Uint64(b)),
		epoch:            int16(binary.BigEndian.Uint16(b[8:])),
		coordinatorEpoch: int32(binary.BigEndian.Uint32(b[10:])),
		txnFirstOffset:   Offset(binary.BigEndian.Uint64(b[14:])),
		lastAppendTime:   int64(binary.BigEndian.Uint64(b[22:])),
		count:            b[30],
	}
	b = b[snapshotProducerSize:]
	if p.id < 0 || p.txnFirstOffset < -1 || p.txnFirstOffset >= at ||
		p.count > producerWindow || len(b) < int(p.count)*snapshotBatchSize {
		return p, b, false
	}
	next := Offset(0)
	for i := range p.batches[:p.count] {
		batch := producerBatch{
			firstSequence: int32(binary.BigEndian.Uint32(b)),
			lastSequence:  int32(binary.BigEndian.Uint32(b[4:])),
			last:          Offset(binary.BigEndian.Uint64(b[8:])),
			timestamp:     int64(binary.BigEndian.Uint64(b[16:])),
		}
		if batch.firstSequence < 0 || batch.lastSequence < 0 || batch.first() < next || batch.last >= at {
			return p, b, false
		}
		p.batches[i], next = batch, batch.last+1
		b = b[snapshotBatchSize:]
	}
	return p, b, true
}
