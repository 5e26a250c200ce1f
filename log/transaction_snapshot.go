package log

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Producer snapshot format, version 3
//
// A log writes version 3 only after its first transactional batch. The payload is that of version 2,
// with bit 1 of the flags set, followed by:
//
//	count     uint64  number of aborted transactions with a marker below the snapshot's offset
//	crc       uint32  CRC-32C of their entries in the file "aborted"; see aborted_file.go
//	complete  int64   the snapshot is valid only for a log that starts at or above this offset
//	then for each producer, in the order of version 2:
//	serial    int64   greatest serial of its markers, or 0
//	marked    int64   time of its last marker in milliseconds, or 0
//	opened    int64   time at which its open transaction began in milliseconds, or 0
//	then for each transaction whose marker may not be committed, to the end of the payload:
//	first     int64   offset of the first batch; increasing
//	marker    int64   offset of the marker; increasing
const (
	transactionSnapshotVersion = 3
	snapshotFlagTransactions   = 2

	snapshotTransactionEntrySize = 24
	transactionSpanSize          = 16
)

// snapshotVersionOf returns the format version of an encoded snapshot.
func snapshotVersionOf(payload []byte) uint16 {
	if binary.BigEndian.Uint16(payload[8:])&snapshotFlagTransactions != 0 {
		return transactionSnapshotVersion
	}
	return snapshotVersion
}

func (s transactionSpan) encode(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(s.first)), uint64(s.marker))
}

func decodeTransactionSpan(b []byte) transactionSpan {
	return transactionSpan{Offset(binary.BigEndian.Uint64(b)), Offset(binary.BigEndian.Uint64(b[8:]))}
}

// encodeTransactions appends the fields of version 3. t.mu must be held.
func (t *producerTable) encodeTransactions(b []byte) []byte {
	s := t.transactions
	b = encodeAbortPosition(b, s.aborted.end, s.aborted.completeFrom)
	for i := t.lruOldest; i >= 0; i = t.entries[i].lruNewer {
		p, openedAt := &t.entries[i], int64(0)
		if p.txnFirstOffset >= 0 {
			openedAt = s.open[s.indexOfOpen(p.txnFirstOffset)].openedAt
		}
		m := s.lastMarkers[p.id]
		b = binary.BigEndian.AppendUint64(b, uint64(m.serial))
		b = binary.BigEndian.AppendUint64(b, uint64(m.writtenAt))
		b = binary.BigEndian.AppendUint64(b, uint64(openedAt))
	}
	for _, span := range s.unconfirmed {
		b = span.encode(b)
	}
	return b
}

// decodeTransactions decodes the fields of version 3 into t, which has the snapshot's producers in
// their stored order. The list of aborted transactions gets its position, but no entries.
func (t *producerTable) decodeTransactions(b []byte, at Offset) (ok bool) {
	spans := len(b) - abortPositionSize - len(t.entries)*snapshotTransactionEntrySize
	if spans < 0 || spans%transactionSpanSize != 0 {
		return false
	}
	s := t.transactionsForUpdate()
	s.changedBelow = at
	s.aborted.end, s.aborted.completeFrom = decodeAbortPosition(b)
	s.aborted.base, b = s.aborted.end, b[abortPositionSize:]
	for _, p := range t.entries {
		if m := (lastMarker{int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))}); m != (lastMarker{}) {
			s.lastMarkers[p.id] = m
		}
		if openedAt := int64(binary.BigEndian.Uint64(b[16:])); p.txnFirstOffset >= 0 {
			s.open = append(s.open, openTransaction{producerID: p.id, first: p.txnFirstOffset, openedAt: openedAt})
		} else if openedAt != 0 {
			return false
		}
		b = b[snapshotTransactionEntrySize:]
	}
	slices.SortFunc(s.open, func(a, b openTransaction) int { return cmp.Compare(a.first, b.first) })
	for i := 1; i < len(s.open); i++ {
		if s.open[i].first == s.open[i-1].first {
			return false
		}
	}
	for last := (transactionSpan{-1, -1}); len(b) > 0; b = b[transactionSpanSize:] {
		span := decodeTransactionSpan(b)
		if span.first <= last.first || span.marker <= max(last.marker, span.first) || span.marker >= at {
			return false
		}
		s.unconfirmed, last = append(s.unconfirmed, span), span
	}
	return true
}

// restoreTransactions completes t, the snapshot at the given offset, with its aborted transactions.
// It returns false if t and the batches after it do not determine the state of every transaction.
func (l *Log) restoreTransactions(t *producerTable, at Offset, readAborted func() (abortedFile, error)) (usable bool, err error) {
	s := t.transactions
	if s == nil {
		return !slices.ContainsFunc(t.entries, func(p producerEntry) bool { return p.txnFirstOffset >= 0 }), nil
	}
	if at < l.Start() || len(s.open) > 0 && at < l.RemovedBelow() {
		return false, nil // the replay could miss a marker
	}
	f, err := readAborted()
	if err != nil {
		return false, err
	}
	return f.restore(&s.aborted) && s.aborted.completeFrom <= l.Start(), nil
}
