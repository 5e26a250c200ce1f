package kafka

import (
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"github.com/samsalog/samsa/internal/base/cork"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// writeChunkBytes is how much is written per deadline, which tolerates a slow reader but not a stalled
// one.
const writeChunkBytes = 1 << 20

// contendedChunkBytes replaces writeChunkBytes while readers wait for memory. It takes more system calls, but a
// slow reader then reports its progress within fetchbudget.StallTimeout.
const contendedChunkBytes = 256 << 10

// writeResponse encodes and sends a response. It charges the encoded bytes to mem, as the client may
// read slowly, except for the records that the budget for fetches covers.
func (c *conn) writeResponse(correlationID [4]byte, resp kmsg.Response, mem *requestMemory) error {
	b := c.writeBuf
	fetch, isFetch := resp.(*kmsg.FetchResponse)
	var estimate int // 0 unless the response may have records
	if isFetch {
		estimate = fetchBufferBytes(fetch)
	} else if shareFetch, ok := resp.(*kmsg.ShareFetchResponse); ok {
		estimate = shareFetchBufferBytes(shareFetch)
	}
	if estimate >= minPooledBufferBytes {
		b = c.listener.memory.responseBuffer(mem, estimate)
	}
	b = append(append(b[:0], 0, 0, 0, 0), correlationID[:]...)
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		b = append(b, 0) // no tagged fields in the header
	}
	var storage [1][]byte
	pieces := storage[:]
	if isFetch {
		b, pieces = encodeFetchResponse(b, fetch)
	} else {
		b = resp.AppendTo(b)
		pieces[0] = b
	}
	size := 0
	for _, piece := range pieces {
		size += len(piece)
	}
	if binary.BigEndian.PutUint32(b, uint32(size-4)); cap(b) < minPooledBufferBytes {
		c.writeBuf = b
	}
	if estimate > 0 {
		c.fetchRecords.StartSending(size)
		size -= c.fetchRecords.ChargedBytes()
	}
	if c.needsCork(pieces) {
		size += cork.BufferBytes
	}
	if n := min(size, maxResponseReservationBytes); n > mem.bytes {
		c.listener.memory.resizeReservation(&mem.memoryReservation, n)
	}
	return c.write(pieces...)
}

// write sends the concatenation of pieces to the client. It modifies the list, but not the bytes.
func (c *conn) write(pieces ...[]byte) error {
	for len(pieces) > 0 {
		n, size, chunkBytes := 0, 0, writeChunkBytes
		if c.fetchClient.HasWaiters() {
			chunkBytes = contendedChunkBytes
		}
		for ; n < len(pieces) && size < chunkBytes; n++ {
			size += len(pieces[n])
		}
		last := pieces[n-1]
		cut := len(last) - max(size-chunkBytes, 0)
		pieces[n-1] = last[:cut]
		_ = c.socket.SetWriteDeadline(time.Now().Add(stalledRequestTimeout))
		if err := c.writePieces(pieces[:n]); err != nil {
			return fmt.Errorf("answer not sent: %w", eofIfDisconnected(err))
		}
		c.fetchClient.Progress()
		if cut < len(last) {
			n--
			pieces[n] = last[cut:]
		}
		pieces = pieces[n:]
	}
	return nil
}

// writePieces writes pieces with few system calls.
func (c *conn) writePieces(pieces [][]byte) error {
	switch {
	case c.needsCork(pieces):
		return c.corkable.WriteAll(c.socket, pieces)
	case len(pieces) == 1:
		_, err := c.socket.Write(pieces[0])
		return err
	}
	vector := append(net.Buffers(nil), pieces...)
	_, err := vector.WriteTo(c.socket)
	return err
}

// needsCork reports whether pieces would take several system calls unless the socket is corked.
func (c *conn) needsCork(pieces [][]byte) bool { return c.corkable != nil && cork.Helps(pieces) }

// hasVectoredWrites reports whether net.Buffers writes to socket with one system call.
func hasVectoredWrites(socket net.Conn) bool {
	switch socket.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}
