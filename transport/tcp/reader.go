package tcp

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/samsalog/samsa/transport"
)

// A reader reassembles messages from the fragments on a connection.
type reader struct {
	in         *bufio.Reader
	maxMessage int // maximum message size in bytes

	// expectRequests is true if the peer may send only requests, and false if it may send only
	// responses, errors and refusals.
	expectRequests bool

	admitter admitter

	table   []byte                // length table of the latest message; the buffer is reused
	partial map[uint32]*inMessage // partially received messages, by call ID
}

// An admitter decides whether a reader accepts or skips each message.
type admitter interface {
	// admit is called on the first fragment of each message, before cost bytes of memory are
	// allocated for it. If admit returns a non-zero refusal, the message is skipped. It may block.
	admit(h header, cost int) refusal
	// release is called if the sender abandons a message that was admitted.
	release(cost int)
}

const (
	readBufferSize = 32 << 10
	// maxPrealloc is the most memory allocated for a part of a message on the basis of its declared
	// length alone. Beyond that, the buffer grows in proportion to the bytes actually received.
	maxPrealloc = 1 << 20
	// partOverhead is the memory in bytes charged for Head and for each element of Data, in
	// addition to their contents.
	partOverhead = 32
	// maxPartial is the maximum number of partially received messages on one connection.
	maxPartial = 2 * maxCalls
)

// An inMessage is a received or partially received message, or a control fragment.
type inMessage struct {
	header // header of the first fragment
	// sizes holds the number of bytes still to be received for each part.
	sizes     []int
	parts     [][]byte // Head, followed by the elements of Data
	current   int      // index of the part being received
	remaining int      // bytes not yet received
	cost      int      // bytes charged to the memory budget
	refusal
}

func (m *inMessage) frame() transport.Frame {
	f := transport.Frame{Kind: transport.Kind(m.kind), Head: m.parts[0]}
	if len(m.parts) > 1 {
		f.Data = m.parts[1:]
	}
	return f
}

// errFragmentTooLong means that the next fragment does not fit in the read buffer.
var errFragmentTooLong = errors.New("the next fragment is long")

// peekFragment blocks until the whole next fragment is buffered, so that readFragment will not
// block on the socket. It consumes no input, so reading can continue after an error.
func (r *reader) peekFragment() error {
	b, err := r.in.Peek(headerSize)
	if err != nil {
		return err
	}
	h, err := parseHeader((*[headerSize]byte)(b))
	if err != nil {
		return err
	}
	if headerSize+h.length > r.in.Size() {
		return errFragmentTooLong
	}
	_, err = r.in.Peek(headerSize + h.length)
	return err
}

// next returns the next complete message or control fragment. A refused message is returned after
// its first fragment, and its remaining fragments are skipped.
func (r *reader) next() (*inMessage, error) {
	for {
		if m, err := r.readFragment(); m != nil || err != nil {
			return m, err
		}
	}
}

// readFragment reads one fragment. It returns a nil message if there is nothing to deliver yet.
func (r *reader) readFragment() (*inMessage, error) {
	h, err := r.readHeader()
	if err != nil {
		return nil, err
	}
	if h.typ > typeContinuation {
		return &inMessage{header: h}, nil
	}
	m, begun := r.partial[h.callID]
	length := h.length
	var sum uint32
	switch {
	case begun != (h.typ == typeContinuation):
		return nil, fmt.Errorf("%w: a fragment of type %d is out of order", errProtocol, h.typ)
	case !begun:
		if m, err = r.beginMessage(h); err != nil {
			return nil, err
		}
		r.partial[h.callID] = m
		length, sum = length-len(r.table), crc32.Checksum(r.table, castagnoli)
	}
	if sum, err = r.readPayload(m, length, sum); err != nil {
		return nil, err
	}
	if sum != h.checksum {
		return nil, fmt.Errorf("%w: bad checksum of a message", errProtocol)
	}
	if h.end {
		delete(r.partial, h.callID)
	}
	switch {
	case m.refusal != 0:
		if !begun {
			return m, nil
		}
	case h.end && m.remaining == 0:
		return m, nil
	case h.end:
		r.admitter.release(m.cost)
	case m.remaining == 0:
		return nil, fmt.Errorf("%w: a message does not end", errProtocol)
	}
	return nil, nil
}

