package consume

import "slices"

// retainFactor times BufferBytes limits the buffered batches of paused partitions, and separately
// the decompressed batches that Poll has not finished. Both could be dropped and recreated, but
// handlers pause a busy partition several times per batch, and should not refetch or decompress the
// batch each time.
const retainFactor = 4

// recountBuffered recomputes the bytes that count against BufferBytes. Paused partitions are
// excluded. If they exceed their own limit, their batches are dropped, and fetched again after
// Resume. The caller must hold mu.
func (c *Consumer) recountBuffered() {
	active, paused := 0, 0
	for _, p := range c.partitions {
		switch {
		case !p.paused:
			active += p.bufferedBytes
		case p.bufferedBytes > 0 && (paused+p.bufferedBytes)/retainFactor > c.cfg.BufferBytes:
			p.moveTo(p.nextOffset)
		default:
			paused += p.bufferedBytes
		}
	}
	c.fetch.bufferedBytes = active
}

// addBuffered accounts for a change in the size of p's buffer. The caller must hold mu.
func (c *Consumer) addBuffered(p *partitionState, bytes int) {
	if p.paused {
		signal(c.checkAll) // run calls recountBuffered
		return
	}
	c.fetch.bufferedBytes += bytes
}

// openReader starts decoding p's first batch for Poll. If other partitions hold too much
// decompressed data, the newest of their readers are evicted first. The caller must hold mu.
func (c *Consumer) openReader(p *partitionState) {
	held := 0
	c.decompressed = slices.DeleteFunc(c.decompressed, func(other *partitionState) bool {
		if other.reader == nil || other.removed || (held+other.decompressedBytes)/retainFactor > c.cfg.BufferBytes {
			other.reader = nil
			return true
		}
		held += other.decompressedBytes
		return false
	})
	reader := p.buffer[0].Reader()
	p.reader, p.decompressedBytes = &reader, reader.Allocated()
	if p.decompressedBytes > 0 {
		c.decompressed = append(c.decompressed, p)
	}
}
