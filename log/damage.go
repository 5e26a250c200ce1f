package log

import (
	"context"
	"errors"
	"io"

	"github.com/samsalog/samsa/log/batchheader"
)

// A DamagedRange covers all invalid batches of one segment, and any intact ones between them. It has the
// offsets from First up to, but not including, Next. It may begin below the start of the log.
type DamagedRange struct{ First, Next Offset }

// FindDamage reads the whole log from disk, and returns the ranges that [Log.Patch] must replace, in
// offset order. It is safe for concurrent use, but fails if a segment is removed meanwhile.
//
// If there is damage, FindDamage moves the recovery point past it, so that the log can still be opened and
// patched after a crash.
func (l *Log) FindDamage(ctx context.Context) (all []DamagedRange, err error) {
	for at, end := l.Start(), l.End(); at < end; {
		s, err := l.surveySegment(ctx, at)
		if err != nil {
			return nil, err
		}
		l.unpin(s.segment)
		if at = s.endOffset; s.damage != (DamagedRange{}) {
			all = append(all, s.damage)
		}
	}
	if len(all) == 0 || l.readOnly {
		return all, nil
	}
	if err := l.acquireMaintenanceLock(); err != nil {
		return nil, err
	}
	defer l.releaseMaintenanceLock()
	return all, l.flushAndCheckpoint()
}

// A segmentSurvey divides a segment into an intact prefix, a damaged range and an intact suffix.
type segmentSurvey struct {
	segment         *segment
	file            File
	size            int64
	endOffset       Offset
	epochs          epochCache
	truncationCount int

	damage    DamagedRange // zero if there is none
	suffixPos int64        // file position of the batch at damage.Next
}

// surveySegment examines the segment that contains off. On success, the caller must unpin it.
func (l *Log) surveySegment(ctx context.Context, off Offset) (*segmentSurvey, error) {
	l.mu.Lock()
	st := &l.state
	i := findSegment(st.segments, off)
	if i < 0 || off >= l.End() || st.closed {
		l.mu.Unlock()
		return nil, errSegmentChanged
	}
	s := &segmentSurvey{segment: st.segments[i], size: st.segments[i].size, endOffset: l.End(), epochs: st.epochs, truncationCount: st.truncationCount}
	if i+1 < len(st.segments) {
		s.endOffset = st.segments[i+1].baseOffset
	}
	s.segment.pin()
	l.mu.Unlock()
	file, size, err := l.openPinnedSegment(s.segment)
	if err == nil {
		if s.file = (salvagedFile{file, ctx}); s.size < 0 { // otherwise size may include later appends
			s.size = size
		}
		err = s.locateDamage()
	}
	if err != nil {
		l.unpin(s.segment)
		return nil, err
	}
	return s, nil
}

// locateDamage sets s.damage and s.suffixPos. A record's value may look like a batch, so a suffix counts
// only if its batches lead to the very end of the segment.
func (s *segmentSurvey) locateDamage() error {
	w := s.walkerAt(0, s.segment.baseOffset)
	if intact, err := s.walkToEnd(w); intact || err != nil {
		return err
	}
	s.damage, s.suffixPos = DamagedRange{w.nextOffset, s.endOffset}, s.size
	for pos := w.filePos + 1; pos+BatchOverhead <= s.size; pos++ {
		header, err := w.readBytesAt(pos, BatchOverhead)
		if err != nil {
			return err
		}
		first := Batch(header).First()
		if header[batchheader.MagicPos] != batchheader.Magic || first <= s.damage.First || first >= s.endOffset {
			continue
		}
		w.filePos, w.nextOffset = pos, first
		isSuffix, err := s.walkToEnd(w)
		if isSuffix {
			isSuffix, err = w.onlyZerosFrom(w.filePos)
		}
		if err != nil {
			return err
		}
		if isSuffix {
			s.damage.Next, s.suffixPos = first, pos
			break
		}
		pos = max(pos, w.filePos-1)
	}
	return nil
}

func (s *segmentSurvey) walkerAt(pos int64, first Offset) *batchWalker {
	w := newBatchWalker(s.file, s.size, s.segment.baseOffset, s.epochs)
	w.filePos, w.nextOffset = pos, first
	return w
}

// walkToEnd advances w over valid batches, and reports whether they end with the segment's last offset.
func (s *segmentSurvey) walkToEnd(w *batchWalker) (bool, error) {
	err := w.visitUntil(s.endOffset, func(Batch) error { return nil })
	if errors.Is(err, ErrCorrupt) || errors.Is(err, ErrShort) {
		return false, nil
	}
	return w.nextOffset == s.endOffset, err
}

// visitUntil calls visit for each further batch that begins below end.
func (w *batchWalker) visitUntil(end Offset, visit func(Batch) error) error {
	for w.nextOffset < end {
		b, err := w.nextBatch()
		if err == nil {
			err = visit(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// salvageBlockSize is the unit in which a disk is assumed to lose data.
const salvageBlockSize = 4 << 10

// A salvagedFile reads zeros in place of unreadable blocks and of a missing end, so that such losses
// appear as invalid batches. Its reads fail once ctx has ended.
type salvagedFile struct {
	File
	ctx context.Context
}

func (f salvagedFile) ReadAt(buf []byte, pos int64) (int, error) {
	if err := f.ctx.Err(); err != nil {
		return 0, err
	}
	if n, err := f.File.ReadAt(buf, pos); err == nil {
		return n, nil
	}
	for done := 0; done < len(buf); {
		at := pos + int64(done)
		block := buf[done:min(len(buf), done+salvageBlockSize-int(at%salvageBlockSize))]
		n, err := f.File.ReadAt(block, at)
		if err != nil && !errors.Is(err, io.EOF) && !Unreadable(err) {
			return done, err
		}
		clear(block[n:])
		done += len(block)
	}
	return len(buf), nil
}
