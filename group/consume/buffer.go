package consume

import (
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
)

// retainedBufferMultiplier times BufferBytes limits the buffered batches of paused partitions, and
// separately the decompressed batches that are only partly delivered, for paused partitions and for
// the others. They could be dropped and recreated, but a batch takes several turns, and handlers pause
// a busy partition several times per batch.
const retainedBufferMultiplier = 4

// recountBufferedBytes recomputes the bytes that count against BufferBytes. Paused partitions are
// excluded. If they exceed their own limit, their batches are dropped, and fetched again after
// Resume. The caller must hold mu.
func (c *Consumer) recountBufferedBytes() {
	active, paused := 0, 0
	for _, p := range c.partitions {
		switch {
		case !p.paused:
			active += p.bufferedBytes
		case p.bufferedBytes > 0 && (paused+p.bufferedBytes)/retainedBufferMultiplier > c.cfg.BufferBytes:
			p.seekTo(p.nextOffset)
		default:
			paused += p.bufferedBytes
		}
	}
	c.fetch.bufferedBytes = active
}

// addBufferedBytes accounts for a change in the size of p's buffer. The caller must hold mu.
func (c *Consumer) addBufferedBytes(p *partitionState, bytes int) {
	if p.paused {
		chans.Notify(c.checkAllPartitions) // run calls recountBufferedBytes
		return
	}
	c.fetch.bufferedBytes += bytes
}

// isShortBatch reports whether b is delivered within one turn if it is compressed.
func isShortBatch(b log.Batch) bool { return b.Count() <= minTurnRecords }

// mayOpenBatch reports whether there is memory to keep p's first batch decompressed between its turns.
// If not, p waits until another partition has finished its batch. The caller must hold mu.
func (c *Consumer) mayOpenBatch(p *partitionState) bool {
	return c.decompressedBytes/retainedBufferMultiplier < c.cfg.BufferBytes || !c.turns.needsBatchMemory(p)
}

// openBatchForLoop sets rb.reader. It decompresses the batch without holding mu.
func (c *Consumer) openBatchForLoop(rb *readyBatch) {
	reader := dataReader(rb.batch)
	c.mu.Lock()
	defer c.mu.Unlock()
	if rb.partition.generation != rb.partitionGeneration {
		rb.reader = new(log.RecordReader) // the batch has been discarded
		return
	}
	c.setBatchReader(rb.partition, reader)
	rb.reader = rb.partition.reader
}

// setBatchReader keeps the reader of p's first batch until that is delivered. The caller must hold mu.
func (c *Consumer) setBatchReader(p *partitionState, reader log.RecordReader) {
	p.reader = &reader
	p.decompressedBytes = reader.AllocatedBytes()
	p.countedInPoll = 0
	c.addDecompressedBytes(p, p.decompressedBytes)
}

// dropBatchReader releases p's reader, if it has one. The caller must hold mu.
func (c *Consumer) dropBatchReader(p *partitionState) {
	if p.reader != nil {
		p.reader = nil
		c.addDecompressedBytes(p, -p.decompressedBytes)
	}
}

func (c *Consumer) addDecompressedBytes(p *partitionState, bytes int) {
	if !p.suspended() { // otherwise recountDecompressedBytes has excluded p, or is about to
		c.decompressedBytes += bytes
	}
}

// recountDecompressedBytes recomputes c.decompressedBytes. Suspended partitions are excluded. If they
// exceed their own limit, their readers are evicted. The caller must hold mu.
func (c *Consumer) recountDecompressedBytes() {
	active, suspended := 0, 0
	for _, p := range c.partitions {
		switch {
		case p.reader == nil:
		case !p.suspended():
			active += p.decompressedBytes
		case (suspended+p.decompressedBytes)/retainedBufferMultiplier > c.cfg.BufferBytes:
			p.reader = nil
		default:
			suspended += p.decompressedBytes
		}
	}
	if active < c.decompressedBytes {
		chans.Notify(c.wakeDelivery) // see mayOpenBatch
	}
	c.decompressedBytes = active
}
