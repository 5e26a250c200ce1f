package tcp

import (
	"net"
	"sync"
)

// A tlsSocket is the socket below a TLS connection. Package tls writes each record separately, and
// a record holds at most 16 KiB of one slice. Between cork and uncork, a tlsSocket collects the
// records, so that they share a system call.
type tlsSocket struct {
	net.Conn

	mu      sync.Mutex    // guards pending and orders the writes; the reader also writes, such as alerts
	pending *recordBuffer // nil unless the socket is corked
}

type recordBuffer struct{ bytes []byte }

// maxRecordBytes is the most plaintext that a TLS record holds.
const maxRecordBytes = 16 << 10

// recordBufferSize is large enough for half a fragment with the overhead of its records.
const recordBufferSize = maxFragmentSize/2 + 4<<10

// recordBuffers is shared, so that an idle connection holds no buffer.
var recordBuffers = sync.Pool{New: func() any { return &recordBuffer{make([]byte, 0, recordBufferSize)} }}

func (s *tlsSocket) cork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = recordBuffers.Get().(*recordBuffer)
}

// uncork writes the collected records. After an error, the caller must close the connection.
func (s *tlsSocket) uncork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.writePending()
	recordBuffers.Put(s.pending)
	s.pending = nil
	return err
}

func (s *tlsSocket) Write(record []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		return s.Conn.Write(record)
	}
	if len(s.pending.bytes)+len(record) > recordBufferSize {
		if err := s.writePending(); err != nil {
			return 0, err
		}
	}
	s.pending.bytes = append(s.pending.bytes, record...)
	return len(record), nil
}

func (s *tlsSocket) writePending() (err error) {
	if len(s.pending.bytes) > 0 {
		_, err = s.Conn.Write(s.pending.bytes)
		s.pending.bytes = s.pending.bytes[:0]
	}
	return err
}
