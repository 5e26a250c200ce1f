package replica

import "time"

// This file detects that many partitions are active; see rule 9 of [FetchScheduler].

// manyActiveTimeout is how long the active partitions count as many after they last were. It keeps
// a short stall from moving all of them to full fetches and back.
const manyActiveTimeout = 2 * time.Second

// An activePartitionCounter counts the distinct partitions that have updates, in windows of
// partitionIdleTimeout. The zero value has seen none.
type activePartitionCounter struct {
	windowStart time.Time
	count       int
	manyUntil   time.Time
}

// record counts an update. countedIn belongs to the partition, and holds the start of the last
// window that counted it. A threshold of zero is never reached.
func (c *activePartitionCounter) record(now time.Time, countedIn *time.Time, threshold int) {
	if now.Sub(c.windowStart) >= partitionIdleTimeout {
		c.windowStart = now
		c.count = 0
	}
	if countedIn.Equal(c.windowStart) {
		return
	}
	*countedIn = c.windowStart
	c.count++
	if c.count == threshold {
		c.manyUntil = now.Add(manyActiveTimeout)
	}
}

// hasMany reports whether a recent window has reached the threshold.
func (c *activePartitionCounter) hasMany(now time.Time) bool { return now.Before(c.manyUntil) }
