package kafka

import (
	"bufio"
	"crypto/tls"
	"net"
	"sync"
)

const corkBufferBytes = 128 << 10

// corkBuffers holds *bufio.Writer values, so that an idle connection needs none.
var corkBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, corkBufferBytes) }}

// A corkableSocket can collect writes, so that they share a system call. It stands in for vectored
// writes where there are none: net.Buffers would write each slice by itself, and package tls writes
// each record of 16 KiB by itself.
type corkableSocket struct {
	net.Conn

	mu     sync.Mutex    // guards buffer; a TLS connection also writes while it reads
	buffer *bufio.Writer // nil unless the socket is corked
}

func (s *corkableSocket) cork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffer = corkBuffers.Get().(*bufio.Writer)
	s.buffer.Reset(s.Conn)
}

// uncork writes the collected bytes. It returns the first error since cork.
func (s *corkableSocket) uncork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.buffer.Flush()
	s.buffer.Reset(nil)
	corkBuffers.Put(s.buffer)
	s.buffer = nil
	return err
}

func (s *corkableSocket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buffer != nil {
		return s.buffer.Write(b)
	}
	return s.Conn.Write(b)
}

// hasVectoredWrites reports whether net.Buffers writes to socket with one system call.
func hasVectoredWrites(socket net.Conn) bool {
	switch socket.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

// newTLSServer is like tls.Server, but also returns the corkable socket below the connection, if it
// could put one there. The program's callbacks must find their own socket in ClientHelloInfo.Conn,
// because they may assert its type.
func newTLSServer(socket net.Conn, cfg *tls.Config) (*tls.Conn, *corkableSocket) {
	if cfg.GetConfigForClient != nil || cfg.GetEncryptedClientHelloKeys != nil {
		return tls.Server(socket, cfg), nil
	}
	if original := cfg; original.GetCertificate != nil {
		cfg = original.Clone()
		cfg.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			hello.Conn = socket
			return original.GetCertificate(hello)
		}
		// A clone would have its own keys for session tickets.
		if cfg.WrapSession == nil {
			cfg.WrapSession = original.EncryptTicket
		}
		if cfg.UnwrapSession == nil {
			cfg.UnwrapSession = original.DecryptTicket
		}
	}
	below := &corkableSocket{Conn: socket}
	return tls.Server(below, cfg), below
}
