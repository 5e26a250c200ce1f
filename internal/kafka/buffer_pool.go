package kafka

import (
	"math/bits"
	"time"
)

const (
	minPooledBufferBytes = 4 << 10 // a smaller buffer is cheap to allocate
	maxPooledBufferBytes = 16 << 20
	maxIdleBufferBytes   = 64 << 20        // all idle buffers together
	idleBufferLifetime   = 5 * time.Second // at most
)

// A bufferPool keeps large buffers for reuse, because zeroing fresh memory and taking its page faults
// costs more than filling it. The buffers belong to the listener, so an idle connection holds none.
// The [memoryBudget] that owns the pool guards it, and counts its bytes.
type bufferPool struct {
	idle      map[int][][]byte // by capacity; the most recently used buffer is last
	idleBytes int
}

// bufferCapacity returns the capacity of a buffer for n bytes: a power of two if it can be pooled.
func bufferCapacity(n int) int {
	if n < minPooledBufferBytes || n > maxPooledBufferBytes {
		return n
	}
	return 1 << bits.Len(uint(n-1))
}

// take returns an idle buffer of n bytes with stale contents, or nil.
func (p *bufferPool) take(n int) []byte {
	size := bufferCapacity(n)
	list := p.idle[size]
	if len(list) == 0 {
		return nil
	}
	last := len(list) - 1
	buf := list[last]
	list[last] = nil
	p.idle[size], p.idleBytes = list[:last], p.idleBytes-size
	return buf[:n]
}

// put keeps buf, whose capacity must come from bufferCapacity, if its size is suitable and the pool
// then holds at most limit bytes.
func (p *bufferPool) put(buf []byte, limit int) {
	size := cap(buf)
	if size < minPooledBufferBytes || size > maxPooledBufferBytes || p.idleBytes+size > limit {
		return
	}
	if p.idle == nil {
		p.idle = make(map[int][][]byte)
	}
	p.idle[size], p.idleBytes = append(p.idle[size], buf), p.idleBytes+size
}
