package storage

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var roundMistakes = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "every durability uses the journal", Test: "ReplicatedTopic",
		Edits: overlay.Replace("replica/datadir/journal.go", "topic.Durability == partition.Synced", "true")},
	{Name: "a round is not committed", Test: "SurviveKill",
		Edits: overlay.Replace("log/journal/round.go", "j.commit(&r.frame)", "true, error(nil)")},
	{Name: "each log has a frame of its own", Test: "ShareFsyncs",
		Edits: overlay.Replace("log/journal/round.go", "m == nil || !m.log.CanCommit()", "true")},
	{Name: "buffers have no deadline", Test: "ShareFsyncs",
		Edits: overlay.Replace("replica/node/journal.go", "n.workers.Go(n.writeBuffersAfterDelay)", "")},
	{Name: "buffers need no pledge", Test: "NeverExceed",
		Edits: overlay.Replace("replica/internal/diskspace/pledge.go", "r.bufferSpace.Load()-max(lent, 0)", "1<<40+lent")},
	{Name: "late writes do not borrow", Test: "BorrowFromReserve",
		Edits: overlay.Replace("log/space.go", "s.pledger.Redeem(err, int64(n), share, write)", "err")},
	{Name: "pledged space is lent to others", Test: "FailedLateWritesLoseNothing",
		Edits: overlay.Replace("replica/internal/diskspace/reserve.go", "r.held.Load() - r.pledged.Load() -", "r.held.Load() -")},
	{Name: "a failed late write drops the buffer", Test: "FailedLateWritesLoseNothing",
		Edits: overlay.Replace("log/write_buffer.go", "err != nil || l.state.closed {", "l.state.closed {")},
	{Name: "a sync skips the buffer", Test: "FailedLateWritesLoseNothing",
		Edits: overlay.Replace("log/flush.go", "err := l.drainWriteBuffer(lateWriteShare)", "err := error(nil)")},
	{Name: "a log that is closed unwritten gives up its pledge", Test: "FailedLateWritesLoseNothing",
		Edits: overlay.Replace("log/write_buffer.go", "!l.journal.closedUnsynced", "true")},
	{Name: "a failed flush is not repeated", Test: "SendsResume",
		Edits: overlay.Replace("replica/internal/local/flush.go", "r.retryFlushLater(err)", "")},
	{Name: "retention waits for the buffer", Test: "RetentionFrees",
		Edits: overlay.Replace("log/retain.go", "l.deleteFullSegmentsAfter(err, off, first)", "err")},
	{Name: "every append runs on its caller", Test: "HungDisk",
		Edits: overlay.Replace("replica/node/append.go", "case r.env.flushEveryAppend:", "case r.env.flushEveryAppend || o.Acks == 0 && len(o.Batch) > 20<<10:")},
	{Name: "a test's fault does not stop the buffering", Test: "AppliesToNextSend",
		Edits: overlay.Replace("replica/node/disk_reserve.go", "reserve.Suspend = watch", "_ = watch")},
	{Name: "a buffered append does not count as a use of the files", Test: "KeepTheirFiles",
		Edits: overlay.Replace("log/append.go", "l.fileLimitFS.markRecentlyUsed()", "")},
	{Name: "a hot log is synced only by the checkpoint", Test: "CheckpointOnSlowDisk",
		Edits: overlay.Replace("log/journal/member.go", "if !hot ||", "if !hot || true ||")},
	{Name: "a removed log stays in the journal", Test: "DeletedTopic",
		Edits: overlay.Replace("replica/datadir/remove.go", "journal.LogRemoved(d.journal, u.Path)", "_ = journal.LogRemoved")},
	{Name: "buffers are written one after another", Test: "HungSegment",
		Edits: overlay.Replace("log/journal/late_writes.go", "j.cfg.Each(len(logs), func(i int) { errs[i] = logs[i].WriteBuffer() })",
			"for i := range logs { errs[i] = logs[i].WriteBuffer() }")},
}}

func TestRoundMistakesApplyToTheSource(t *testing.T) { roundMistakes.CheckEdits(t) }

func TestRoundMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	roundMistakes.Detect(t)
}
