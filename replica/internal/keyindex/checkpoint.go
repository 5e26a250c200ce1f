package keyindex

import "github.com/samsalog/samsa/log"

// A checkpoint says how far the index has read, and identifies the log that it has read.
type checkpoint struct {
	history    bool       // Config.History
	start, end log.Offset // the index covers these offsets

	high  log.Offset // a high watermark that covers the markers of all transactions below end
	epoch log.Epoch  // the leader epoch of the offset before high

	removedBelow log.Offset // the log's RemovedBelow after the last read

	last          entry // of the last record with a key; zero if there is none
	lastTimestamp int64
}

// emptyCheckpoint returns the checkpoint from which the log is indexed anew.
func (x *Index) emptyCheckpoint() checkpoint {
	l := x.cfg.Log
	start := l.FirstUndeletedOffset()
	return checkpoint{history: x.cfg.History, start: start, end: start, high: start, epoch: log.NoEpoch, removedBelow: l.RemovedBelow()}
}

// sharesHistory implements rule K3.
func (c *checkpoint) sharesHistory(l *log.Log) bool {
	start := l.FirstUndeletedOffset()
	if !c.allowsStart(start) {
		return false
	}
	epoch, exists := l.EpochAt(c.high - 1)
	return c.high == start || exists && epoch == c.epoch
}

// allowsStart reports whether c can belong to a log with that start.
func (c *checkpoint) allowsStart(start log.Offset) bool {
	if c.history {
		return c.start <= start && start <= c.end
	}
	return c.start == start
}

// missesTombstones implements rule K4, given the log's current RemovedBelow.
func (c *checkpoint) missesTombstones(removedBelow log.Offset) bool {
	return removedBelow > max(c.end, c.removedBelow)
}

// holds reports whether the index can continue from c.
func (c *checkpoint) holds(l *log.Log) bool {
	return c.sharesHistory(l) && !c.missesTombstones(l.RemovedBelow())
}
