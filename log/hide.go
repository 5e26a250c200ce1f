package log

import (
	"math"
	"slices"
)

// A verdict says whether readers may see the records of a batch.
type verdict uint8

const (
	verdictVisible verdict = iota // committed, or not part of a transaction
	verdictHidden                 // aborted, or a control batch
	verdictUnknown                // undecided, or no longer in the log in this form
)

// verdictOf returns the verdict on a batch that was read from l. It takes a marker into account
// even if that is not committed yet.
func (l *Log) verdictOf(b Batch) verdict {
	switch {
	case b.Control():
		return verdictHidden
	case !b.Transactional() || b.ProducerID() < 0:
		return verdictVisible
	}
	t, first := l.producers, b.First()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.transactions
	if s == nil || first < max(l.Start(), t.resolvedBelow) || first >= l.End() {
		return verdictUnknown
	}
	if s.aborted.contains(b.ProducerID(), first) {
		return verdictHidden
	}
	if len(s.open) > 0 && s.open[0].first <= first {
		if i, known := t.indexOf(b.ProducerID()); known && t.entries[i].txnFirstOffset >= 0 && t.entries[i].txnFirstOffset <= first {
			return verdictUnknown
		}
	}
	return verdictVisible
}

// HideAbortedAndMarkers prepares batches that were read below [Log.Stable] for a reader of
// committed records. It replaces markers and aborted batches with batches that cover the same
// offsets, but have no records, producer or attributes. It returns its argument if there is nothing
// to hide, and never modifies it. It is safe for concurrent use.
//
// If a transactional batch has been deleted, compacted or truncated since it was read, the log may
// no longer know its verdict. The result then ends before that batch, and may be empty. Read again
// to continue.
func (l *Log) HideAbortedAndMarkers(batches []byte) []byte {
	if !l.HasTransactions() {
		return batches
	}
	var out []byte
	copied, pos := 0, 0 // out replaces batches[:copied]
	for pos < len(batches) {
		b, _, err := SplitBatch(batches[pos:])
		if err != nil {
			break
		}
		v := l.verdictOf(b)
		if v == verdictUnknown {
			break
		}
		if v == verdictHidden {
			if out == nil {
				out = make([]byte, 0, len(batches)-len(b)+BatchOverhead)
			}
			out = appendFiller(append(out, batches[copied:pos]...), b, pos > 0 && copied == pos)
			copied = pos + len(b)
		}
		pos += len(b)
	}
	if out == nil {
		return batches[:pos]
	}
	if out = append(out, batches[copied:pos]...); len(out) < cap(out)/2 {
		return slices.Clone(out) // callers account for the length of the result
	}
	return out
}

// appendFiller covers the offsets of b with a filler. If dst ends with a filler, as afterFiller
// says, that one is extended if possible.
func appendFiller(dst []byte, b Batch, afterFiller bool) []byte {
	first := b.First()
	if afterFiller {
		at := len(dst) - BatchOverhead
		if last := Batch(dst[at:]); last.Epoch() == b.Epoch() && last.Next() == first && b.Last()-last.First() <= math.MaxInt32 {
			first, dst = last.First(), dst[:at]
		}
	}
	dst = append(dst, b[:BatchOverhead]...)
	Batch(dst[len(dst)-BatchOverhead:]).makeFiller(first, b.Last(), b.Epoch())
	return dst
}
