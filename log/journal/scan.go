package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/samsalog/samsa/log/vfs"
)

// An entry is a row of a frame, and the location of its data in the journal.
type entry struct {
	row
	generation uint64
	dataPos    int64
	mayBeTorn  bool // the entry is in the last frame, which may not have been committed
}

// A generationScan is the result of reading the headers and tables of one generation.
type generationScan struct {
	entries   []entry
	lastFrame int   // index of the first entry of the last frame
	end       int64 // position after the last valid frame
	gapAt     int64 // position of an invalid header that valid frames follow, or -1

	hasEndMark     bool // the end mark follows the last valid frame
	nextFrameBegun bool // an end mark follows further on, so a frame was begun at end
}

// A scanner reads the frames of one generation.
type scanner struct {
	file           vfs.File
	id, generation uint64
	buf            []byte
}

// scan reads all valid frames, including those that follow invalid ones. If it fails, it still
// returns the frames that it has found.
func (s *scanner) scan() (generationScan, error) {
	g := generationScan{gapAt: -1}
	for pos := int64(0); ; {
		h, valid, err := s.readHeader(pos)
		if err != nil {
			return g, err
		}
		if valid && h.entries > 0 {
			g.addFrame(h, s.buf, pos)
			pos = g.end
			continue
		}
		g.hasEndMark = valid
		next, endMark, err := s.findFrameAfter(pos)
		if g.nextFrameBegun = endMark; next < 0 || err != nil {
			return g, err
		}
		if g.gapAt < 0 {
			g.gapAt = pos
		}
		pos = next
	}
}

func (g *generationScan) addFrame(h header, headerAndTable []byte, pos int64) {
	g.lastFrame, g.end = len(g.entries), pos+h.frameSize()
	pos += h.tableEnd()
	for table := headerAndTable[headerSize:]; len(table) > 0; table = table[rowSize:] {
		r := parseRow(table)
		g.entries = append(g.entries, entry{row: r, generation: h.generation, dataPos: pos})
		pos += int64(r.Size)
	}
}

// readHeader reads the header at pos, and reports whether it is valid and belongs to the
// generation. If so, s.buf holds the header and its table.
func (s *scanner) readHeader(pos int64) (h header, valid bool, err error) {
	if ok, err := s.read(pos, headerSize); !ok {
		return h, false, err
	}
	if h, valid = parseHeader(s.buf); !valid || h.id != s.id || h.generation != s.generation {
		return h, false, nil
	}
	if ok, err := s.read(pos, h.tableEnd()); !ok {
		return h, false, err
	}
	if binary.BigEndian.Uint32(s.buf[headerCRCAt:]) != headerChecksum(s.buf, pos) {
		return h, false, nil
	}
	left := h.dataSize
	for table := s.buf[headerSize:]; len(table) > 0; table = table[rowSize:] {
		r := parseRow(table)
		if left -= int64(r.Size); r.Size <= 0 || r.Pos < 0 || r.Pos > maxSegmentPos || r.Segment < 0 {
			return h, false, nil
		}
	}
	return h, left == 0, nil
}

// read sets s.buf to n bytes from pos, or to fewer if the file ends before.
func (s *scanner) read(pos, n int64) (complete bool, err error) {
	if int64(cap(s.buf)) < n {
		s.buf = make([]byte, n)
	}
	got, err := s.file.ReadAt(s.buf[:n], pos)
	if s.buf = s.buf[:got]; errors.Is(err, io.EOF) {
		err = nil
	}
	return int64(got) == n && err == nil, err
}

// findFrameAfter returns the position of the first valid frame after pos, or -1 if there is none
// within the size of a frame. endMark reports whether it has passed an end mark.
func (s *scanner) findFrameAfter(pos int64) (next int64, endMark bool, err error) {
	size, err := s.file.Size()
	if err != nil || size <= pos {
		return -1, false, err
	}
	if _, err := s.read(pos+1, min(size-pos, maxFrameSize+headerSize)); err != nil {
		return -1, false, err
	}
	window, prefix := s.buf, header{id: s.id, generation: s.generation}.prefix()
	s.buf = nil
	for at := 0; ; at++ {
		i := bytes.Index(window[at:], prefix)
		if i < 0 {
			return -1, endMark, nil
		}
		at += i
		next = pos + 1 + int64(at)
		h, valid, err := s.readHeader(next)
		if err != nil || valid && h.entries > 0 {
			return next, endMark, err
		}
		endMark = endMark || valid
	}
}
