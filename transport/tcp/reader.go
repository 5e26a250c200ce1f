package tcp

import (
	"bufio"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/samsalog/samsa/transport"
)

// A messageReader reassembles messages from the fragments on a connection.
type messageReader struct {
	in              *bufio.Reader
	maxMessageBytes int // maximum message size in bytes

	// expectRequests is true if the peer may send only requests, and false if it may send only
	// responses, errors and refusals.
	expectRequests bool

	admitter messageAdmitter

	header          [fragmentHeaderSize]byte    // a local variable would escape to the heap
	lengthTable     []byte                      // length table of the latest message; the buffer is reused
	partialMessages map[uint32]*incomingMessage // partially received messages, by call ID
}

// A messageAdmitter decides whether a reader accepts or skips each message.
type messageAdmitter interface {
	// admitMessage is called on the first fragment of each message, before cost bytes of memory are
	// allocated for it. If admitMessage returns a non-zero refusal, the message is skipped. It may
	// block.
	admitMessage(h fragmentHeader, cost int) refusalReason
	// releaseMemory is called if the sender abandons a message that was admitted.
	releaseMemory(cost int)
}

const (
	readBufferSize = 32 << 10
	// maxPreallocBytes is the most memory allocated for a part of a message on the basis of its
	// declared length alone. Beyond that, the buffer grows in proportion to the bytes actually
	// received.
	maxPreallocBytes = 1 << 20
	// messagePartOverheadBytes is the memory in bytes charged for Head and for each element of
	// Data, in addition to their contents.
	messagePartOverheadBytes = 32
	// maxPartialMessages is the maximum number of partially received messages on one connection.
	maxPartialMessages = 2 * maxCallsPerConn
)

// An incomingMessage is a received or partially received message, or a control fragment.
type incomingMessage struct {
	fragmentHeader // header of the first fragment
	// remainingPartSizes holds the number of bytes still to be received for each part.
	remainingPartSizes []int
	parts              [][]byte // Head, followed by the elements of Data
	currentPart        int      // index of the part being received
	remainingBytes     int      // bytes not yet received
	reservedBytes      int      // bytes charged to the memory budget
	refusalReason

	// These arrays back the slices of a message with at most one element of Data.
	fewPartSizes [2]int
	fewParts     [2][]byte
}

func (m *incomingMessage) toFrame() transport.Frame {
	f := transport.Frame{Kind: transport.Kind(m.messageKind), Head: m.parts[0]}
	if len(m.parts) > 1 {
		f.Data = m.parts[1:]
	}
	return f
}

// errFragmentTooLong means that the next fragment does not fit in the read buffer.
var errFragmentTooLong = errors.New("the next fragment is long")

// peekFragment blocks until the whole next fragment is buffered, so that readFragment will not
// block on the socket. It consumes no input, so reading can continue after an error.
func (r *messageReader) peekFragment() error {
	b, err := r.in.Peek(fragmentHeaderSize)
	if err != nil {
		return err
	}
	h, err := parseFragmentHeader((*[fragmentHeaderSize]byte)(b))
	if err != nil {
		return err
	}
	if fragmentHeaderSize+h.length > r.in.Size() {
		return errFragmentTooLong
	}
	_, err = r.in.Peek(fragmentHeaderSize + h.length)
	return err
}

// nextMessage returns the next complete message or control fragment. A refused message is returned
// after its first fragment, and its remaining fragments are skipped.
func (r *messageReader) nextMessage() (*incomingMessage, error) {
	for {
		if m, err := r.readFragment(); m != nil || err != nil {
			return m, err
		}
	}
}

// readFragment reads one fragment. It returns a nil message if there is nothing to deliver yet.
func (r *messageReader) readFragment() (*incomingMessage, error) {
	h, err := r.readHeader()
	if err != nil {
		return nil, err
	}
	if h.typ > fragmentContinuation {
		return &incomingMessage{fragmentHeader: h}, nil
	}
	m, begun := r.partialMessages[h.callID]
	length := h.length
	var sum uint32
	switch {
	case begun != (h.typ == fragmentContinuation):
		return nil, fmt.Errorf("%w: a fragment of type %d is out of order", errProtocolViolation, h.typ)
	case !begun:
		if m, err = r.beginMessage(h); err != nil {
			return nil, err
		}
		r.partialMessages[h.callID] = m
		length, sum = length-len(r.lengthTable), crc32.Checksum(r.lengthTable, castagnoli)
	}
	if sum, err = r.readPayload(m, length, sum); err != nil {
		return nil, err
	}
	if sum != h.checksum {
		return nil, fmt.Errorf("%w: bad checksum of a message", errProtocolViolation)
	}
	if h.isLastFragment {
		delete(r.partialMessages, h.callID)
	}
	switch {
	case m.refusalReason != 0:
		if !begun {
			return m, nil
		}
	case h.isLastFragment && m.remainingBytes == 0:
		return m, nil
	case h.isLastFragment:
		r.admitter.releaseMemory(m.reservedBytes)
	case m.remainingBytes == 0:
		return nil, fmt.Errorf("%w: a message does not end", errProtocolViolation)
	}
	return nil, nil
}

