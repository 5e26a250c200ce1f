package consume

import "slices"

// retainFactor times BufferBytes bounds the batches of paused partitions, and separately the
// decompressed batches that Poll has left unfinished. Both can be produced again, but handlers pause
// a busy partition several times per batch, and should not fetch or decompress it each time.
const retainFactor = 4

// recount recomputes the bytes that count against BufferBytes. Paused partitions do not count. If
// they exceed their own limit, they lose their batches, and fetch them again after Resume. The
// caller holds mu.
func (c *Consumer) recount() {
	active, paused := 0, 0
	for _, p := range c.parts {
		switch {
		case !p.paused:
			active += p.bytes
		case p.bytes > 0 && (paused+p.bytes)/retainFactor > c.cfg.BufferBytes:
			p.jump(p.next)
		default:
			paused += p.bytes
		}
	}
	c.fetching.ahead = active
}

// charge accounts for a change in the size of p's buffer. The caller holds mu.
func (c *Consumer) charge(p *part, bytes int) {
	if p.paused {
		signal(c.kick) // for recount
		return
	}
	c.fetching.ahead += bytes
}

// openReader starts to decode p's first batch for Poll. If other partitions hold too much
// decompressed data, the newest of their readers are evicted first. The caller holds mu.
func (c *Consumer) openReader(p *part) {
	held := 0
	c.inflated = slices.DeleteFunc(c.inflated, func(other *part) bool {
		if other.reader == nil || other.gone || (held+other.inflated)/retainFactor > c.cfg.BufferBytes {
			other.reader = nil
			return true
		}
		held += other.inflated
		return false
	})
	reader := p.buffer[0].Reader()
	p.reader, p.inflated = &reader, reader.Allocated()
	if p.inflated > 0 {
		c.inflated = append(c.inflated, p)
	}
}
