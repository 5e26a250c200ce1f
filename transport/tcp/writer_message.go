package tcp

import (
	"encoding/binary"
	"hash/crc32"
	"net"

	"github.com/samsalog/samsa/transport"
)

// An outbound is a message on its way out.
type outbound struct {
	typ   fragmentType
	call  uint32
	frame transport.Frame
	table []byte
	whole int // length in bytes

	part, off int // next comes byte off of this part: 0 is the table, 1 Head, the others Data
	left      int // bytes that no fragment has taken yet
	dropped   bool
}

func newOutbound(typ fragmentType, call uint32, f transport.Frame) *outbound {
	m := &outbound{typ: typ, call: call, frame: f, table: make([]byte, 0, 16)}
	m.table = binary.AppendUvarint(m.table, uint64(len(f.Head)))
	m.table = binary.AppendUvarint(m.table, uint64(len(f.Data)))
	m.whole = len(f.Head)
	for _, d := range f.Data {
		m.table = binary.AppendUvarint(m.table, uint64(len(d)))
		m.whole += len(d)
	}
	m.whole += len(m.table)
	m.left = m.whole
	return m
}

// newSignal returns a fragment without a message, about one call.
func newSignal(typ fragmentType, call uint32) *outbound { return &outbound{typ: typ, call: call} }

func (m *outbound) bytes(part int) []byte {
	switch part {
	case 0:
		return m.table
	case 1:
		return m.frame.Head
	}
	return m.frame.Data[part-2]
}

// next adds the next fragment to g. If the message was dropped, that fragment is empty and ends the
// message early. A dropped message that has not begun needs none.
func (m *outbound) next(g *gather) {
	if !m.typ.message() {
		g.header(header{typ: m.typ, end: true, call: m.call})
		return
	}
	if m.dropped && m.left == m.whole {
		m.left = 0
		return
	}
	h := header{length: min(m.left, maxFragment), typ: typeContinuation, kind: uint8(m.frame.Kind), call: m.call}
	if m.left == m.whole {
		h.typ, h.whole = m.typ, m.whole
	}
	if m.dropped {
		h.length, m.left = 0, 0
	}
	m.left -= h.length
	h.end = m.left == 0
	for part, off, left := m.part, m.off, h.length; part < 2 && left > 0; part, off = part+1, 0 {
		b := m.bytes(part)[off:]
		b = b[:min(len(b), left)]
		h.sum = crc32.Update(h.sum, castagnoli, b)
		left -= len(b)
	}
	g.header(h)
	for left := h.length; left > 0; {
		b := m.bytes(m.part)[m.off:]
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

// A gather collects the bytes of one write. It copies small pieces together, because each buffer
// costs a place in the system call, or a record of TLS. Large pieces stay where they are.
type gather struct {
	bufs  net.Buffers
	block []byte // what was copied
	from  int    // where in block the next buffer begins
	size  int    // bytes in all
}

const (
	copyBelow = 4 << 10
	blockSize = 32 << 10
)

func (g *gather) header(h header) {
	var b [headerSize]byte
	h.put(&b)
	g.add(b[:])
}

func (g *gather) add(b []byte) {
	g.size += len(b)
	if len(b) >= copyBelow {
		g.cut()
		g.bufs = append(g.bufs, b)
		return
	}
	if len(b) > cap(g.block)-len(g.block) {
		g.cut()
		size := copyBelow // idle connections keep no more than this
		if cap(g.block) > 0 {
			size = blockSize
		}
		g.block, g.from = make([]byte, 0, size), 0
	}
	g.block = append(g.block, b...)
}

// cut ends the buffer of copied pieces.
func (g *gather) cut() {
	if len(g.block) > g.from {
		g.bufs = append(g.bufs, g.block[g.from:len(g.block):len(g.block)])
		g.from = len(g.block)
	}
}

// writeTo writes what was collected, and makes g ready for the next write.
func (g *gather) writeTo(c net.Conn) error {
	g.cut()
	all := g.bufs
	_, err := g.bufs.WriteTo(c)
	clear(all) // do not keep the senders' memory
	*g = gather{bufs: all[:0], block: g.block[:0]}
	return err
}
