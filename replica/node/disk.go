package node

import (
	"fmt"

	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/diskadmission"
)

func partitionDirName(topic string, p partition.PartitionID) string {
	return fmt.Sprintf("%s-%d", topic, p)
}

// logDataDirEvent logs an event of the data directory.
func (n *Node) logDataDirEvent(e datadir.Event) {
	switch e.Kind {
	case datadir.Opened:
		if e.Err != nil {
			n.logger.Warn("copy found damaged; it serves nothing until it is repaired", "dir", e.Path, "error", e.Err)
		} else if e.Recovery.Lost {
			n.logger.Warn("log found with an incomplete last write", "dir", e.Path, "end", e.Log.End())
		}
	case datadir.Unlabelled:
		n.logger.Warn("copy found without a readable label; it serves nothing until it is repaired", "dir", e.Path, "error", e.Err)
	case datadir.Missing:
		n.logger.Warn("copy found missing; it serves nothing until it is repaired", "dir", e.Path, "error", e.Err)
	case datadir.ListUnreadable:
		n.logger.Warn("list of copies found unreadable", "broker", n.self, "error", e.Err)
	case datadir.Repaired:
		n.logger.Warn("copy repaired", "dir", e.Path, "end", e.Log.End())
	case datadir.Discarding:
		n.logger.Warn("copy quarantined; rebuilt from the leader", "broker", n.self, "dir", e.Path, "error", e.Err)
	case datadir.Removing:
		n.logger.Info("replica removed", "broker", n.self, "dir", e.Path, "partition", e.ID)
	case datadir.CloseFailed:
		n.logger.Warn("removed replica failed to close", "dir", e.Path, "error", e.Err)
	case datadir.LogTailBackedUp:
		n.logger.Error("leader lacks committed records; they are saved in a file", "broker", n.self, "file", e.Path)
	case datadir.Discarded, datadir.Removed:
	}
}

// logConfig returns the configuration for a replica's log. The topic's MaxBatchBytes may change, so
// the replica checks that limit rather than the log.
func (n *Node) logConfig(t partition.TopicConfig) log.Config {
	c := log.Config{
		SegmentBytes: t.SegmentBytes, MaxBatchBytes: partition.LargestBatch,
		Memory: n.tailCache, Flushes: n.flushLimit, Files: n.fileLimit, Space: n.diskSpace,
		UseReservedDiskSpace: diskadmission.UsesReserve(t.Name),
	}
	if n.cfg.InMemory {
		c.ZerosAhead = -1
		c.SegmentBytes = min(c.SegmentBytes, n.eviction.maxSegmentBytes)
		if t.Name == control.OffsetsTopic {
			c.Space = nil // see checkMemoryForCommit
		}
	} else if n.cfg.DiskLimit > 0 { // space is freed in whole segments, and compaction copies one
		c.SegmentBytes = min(c.SegmentBytes, n.cfg.DiskLimit/32)
	}
	return c
}

// maxConcurrentDiskCalls limits the goroutines that open, create, close or remove replicas at the
// same time. More would gain little throughput.
const maxConcurrentDiskCalls = 16

// concurrentForEachOrNil returns the value for datadir.Config.Each. It is nil for an in-memory file
// system, where concurrency gains nothing.
func concurrentForEachOrNil(inMemory bool) func(n int, do func(i int)) {
	if inMemory {
		return nil
	}
	return forEachConcurrently
}

// forEachConcurrently calls do with 0 to n-1, at most maxConcurrentDiskCalls at a time, and waits
// for all calls to return.
func forEachConcurrently(n int, do func(i int)) { parallel.ForEach(n, maxConcurrentDiskCalls, do) }