func (r *reader) readHeader() (header, error) {
	var b [headerSize]byte
	if _, err := io.ReadFull(r.in, b[:]); err != nil {
		return header{}, err
	}
	return parseHeader(&b)
}

// beginMessage reads and validates the length table of a new message, and asks the admitter whether
// to accept the message.
func (r *reader) beginMessage(h header) (*inMessage, error) {
	if h.totalLen > r.maxMessage {
		return nil, fmt.Errorf("%w: message of %d bytes; the limit is %d", errProtocol, h.totalLen, r.maxMessage)
	}
	if (h.typ == typeRequest) != r.expectRequests {
		return nil, fmt.Errorf("%w: unexpected fragment of type %d", errProtocol, h.typ)
	}
	if len(r.partial) >= maxPartial {
		return nil, fmt.Errorf("%w: %d messages have begun", errProtocol, len(r.partial))
	}
	r.table = r.table[:0]
	head, err := r.uvarint(h.length, h.totalLen)
	if err != nil {
		return nil, err
	}
	count, err := r.uvarint(h.length, h.length)
	if err != nil {
		return nil, err
	}
	m := &inMessage{header: h, sizes: append(make([]int, 0, 1+min(count, 64)), head), remaining: head}
	for range count {
		size, err := r.uvarint(h.length, h.totalLen)
		if err != nil {
			return nil, err
		}
		m.sizes = append(m.sizes, size)
		if m.remaining += size; m.remaining > h.totalLen {
			break // the check below rejects the message
		}
	}
	if m.remaining != h.totalLen-len(r.table) {
		return nil, fmt.Errorf("%w: message of %d bytes with a table for %d", errProtocol, h.totalLen, m.remaining)
	}
	m.cost = h.totalLen + partOverhead*len(m.sizes)
	if m.refusal = r.admitter.admit(h, m.cost); m.refusal == 0 {
		m.parts = make([][]byte, len(m.sizes))
	}
	return m, nil
}

// uvarint reads one entry of the length table and appends its bytes to r.table. The table must not
// exceed length bytes, and the value must not exceed limit.
func (r *reader) uvarint(length, limit int) (int, error) {
	v := 0
	for shift := 0; shift < 35; shift += 7 {
		if len(r.table) == length {
			break
		}
		b, err := r.in.ReadByte()
		if err != nil {
			return 0, err
		}
		r.table = append(r.table, b)
		v |= int(b&0x7f) << shift
		if b < 0x80 {
			if v < 0 || v > limit {
				break
			}
			return v, nil
		}
	}
	return 0, fmt.Errorf("%w: bad length table", errProtocol)
}

// readPayload reads the next n bytes of m. It returns the checksum sum, updated with those bytes
// that belong to Head.
func (r *reader) readPayload(m *inMessage, n int, sum uint32) (uint32, error) {
	if n > m.remaining {
		return 0, fmt.Errorf("%w: a message is longer than it says", errProtocol)
	}
	m.remaining -= n
	for n > 0 {
		if m.sizes[m.current] == 0 {
			m.current++
			continue
		}
		b, err := r.readPart(m, min(n, m.sizes[m.current]))
		if err != nil {
			return 0, err
		}
		if m.current == 0 {
			sum = crc32.Update(sum, castagnoli, b)
		}
		n -= len(b)
		m.sizes[m.current] -= len(b)
	}
	return sum, nil
}

// readPart reads between 1 and n bytes of the current part of m, and returns them. The bytes of a
// refused message are discarded rather than stored.
func (r *reader) readPart(m *inMessage, n int) ([]byte, error) {
	if m.refusal != 0 {
		if _, err := r.in.Peek(1); err != nil {
			return nil, err
		}
		b, err := r.in.Peek(min(n, r.in.Buffered()))
		if err != nil {
			return nil, err
		}
		_, err = r.in.Discard(len(b))
		return b, err // b is valid only until the next read
	}
	part := m.parts[m.current]
	if len(part) == cap(part) {
		grown := make([]byte, len(part), len(part)+min(m.sizes[m.current], max(maxPrealloc, len(part))))
		copy(grown, part)
		part = grown
	}
	n = min(n, cap(part)-len(part))
	b := part[len(part) : len(part)+n]
	m.parts[m.current] = part[:len(part)+n]
	_, err := io.ReadFull(r.in, b)
	return b, err
}
