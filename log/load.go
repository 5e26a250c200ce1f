package log

import (
	"fmt"
	"math"
	"sync"

	"github.com/samsalog/samsa/log/batchheader"
)

const (
	// loadBufferSize is the size of the writes of Load. The buffer stays in the CPU's cache between
	// the copy and the write.
	loadBufferSize = 512 << 10

	// maxFillerOffsets is the number of offsets that one filler of Load covers at most. A filler of
	// that size needs a segment of its own, because index entries hold 31-bit relative offsets.
	maxFillerOffsets = math.MaxInt32
	// maxFullFillersPerLoad bounds the time of one call of Load.
	maxFullFillersPerLoad = 16
	// maxLoadHole limits a hole to 8,192 segments, so that a wrong offset cannot fill the directory.
	maxLoadHole = 1 << 44
)

var loadBuffers = sync.Pool{New: func() any { return new([loadBufferSize]byte) }}

// CheckLoad validates batches for [Log.Load]. Each must pass [Batch.Check], have at most maxBytes
// after its header, be neither transactional nor a control batch, and begin at or after the end of
// the previous one.
//
// CheckLoad does not decode the records. Use it only for batches that come from a log: their first
// leader has validated the records, and the checksum shows that they have not changed since.
func CheckLoad(batches []byte, maxBytes int) (err error) {
	for next := Offset(0); len(batches) > 0; {
		var b Batch
		if b, batches, err = SplitBatch(batches); err == nil {
			err = b.Check()
		}
		switch {
		case err != nil:
			return fmt.Errorf("batch after offset %d: %w", next, err)
		case b.Attributes()&(batchheader.AttrTransactional|batchheader.AttrControl) != 0:
			return fmt.Errorf("%w: the batch at offset %d belongs to a transaction", ErrUnsupported, b.First())
		case len(b) > maxBytes+BatchOverhead:
			return fmt.Errorf("%w: %d bytes at offset %d", ErrTooLarge, len(b), b.First())
		case b.First() < next:
			return fmt.Errorf("%w: a batch at offset %d follows one that ends at %d", ErrOutOfOrder, b.First(), next)
		}
		next = b.Next()
	}
	return nil
}

// Load appends batches that have passed [CheckLoad] at their own offsets, with the given leader
// epoch, and then extends the log to end if it is shorter. It skips the batches below the end of the
// log, and covers holes with batches without records. It neither modifies nor retains batches.
//
// A hole of many billion offsets takes several calls: repeat the call until it returns true. After
// an error, the log may have a prefix of the batches. The error matches [ErrOutOfOrder] if the log
// ends inside a batch with records, or a hole exceeds 2^44 offsets.
func (l *Log) Load(epoch Epoch, batches []byte, end Offset) (done bool, err error) {
	if last := l.state.epochs.lastEpoch(); epoch < last || epoch < 0 {
		return false, fmt.Errorf("%w: epoch %d after %d", ErrOutOfOrder, epoch, last)
	}
	buf := loadBuffers.Get().(*[loadBufferSize]byte)
	defer loadBuffers.Put(buf)
	w := loadWriter{log: l, epoch: epoch, pending: buf[:0], next: l.End()}
	for len(batches) > 0 {
		var b Batch
		if b, batches, err = SplitBatch(batches); err != nil {
			return false, err
		}
		if done, err = w.add(b); err != nil {
			return false, err
		} else if !done {
			return false, w.flush()
		}
	}
	if done, err = w.fillTo(end); err != nil {
		return false, err
	}
	return done, w.flush()
}

// A loadWriter collects the batches and fillers of one call of Load, and writes many at a time.
type loadWriter struct {
	log         *Log
	epoch       Epoch
	pending     []byte // placed batches that continue the log and are not written yet
	next        Offset // the offset that follows them
	fullFillers int    // number of fillers of maxFillerOffsets so far
}

// add appends b, after fillers if necessary. It returns false if the call has used up its fillers.
func (w *loadWriter) add(b Batch) (done bool, err error) {
	switch {
	case b.Next() <= w.next:
		return true, nil
	case b.First() < w.next && b.Count() == 0:
		return w.fillTo(b.Next())
	case b.First() < w.next:
		return false, fmt.Errorf("%w: the log ends at %d, inside the batch of offsets %d to %d", ErrOutOfOrder, w.next, b.First(), b.Last())
	}
	if done, err = w.fillTo(b.First()); !done || err != nil {
		return false, err
	}
	return true, w.put(b)
}

// fillTo appends fillers up to end. It returns false if the call has used up its fillers.
func (w *loadWriter) fillTo(end Offset) (done bool, err error) {
	if end > w.next && end-w.next > maxLoadHole {
		return false, fmt.Errorf("%w: the hole from offset %d to %d exceeds the limit of %d offsets", ErrOutOfOrder, w.next, end, Offset(maxLoadHole))
	}
	for w.next < end {
		n := min(end-w.next, maxFillerOffsets)
		if n == maxFillerOffsets {
			if w.fullFillers++; w.fullFillers > maxFullFillersPerLoad {
				return false, nil
			}
		}
		var f gapFillerBatch
		f.setOffsetRange(w.next, w.next+n-1, w.epoch)
		if err := w.put(f.header[:]); err != nil {
			return false, err
		}
	}
	return true, nil
}

// put appends a batch that begins at w.next. A batch that exceeds the buffer is not copied.
func (w *loadWriter) put(b Batch) error {
	at := len(w.pending)
	if at+len(b) > cap(w.pending) {
		if err := w.flush(); err != nil {
			return err
		}
		at = 0
	}
	w.next = b.Next()
	if len(b) > cap(w.pending) {
		return w.write(b, b.Next(), w.epoch)
	}
	w.pending = append(w.pending, b...)
	Batch(w.pending[at:]).Place(b.First(), w.epoch)
	return nil
}

// flush writes the pending batches, with one write for each segment.
func (w *loadWriter) flush() error {
	for rest := w.pending; len(rest) > 0; {
		run, end := w.log.batchesFittingOneSegment(rest), w.next
		if rest = rest[len(run):]; len(rest) > 0 {
			end = Batch(rest).First()
		}
		if err := w.write(run, end, keepAssignedEpochs); err != nil {
			return err
		}
	}
	w.pending = w.pending[:0]
	return nil
}

// write appends data, which ends at the offset end. For assign, see the epoch of writeBatches.
func (w *loadWriter) write(data []byte, end Offset, assign Epoch) error {
	l := w.log
	first, before := l.End(), l.state.epochs
	err := l.prepareAppend(epochCache{{w.epoch, first}}, data, end-1)
	if err == nil {
		err = l.writeBatches(data, first, end, assign, false)
	}
	if err != nil {
		l.setEpochs(before)
	}
	l.loadedEnd = l.End()
	return err
}
