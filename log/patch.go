package log

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
)

// Patch replaces a range that [Log.FindDamage] has reported, and keeps all other batches and the state of
// producers and transactions. batches must pass [CheckLoad], and hold exactly the committed records that
// the log had in the range, which Patch cannot verify. The other offsets get batches without records, and
// the markers that earlier batches need.
//
// The range must not be in the active segment, so call [Log.Roll] first, and its transactions must have
// ended. The segment is replaced atomically, as by [Log.Compact], which must not run at the same time.
func (l *Log) Patch(ctx context.Context, d DamagedRange, batches []byte) error {
	if l.readOnly {
		return ErrReadOnly
	}
	patch, err := splitPatch(d, batches)
	if err != nil {
		return err
	}
	s, err := l.surveySegment(ctx, d.First)
	if err != nil {
		return err
	}
	defer l.unpin(s.segment)
	if s.damage != d || d.First >= d.Next || d.Next > l.ActiveSegmentBase() {
		return fmt.Errorf("%w: [%d, %d) is not the damaged range of a full segment", ErrOutOfRange, d.First, d.Next)
	}
	if patch, err = l.addLostMarkers(ctx, s, patch); err != nil {
		return err
	}
	return l.replaceSegment(s, fillHoles(d, patch, s.epochs, l.Start()))
}

// splitPatch validates the batches for a range, and returns copies of them.
func splitPatch(d DamagedRange, batches []byte) (patch []Batch, err error) {
	if err := CheckLoad(batches, maxSegmentBytes); err != nil {
		return nil, err
	}
	for rest := slices.Clone(batches); len(rest) > 0; {
		var b Batch
		if b, rest, err = SplitBatch(rest); err != nil {
			return nil, err
		}
		if b.First() < d.First || b.Next() > d.Next {
			return nil, fmt.Errorf("%w: the batch [%d, %d) exceeds the damaged range [%d, %d)", ErrOutOfOrder, b.First(), b.Next(), d.First, d.Next)
		}
		patch = append(patch, b)
	}
	return patch, nil
}

// holes returns the parts of d that no batch of patch covers. It sorts patch.
func (d DamagedRange) holes(patch []Batch) (holes []DamagedRange) {
	sortByOffset(patch)
	for _, b := range patch {
		if d.First < b.First() {
			holes = append(holes, DamagedRange{d.First, b.First()})
		}
		d.First = max(d.First, b.Next())
	}
	if d.First < d.Next {
		holes = append(holes, d)
	}
	return holes
}

func sortByOffset(batches []Batch) {
	slices.SortFunc(batches, func(a, b Batch) int { return cmp.Compare(a.First(), b.First()) })
}

// fillHoles adds fillers to patch until it covers d, and assigns the leader epochs. A batch must begin at
// the start of each epoch, and at that of the log.
func fillHoles(d DamagedRange, patch []Batch, epochs epochCache, logStart Offset) []Batch {
	for _, hole := range d.holes(patch) {
		for at := hole.First; at < hole.Next; {
			epoch, _ := epochs.epochAt(at)
			_, next, _ := epochs.endOffsetForEpoch(epoch, hole.Next)
			if next = min(next, hole.Next, at+maxFillerOffsets); at < logStart {
				next = min(next, logStart)
			}
			filler := make(Batch, BatchOverhead)
			filler.makeFiller(at, next-1, epoch)
			patch, at = append(patch, filler), next
		}
	}
	for _, b := range patch {
		epoch, _ := epochs.epochAt(b.First())
		b.Place(b.First(), epoch)
	}
	sortByOffset(patch)
	return patch
}

// replaceSegment swaps in a segment that has patch between the prefix and the suffix of s. It first
// saves a producer snapshot at the end of the log, so recovery does not depend on the replaced batches.
func (l *Log) replaceSegment(s *segmentSurvey, patch []Batch) (err error) {
	if err := l.snapshotProducersDurably(); err != nil {
		return err
	}
	output := compactedSegment{&segment{baseOffset: s.segment.baseOffset, path: s.segment.path, digest: newSegmentDigest(), hasDigest: true}, s.endOffset}
	output.index = segmentIndex{loaded: true, coversWholeSegment: true}
	temp := output.pathWithSuffix(cleanedSuffix)
	if output.file, err = l.fsys.Create(temp); err != nil {
		return err
	}
	if err = l.writePatchedSegment(output.segment, s, patch); err == nil {
		var installed bool
		if installed, err = l.swapSegments(s.truncationCount, []*segment{s.segment}, output, 0); installed {
			return err
		}
	}
	return errors.Join(err, output.file.Close(), ignoreNotExist(l.fsys.Remove(temp)))
}

func (l *Log) snapshotProducersDurably() error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if err := l.flushAndCheckpoint(); err != nil { // it tolerates a snapshot that cannot be written
		return err
	}
	return l.saveProducerSnapshots(true)
}

// writePatchedSegment writes, syncs and validates output.
func (l *Log) writePatchedSegment(output *segment, s *segmentSurvey, patch []Batch) error {
	var buf []byte
	add := func(b Batch) error {
		if buf = append(buf, b...); len(buf) < scanBufferSize && b.Next() < s.endOffset {
			return nil
		}
		err := l.writeReplacement(output, buf, true) // a damaged log cannot be compacted, and may have filled the disk
		l.indexBatches(output, buf, output.size, 0, keepAssignedEpochs)
		output.size, buf = output.size+int64(len(buf)), buf[:0]
		return err
	}
	if err := s.walkerAt(0, output.baseOffset).visitUntil(s.damage.First, add); err != nil {
		return err
	}
	for _, b := range patch {
		if err := add(b); err != nil {
			return err
		}
	}
	if err := s.walkerAt(s.suffixPos, s.damage.Next).visitUntil(s.endOffset, add); err != nil {
		return err
	}
	if err := output.file.Sync(); err != nil {
		return l.failPermanently(err)
	}
	return newBatchWalker(output.file, output.size, output.baseOffset, s.epochs).visitUntil(s.endOffset, func(Batch) error { return nil })
}

// Filter returns a copy of b with only the records that keep accepts, at their own offsets, or nil if there
// are none. b must have passed [CheckLoad].
func (b Batch) Filter(keep func(offset Offset, key []byte) bool) (Batch, error) {
	records, err := b.recordBytes()
	if err != nil {
		return nil, err
	}
	s := filteredRecords{maxTimestamp: noTimestamp}
	runStart, runEnd := 0, 0 // of the latest kept records, which s.records lacks
	for r, err := range scanRecordMetadata(b, records) {
		if err != nil {
			return nil, err
		}
		if !keep(r.offset, r.key) {
			continue
		}
		if r.startPos != runEnd {
			s.records = append(s.records, records[runStart:runEnd]...)
			runStart = r.startPos
		}
		runEnd = r.endPos
		s.maxTimestamp = max(s.maxTimestamp, r.timestamp)
		s.keptCount++
	}
	if len(s.records) == 0 {
		s.records = records[runStart:runEnd:runEnd] // a single run needs no copy
	} else {
		s.records = append(s.records, records[runStart:runEnd]...)
	}
	if s.droppedCount = b.Count() - s.keptCount; s.keptCount == 0 {
		return nil, nil
	}
	return new(batchCompactor).appendFiltered(nil, b, s)
}
