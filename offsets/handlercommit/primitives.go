package handlercommit

import "encoding/binary"

const lineBreaks = "\r\n" // encode the bits 0 and 1

// appendAsLineBreaks appends one character for each bit of data, from the low bit of each byte.
func appendAsLineBreaks(text, data []byte) []byte {
	for i := range 8 * len(data) {
		text = append(text, lineBreaks[data[i/8]>>(i%8)&1])
	}
	return text
}

// parseLineBreaks is the inverse of appendAsLineBreaks. It ignores an incomplete last byte.
func parseLineBreaks(bits string) []byte {
	data := make([]byte, len(bits)/8)
	for i := range 8 * len(data) {
		if bits[i] == '\n' {
			data[i/8] |= 1 << (i % 8)
		}
	}
	return data
}

// A numberReader reads numbers between 0 and a limit from a buffer. After a malformed or
// out-of-range value, failed is true and every read returns 0.
type numberReader struct {
	buf    []byte
	failed bool
}

func (r *numberReader) uvarint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.buf)
	if !r.advance(n, v <= limit) {
		return 0
	}
	return v
}

func (r *numberReader) varint(limit int64) int64 {
	v, n := binary.Varint(r.buf)
	if !r.advance(n, v >= 0 && v <= limit) {
		return 0
	}
	return v
}

// advance consumes a number for which package binary has returned the size n.
func (r *numberReader) advance(n int, inRange bool) bool {
	if r.failed || n <= 0 || !inRange {
		r.failed = true
		return false
	}
	r.buf = r.buf[n:]
	return true
}
