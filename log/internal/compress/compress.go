// Package compress implements Kafka's four compression codecs, including their framing.
//
// Each codec has three functions, which are safe for concurrent use:
//
//   - EncodeX appends the compressed form of src to dst.
//   - DecodeX decompresses src. dst must be empty, and its capacity is reused if it suffices. If
//     the result would exceed limit bytes, the error is [ErrLimitExceeded]. Any other error means
//     that src is malformed.
//   - XSize estimates the decompressed size from the framing, without decompressing.
//
// Input is untrusted. Whatever size src declares, a decoder allocates no more than src could
// expand to, and not much more than limit.
package compress

import "errors"

// ErrLimitExceeded means that the decompressed data would be larger than the caller's limit.
var ErrLimitExceeded = errors.New("it inflates to more than the limit")

// An appendWriter is an io.Writer that appends to a byte slice.
type appendWriter struct{ b []byte }

func (a *appendWriter) Write(p []byte) (int, error) {
	a.b = append(a.b, p...)
	return len(p), nil
}

// ensureCap returns the empty slice dst if its capacity is at least n, and otherwise a new one.
func ensureCap(dst []byte, n int) []byte {
	if cap(dst) < n {
		return make([]byte, 0, n)
	}
	return dst
}
