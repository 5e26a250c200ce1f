package wire

// A Slab allocates the buffers of outgoing messages from shared chunks, so that several messages
// cost one allocation. It never reuses a message's memory, because the receiver may retain the
// message indefinitely. The zero value is ready to use. A Slab is not safe for concurrent use.
type Slab struct{ free []byte }

// slabChunkBytes is the size of a chunk. Retaining one message keeps its whole chunk alive.
const slabChunkBytes = 4 << 10

// Writer returns a Writer for the next message. Call [Slab.Take] before calling Writer again.
func (s *Slab) Writer() Writer {
	if len(s.free) == 0 {
		s.free = make([]byte, slabChunkBytes)
	}
	return Writer{buf: s.free[:0]}
}

// Take returns the message encoded by w. The slab never writes to that memory again.
func (s *Slab) Take(w *Writer) []byte {
	n := len(w.buf)
	switch {
	case n > 0 && n <= len(s.free) && &w.buf[0] == &s.free[0]:
		s.free = s.free[n:]
	case n <= slabChunkBytes/4:
		s.free = nil // a small message did not fit, so start a new chunk next time
	}
	return w.buf[:n:n]
}
