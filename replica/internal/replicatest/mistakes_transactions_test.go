package replicatest

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var transactionBugSuite = overlay.Suite{
	Bugs:   transactionBugs,
	Common: overlay.Replace("replica/internal/local/replica.go", "waitingProducers waitingProducers", "cachedStable, cachedAtEnd log.Offset; @"),
	Search: bugSearch + " -transactions -journal",
	Seeds:  seedsPerBug,
}

const (
	coordinatorFile = "group/txn/coordinator.go"
	requestsFile    = "group/txn/requests.go"
	stallFile       = "group/txn/stall.go"
	tableFile       = "group/coordinator/transactions.go"
	participantFile = "replica/internal/local/transaction.go"
)

// transactionBugs holds the bugs that only runs with [Options.Transactions] can detect.
var transactionBugs = []overlay.Bug{
	{Name: "KAFKA-17754: a late End decides the next transaction", Rules: "I21", Seed: 56, Edits: overlay.Replace(requestsFile,
		"wanted, last := VerdictOf(r.Commit), Unknown", "if r.Bump && r.Producer == c.previous && c.phase == Open { r.Producer = c.producer }; @")},
	{Name: "a late marker decides the next transaction", Rules: "I21", Seed: 8, Edits: overlay.Replace(participantFile,
		"if known && (m.ProducerEpoch < t.ProducerEpoch || m.Serial <= t.LastSerial)", "@ && false")},
	{Name: "Redpanda: a repeated commit is reported as failed", Rules: "I21", Seed: 16, Edits: overlay.Replace(requestsFile,
		"c.bump(wanted)", "@; c.previousVerdict = Aborted")},
	{Name: "Bufstream: a second commit in one epoch is taken for a repetition", Rules: "I21", Seed: 1, Edits: slices.Concat(
		overlay.Replace(requestsFile, "c.serial++", "@; if c.writer == c.producer && c.verdict == Committed { defer func() { c.verdict = Committed }() }"),
		overlay.Replace(requestsFile, "case c.phase == Open:\n\t\tif c.decide(r.Commit)", "case c.phase == Open && last == wanted:\n@"),
	)},
	{Name: "KAFKA-16352: an old completion cancels new markers", Rules: "I21 I23", Seed: 69, Edits: overlay.Replace(coordinatorFile,
		"c.handleMarked(in.Serial)", "in.Serial = c.serial; @")},
	{Name: "a deposed coordinator responds without a barrier", Rules: "I21 I23 I24", Seed: 458, Edits: overlay.Replace(coordinatorFile,
		"c.out.Barrier && len(c.out.Records) == 0", "@ && false")},
	{Name: "a requested barrier is not appended", Rules: "I21 I23 I24", Seed: 458, Edits: overlay.Replace(tableFile,
		"if out.Barrier", "@ && false")},
	{Name: "markers leave before the verdict is committed", Rules: "I21", Seed: 17, Edits: overlay.Replace("group/coordinator/sequencer.go",
		"s.host.SendMarkers(s.end,", "s.host.SendMarkers(0,")},

	{Name: "Redpanda: the stable offset is one too high", Rules: "I22", Seed: 1, Edits: overlay.Replace("log/transactions.go",
		"high = min(high, s.open[0].first)", "return min(high, s.open[0].first+1); @")},
	{Name: "the stable offset trusts an unreplicated marker", Rules: "I22", Seed: 1, Edits: overlay.Replace("log/transactions.go",
		"s.addUnconfirmed(span)", "if false { @ }")},
	{Name: "Bufstream: a size limit hides records", Rules: "I22", Seed: 1, Edits: overlay.Replace("replica/internal/local/visible.go",
		"return batches, len(raw), nil", "if len(raw) > limit && log.Batch(batches).Count() == 0 { return nil, 0, nil }; @")},
	{Name: "an abort survives a truncation", Rules: "I22 I33", Seed: 198, Edits: overlay.Replace("log/truncate.go",
		"if err := l.truncateProducers(end)", "if s := l.producers.transactions; s != nil { defer func() { if t := l.producers.transactions; t != nil { t.aborted = s.aborted } }() }; @")},
	{Name: "retention passes the stable offset", Rules: "I22", Seed: 2, Edits: overlay.Replace("replica/internal/local/retention.go",
		"retention.PolicyOf(t), r.StableOffset()", "@; stable = r.HighWatermark()")},
	{Name: "Redpanda: compaction drops a marker that a replica lacks", Rules: "I22 I23 I33", Seed: 137, Edits: overlay.Replace("log/compact_rewrite.go",
		"r.stats.tombstonesRemovedBelow = max(r.stats.tombstonesRemovedBelow, b.Next())\n\t\treturn r.replaceWithGapFiller", "return r.replaceWithGapFiller(dst, b), nil; @")},
	{Name: "compaction lets an aborted key win", Rules: "I33", Seed: 4, Edits: overlay.Replace("log/compact.go",
		"aborted, err := p.isAborted(b)", "@; aborted = aborted && false")},

	{Name: "KAFKA-14402: a batch follows its abort", Rules: "I23", Seed: 5, Edits: overlay.Replace(participantFile,
		"case p.Join.Serial <= t.LastSerial", "@ && false")},
	{Name: "KAFKA-19999: a repeated marker is refused", Rules: "I23", Seed: 1, Edits: overlay.Replace(participantFile,
		"t, known := r.Log.TransactionOf(m.ProducerID)", "@; if m.Serial <= t.LastSerial { return partition.StaleProducer }")},
	{Name: "Bufstream: a stale stable offset is cached", Rules: "I23", Seed: 1, Edits: overlay.Replace(participantFile, "return min(stable, high)",
		"if r.Log.HasTransactions() { if end := r.Log.End(); end != r.cachedAtEnd { r.cachedStable, r.cachedAtEnd = stable, end }; stable = r.cachedStable }; @")},

	{Name: "a deferred batch overtakes the previous marker", Rules: "I21 I23 I24", Seed: 163, Edits: overlay.Replace(participantFile,
		"case p.DeferJoin && !open && (!known || b.ProducerEpoch() > t.ProducerEpoch):", "case p.DeferJoin && open: return r.abortOrphan(now, t)\n@")},
	{Name: "a late deferred batch reopens its transaction", Rules: "I21 I22 I23", Seed: 13, Edits: overlay.Replace(participantFile,
		"b.ProducerEpoch() > t.ProducerEpoch", "@ || true")},
	{Name: "a commit marks only the partitions that have joined", Rules: "I21", Seed: 8, Edits: overlay.Replace(requestsFile,
		"case len(r.Unjoined) == 0, ", "case c.phase == Open: \n@")},
	{Name: "an End replaces a transaction that lacks markers", Rules: "I21 I23", Seed: 845, Edits: overlay.Replace(requestsFile,
		"case c.phase == Decided:\n\t\treturn nil\n\tcase !r.Bump", "case c.phase == Decided: c.phase, c.participants, c.isParticipant = Idle, nil, nil; c.join(r.Unjoined, 0)\n@")},
	{Name: "a partition aborts what an End may still name", Rules: "I21", Seed: 8, Edits: overlay.Replace(requestsFile,
		"case !mayBeNamed:", "case c.phase == Open:\n@")},
	{Name: "the transaction of a dead owner never joins", Rules: "I23", Seed: 510, Edits: overlay.Replace(requestsFile,
		"c.join([]Participant{r.Participant}, r.AgeMs)", "if false { @ }; return ResolveResponse{Code: partition.TransactionCompleting}")},
	{Name: "an unjoined transaction times out, but can still commit", Rules: "I21", Seed: 8, Edits: overlay.Replace(stallFile,
		"c.bump(Aborted)", "if false { @ }")},
	{Name: "readers pass an abort marker that is not committed", Rules: "I21 I22", Seed: 1, Edits: overlay.Replace(participantFile,
		"if !final", "@ && false")},
	{Name: "readers pass the commit marker of a reused epoch", Rules: "I22", Seed: 1, Edits: overlay.Replace(coordinatorFile,
		"EndsEpoch = c.writer != c.producer", "@ || c.verdict == Committed")},
	{Name: "readers pass an open transaction behind a commit", Rules: "I21 I22", Seed: 1, Edits: overlay.Replace(participantFile,
		"if open := r.Log.OpenTransactions(); len(open) > 0", "@ && false")},
	{Name: "the readers' limit survives a change of leader", Rules: "I21 I22", Seed: 203, Edits: overlay.Replace(participantFile,
		"t.decidedBelow.Store(0)", "if false { @ }")},
	{Name: "retention passes a marker that is not committed", Rules: "I22", Seed: 384, Edits: overlay.Replace("replica/internal/local/retention.go",
		"p, stable := ", "p, stable := retention.PolicyOf(t), r.readableOffsetAt(r.HighWatermark()); _, _ = ")},
	{Name: "a marker counts as committed once it is readable", Rules: "I21 I23", Seed: 261, Edits: overlay.Replace(coordinatorFile,
		"c.handleReadable(in.Serial)", "@; c.handleMarked(in.Serial)")},

	{Name: "a readable commit allows deferral for ever", Rules: "I46", Seed: 4, Edits: overlay.Replace(stallFile,
		"c.Completing(c.now) && !c.now.Before(c.suspectUntil)", "@ || c.readable")},
	{Name: "a transaction waits behind old markers until its timeout", Rules: "I46", Seed: 23, Edits: overlay.Replace(requestsFile,
		"case c.markersStalled()", "@ && false")},
	{Name: "an abort waits behind old markers", Rules: "I46", Seed: 4, Edits: overlay.Replace(requestsFile,
		"!r.Commit && c.markersOverdue(c.now)", "@ && false")},
	{Name: "a transaction behind old markers is not listed", Rules: "I46", Seed: 7, Edits: overlay.Replace(requestsFile,
		"c.enqueue(r)", "if false { @ }")},

	{Name: "KAFKA-19367: the epoch rises twice", Rules: "I24", Seed: 1, Edits: overlay.Replace(requestsFile,
		"\t\tc.decide(false)\n", "@if true { c.bump(Aborted); defer func() { c.previous = r.Previous }() }\n")},
	{Name: "KAFKA-18660: the epoch overflows", Rules: "I24", Seed: 2, Edits: overlay.Replace(coordinatorFile,
		"c.producer.Epoch >= c.cfg.LastEpoch", "@ && !(c.phase == Decided)")},
	{Name: "KAFKA-9666: the epoch rises without its record", Rules: "I24", Seed: 24, Edits: overlay.Replace(requestsFile,
		"c.owner, c.home, c.client, c.timeoutMs = r.Owner, r.Home, r.Client, r.TimeoutMs", "@; if c.phase == Idle && c.serial > 0 { c.stateChanged = false }")},
	{Name: "KAFKA-12152: an idle partition keeps its sequence", Rules: "I24", Seed: 4, Edits: overlay.Replace("partition/window/window.go",
		"w.nextBatchID = BatchID{ID: id, Epoch: epoch}", "if w.nextBatchID.ID == id && w.nextBatchID.Epoch+1 < epoch { w.nextBatchID.Epoch = epoch; return }; @")},
}

func TestMistakesInTransactionsApplyToTheSource(t *testing.T) { transactionBugSuite.CheckEdits(t) }

func TestMistakesInTransactionsAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	transactionBugSuite.Detect(t)
}
