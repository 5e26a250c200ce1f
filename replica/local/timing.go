package local

import "github.com/samsalog/samsa/log"

// A FlushTimer is a [Host] that measures flush latency.
type FlushTimer interface {
	// Flushing is called before a flush, and done after it. Flushes may overlap.
	Flushing() (done func())
}

// timedFlush flushes the log. If there is unflushed data and the host is a [FlushTimer], the flush
// is timed.
func (c *Replica) timedFlush() (log.Offset, error) {
	if t, ok := c.host.(FlushTimer); ok && c.Log.Flushed() < c.Log.End() {
		defer t.Flushing()()
	}
	return c.Log.Flush()
}
