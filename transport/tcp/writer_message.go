package tcp

import (
	"encoding/binary"
	"hash/crc32"
	"net"

	"github.com/samsalog/samsa/transport"
)

// An outMessage is a message or control fragment that is queued for sending.
type outMessage struct {
	typ      fragmentType
	callID   uint32
	frame    transport.Frame
	table    []byte
	totalLen int // length in bytes, including the length table

	part, off int // position of the next byte; part 0 is the table, 1 is Head, and the rest are Data
	remaining int // bytes not yet put in a fragment
	abandoned bool
}

func newOutMessage(typ fragmentType, callID uint32, f transport.Frame) *outMessage {
	m := &outMessage{typ: typ, callID: callID, frame: f, table: make([]byte, 0, 16)}
	m.table = binary.AppendUvarint(m.table, uint64(len(f.Head)))
	m.table = binary.AppendUvarint(m.table, uint64(len(f.Data)))
	m.totalLen = len(f.Head)
	for _, d := range f.Data {
		m.table = binary.AppendUvarint(m.table, uint64(len(d)))
		m.totalLen += len(d)
	}
	m.totalLen += len(m.table)
	m.remaining = m.totalLen
	return m
}

// newControl returns a control fragment, such as a cancel or goaway, that refers to a call ID.
func newControl(typ fragmentType, callID uint32) *outMessage {
	return &outMessage{typ: typ, callID: callID}
}

func (m *outMessage) partBytes(part int) []byte {
	switch part {
	case 0:
		return m.table
	case 1:
		return m.frame.Head
	}
	return m.frame.Data[part-2]
}

// appendFragment appends the next fragment of m to g. For an abandoned message it appends an empty
// final fragment, or nothing if no part of the message has been sent.
func (m *outMessage) appendFragment(g *writeBuffer) {
	if !m.typ.startsMessage() {
		g.addHeader(header{typ: m.typ, end: true, callID: m.callID})
		return
	}
	if m.abandoned && m.remaining == m.totalLen {
		m.remaining = 0
		return
	}
	h := header{length: min(m.remaining, maxFragmentSize), typ: typeContinuation, kind: uint8(m.frame.Kind), callID: m.callID}
	if m.remaining == m.totalLen {
		h.typ, h.totalLen = m.typ, m.totalLen
	}
	if m.abandoned {
		h.length, m.remaining = 0, 0
	}
	m.remaining -= h.length
	h.end = m.remaining == 0
	for part, off, left := m.part, m.off, h.length; part < 2 && left > 0; part, off = part+1, 0 {
		b := m.partBytes(part)[off:]
		b = b[:min(len(b), left)]
		h.checksum = crc32.Update(h.checksum, castagnoli, b)
		left -= len(b)
	}
	g.addHeader(h)
	for left := h.length; left > 0; {
		b := m.partBytes(m.part)[m.off:]
		if len(b) > left {
			b = b[:left]
			m.off += left
		} else {
			m.part, m.off = m.part+1, 0
		}
		g.add(b)
		left -= len(b)
	}
}

// A writeBuffer collects the data for one vectored write. It coalesces small slices by copying
// them, because each separate buffer costs an iovec entry or a TLS record. Large slices are
// referenced without copying.
type writeBuffer struct {
	bufs       net.Buffers
	block      []byte // holds the copies of small slices
	blockStart int    // offset of the first byte in block that is not yet in bufs
	size       int    // total bytes collected
}

const (
	copyThreshold = 4 << 10
	blockSize     = 32 << 10
)

func (g *writeBuffer) addHeader(h header) {
	var b [headerSize]byte
	h.put(&b)
	g.add(b[:])
}

func (g *writeBuffer) add(b []byte) {
	g.size += len(b)
	if len(b) >= copyThreshold {
		g.sealBlock()
		g.bufs = append(g.bufs, b)
		return
	}
	if len(b) > cap(g.block)-len(g.block) {
		g.sealBlock()
		size := copyThreshold // start small, so that idle connections retain little memory
		if cap(g.block) > 0 {
			size = blockSize
		}
		g.block, g.blockStart = make([]byte, 0, size), 0
	}
	g.block = append(g.block, b...)
}

// sealBlock appends the pending copied bytes to g.bufs as one buffer.
func (g *writeBuffer) sealBlock() {
	if len(g.block) > g.blockStart {
		g.bufs = append(g.bufs, g.block[g.blockStart:len(g.block):len(g.block)])
		g.blockStart = len(g.block)
	}
}

// writeTo writes the collected data to c and resets g for reuse.
func (g *writeBuffer) writeTo(c net.Conn) error {
	g.sealBlock()
	all := g.bufs
	_, err := g.bufs.WriteTo(c)
	clear(all) // do not retain the senders' slices
	*g = writeBuffer{bufs: all[:0], block: g.block[:0]}
	return err
}