func (r *messageReader) readHeader() (fragmentHeader, error) {
	if _, err := io.ReadFull(r.in, r.header[:]); err != nil {
		return fragmentHeader{}, err
	}
	return parseFragmentHeader(&r.header)
}

// beginMessage reads and validates the length table of a new message, and asks the admitter whether
// to accept the message.
func (r *messageReader) beginMessage(h fragmentHeader) (*incomingMessage, error) {
	if h.messageLen > r.maxMessageBytes {
		return nil, fmt.Errorf("%w: message of %d bytes; the limit is %d", errProtocolViolation, h.messageLen, r.maxMessageBytes)
	}
	if (h.typ == fragmentRequest) != r.expectRequests {
		return nil, fmt.Errorf("%w: unexpected fragment of type %d", errProtocolViolation, h.typ)
	}
	if len(r.partialMessages) >= maxPartialMessages {
		return nil, fmt.Errorf("%w: %d messages have begun", errProtocolViolation, len(r.partialMessages))
	}
	r.lengthTable = r.lengthTable[:0]
	head, err := r.readLengthTableEntry(h.length, h.messageLen)
	if err != nil {
		return nil, err
	}
	count, err := r.readLengthTableEntry(h.length, h.length)
	if err != nil {
		return nil, err
	}
	m := &incomingMessage{fragmentHeader: h, remainingBytes: head}
	m.remainingPartSizes = append(slices.Grow(m.fewPartSizes[:0], 1+min(count, 64)), head)
	for range count {
		size, err := r.readLengthTableEntry(h.length, h.messageLen)
		if err != nil {
			return nil, err
		}
		m.remainingPartSizes = append(m.remainingPartSizes, size)
		if m.remainingBytes += size; m.remainingBytes > h.messageLen {
			break // the check below rejects the message
		}
	}
	if m.remainingBytes != h.messageLen-len(r.lengthTable) {
		return nil, fmt.Errorf("%w: message of %d bytes with a table for %d", errProtocolViolation, h.messageLen, m.remainingBytes)
	}
	m.reservedBytes = h.messageLen + messagePartOverheadBytes*len(m.remainingPartSizes)
	if m.refusalReason = r.admitter.admitMessage(h, m.reservedBytes); m.refusalReason == 0 {
		n := len(m.remainingPartSizes)
		m.parts = slices.Grow(m.fewParts[:0], n)[:n:n]
	}
	return m, nil
}

// readLengthTableEntry reads one entry of the length table and appends its bytes to r.lengthTable.
// The table must not exceed length bytes, and the value must not exceed limit.
func (r *messageReader) readLengthTableEntry(length, limit int) (int, error) {
	v := 0
	for shift := 0; shift < 35; shift += 7 {
		if len(r.lengthTable) == length {
			break
		}
		b, err := r.in.ReadByte()
		if err != nil {
			return 0, err
		}
		r.lengthTable = append(r.lengthTable, b)
		v |= int(b&0x7f) << shift
		if b < 0x80 {
			if v < 0 || v > limit {
				break
			}
			return v, nil
		}
	}
	return 0, fmt.Errorf("%w: bad length table", errProtocolViolation)
}

// readPayload reads the next n bytes of m. It returns the checksum sum, updated with those bytes
// that belong to Head.
func (r *messageReader) readPayload(m *incomingMessage, n int, sum uint32) (uint32, error) {
	if n > m.remainingBytes {
		return 0, fmt.Errorf("%w: a message is longer than it says", errProtocolViolation)
	}
	m.remainingBytes -= n
	for n > 0 {
		if m.remainingPartSizes[m.currentPart] == 0 {
			m.currentPart++
			continue
		}
		b, err := r.readPart(m, min(n, m.remainingPartSizes[m.currentPart]))
		if err != nil {
			return 0, err
		}
		if m.currentPart == 0 {
			sum = crc32.Update(sum, castagnoli, b)
		}
		n -= len(b)
		m.remainingPartSizes[m.currentPart] -= len(b)
	}
	return sum, nil
}

// readPart reads between 1 and n bytes of the current part of m, and returns them. The bytes of a
// refused message are discarded rather than stored.
func (r *messageReader) readPart(m *incomingMessage, n int) ([]byte, error) {
	if m.refusalReason != 0 {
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
	part := m.parts[m.currentPart]
	if len(part) == cap(part) {
		grown := make([]byte, len(part), len(part)+min(m.remainingPartSizes[m.currentPart], max(maxPreallocBytes, len(part))))
		copy(grown, part)
		part = grown
	}
	n = min(n, cap(part)-len(part))
	b := part[len(part) : len(part)+n]
	m.parts[m.currentPart] = part[:len(part)+n]
	_, err := io.ReadFull(r.in, b)
	return b, err
}
