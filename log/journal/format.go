package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// Frame format, version 1
//
// The files "__journal.<ID>.0" and "__journal.<ID>.1" hold the even and the odd generations. A
// generation is a sequence of frames from byte 0 on, one per commit, followed by an end mark. The rest
// of the file holds zeros or the remains of earlier generations. All integers are big-endian.
//
// A frame consists of a header, a table with one row per entry, and the entries' data in the same
// order. The header is:
//
//	magic       uint32  0x534A4652, "SJFR"
//	journal     uint64  the journal's ID
//	generation  uint64  starts at 1
//	entries     uint32  number of rows
//	data        uint32  total size of the entries' data
//	crc         uint32  CRC-32C of the frame's position in the file as an int64, of the fields
//	                    above, and of the table
//
// A row is:
//
//	member      uint64  the log's member number
//	segment     int64   base offset of the segment
//	position    int64   where the data belongs in the segment
//	end         int64   the offset after the last record in the data
//	size        uint32  size of the data
//	crc         uint32  CRC-32C of the data
//
// The end mark is a header with no entries. It is written together with the last frame, and the
// next frame overwrites it.
const (
	frameMagic  = 0x534A4652
	headerSize  = 32
	headerCRCAt = 28
	rowSize     = 40

	// maxFrameSize bounds the memory of a commit, and how far a reader searches for the frame that
	// follows an invalid one.
	maxFrameSize = 4 << 20

	maxSegmentPos = 1 << 31
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func generationFileName(id, generation uint64) string {
	return fmt.Sprintf("%s.%d", stateFileName(id), generation%2)
}

// segmentFileName must agree with package log.
func segmentFileName(baseOffset int64) string { return fmt.Sprintf("%020d.log", baseOffset) }

// An Extent is a range of bytes in one of a log's segments.
type Extent struct {
	Segment int64 // base offset
	Pos     int64
	Size    int
	End     int64 // the offset after its last record
}

// A row describes one entry of a frame.
type row struct {
	member uint64
	Extent
	crc uint32
}

func (r row) put(b []byte) {
	binary.BigEndian.PutUint64(b, r.member)
	binary.BigEndian.PutUint64(b[8:], uint64(r.Segment))
	binary.BigEndian.PutUint64(b[16:], uint64(r.Pos))
	binary.BigEndian.PutUint64(b[24:], uint64(r.End))
	binary.BigEndian.PutUint32(b[32:], uint32(r.Size))
	binary.BigEndian.PutUint32(b[36:], r.crc)
}

func parseRow(b []byte) row {
	return row{
		member:  binary.BigEndian.Uint64(b),
		Segment: int64(binary.BigEndian.Uint64(b[8:])),
		Pos:     int64(binary.BigEndian.Uint64(b[16:])),
		End:     int64(binary.BigEndian.Uint64(b[24:])),
		Size:    int(int32(binary.BigEndian.Uint32(b[32:]))),
		crc:     binary.BigEndian.Uint32(b[36:]),
	}
}

// A header begins a frame, or is an end mark if it has no entries.
type header struct {
	id, generation    uint64
	entries, dataSize int64
}

// tableEnd returns the size of the header and the table.
func (h header) tableEnd() int64 { return headerSize + h.entries*rowSize }

func (h header) frameSize() int64 { return h.tableEnd() + h.dataSize }

// put encodes the header into frame, whose table must be complete. pos is the frame's position in
// the file.
func (h header) put(frame []byte, pos int64) {
	copy(frame, h.prefix())
	binary.BigEndian.PutUint32(frame[20:], uint32(h.entries))
	binary.BigEndian.PutUint32(frame[24:], uint32(h.dataSize))
	binary.BigEndian.PutUint32(frame[headerCRCAt:], headerChecksum(frame[:h.tableEnd()], pos))
}

// prefix returns the bytes with which every header of the generation begins.
func (h header) prefix() []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 20), frameMagic)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, h.id), h.generation)
}

// parseHeader decodes a header without validating its checksum, which also covers the table.
func parseHeader(b []byte) (header, bool) {
	h := header{
		id: binary.BigEndian.Uint64(b[4:]), generation: binary.BigEndian.Uint64(b[12:]),
		entries: int64(binary.BigEndian.Uint32(b[20:])), dataSize: int64(binary.BigEndian.Uint32(b[24:])),
	}
	return h, binary.BigEndian.Uint32(b) == frameMagic && h.frameSize() <= maxFrameSize
}

func headerChecksum(headerAndTable []byte, pos int64) uint32 {
	crc := checksum(binary.BigEndian.AppendUint64(nil, uint64(pos)))
	crc = crc32.Update(crc, castagnoli, headerAndTable[:headerCRCAt])
	return crc32.Update(crc, castagnoli, headerAndTable[headerSize:])
}
