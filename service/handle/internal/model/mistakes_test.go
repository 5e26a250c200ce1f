package model

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

var mistakeSuite = overlay.Suite{Bugs: mistakes, Search: "-test.run=^TestModel$", Seeds: 100}

func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("service/handle/"+file, old, replacement)
}

func replaceInState(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("service/internal/keystate/"+file, old, replacement)
}

const (
	searchState   = "-test.run=^TestStateModel$"
	searchOrdered = "-test.run=^TestOrderedBatchModel$"
)

// mistakes holds bugs in package handle, and in the code that it relies on.
var mistakes = []overlay.Bug{
	{Name: "an ordinary commit passes uncommitted output", Rules: "once",
		Edits: replace("commit_gate.go", "!g.hasUncommittedOutput() && ", "")},
	{Name: "a tombstone precedes the output of its job", Rules: "once",
		Edits: replace("outbox.go", "s.window.HoldTombstones()", "")},
	{Name: "a tombstone follows the output of its job", Rules: "once",
		Edits: replace("outbox_transaction.go", "tombstones := s.window.TakeTombstones()", "tombstones := t.tombstones[:0]")},
	{Name: "a failed batch keeps its output", Rules: "failed",
		Edits: replace("batch_call.go", "if slices.ContainsFunc(c.passed, func(e *batchEntry) bool { return e.res.failed }) {",
			"if !slices.ContainsFunc(c.passed, func(e *batchEntry) bool { return !e.res.failed }) {")},
	{Name: "ordered: a result counts behind a failed record", Rules: "overtake", Flags: searchOrdered,
		Edits: replace("batch_ordered_results.go", "staysOpen := res.failed && !res.letterWritten && !e.isCanceled()",
			"staysOpen := res.failed && !res.letterWritten && !e.isCanceled()\nfor staysOpen && len(key) > i+1 && key[len(key)-1].res.isPlainSuccess() {\n"+
				"last := key[len(key)-1]\nlast.partition.window.Cancel(now, last.item.Record.Offset, nil)\nw.putBack(key[len(key)-1:], 1)\nkey = key[:len(key)-1]\n}")},
	{Name: "ordered: an error of the whole call counts for each record", Rules: "innocent", Flags: searchOrdered,
		Edits: replace("batch_ordered_results.go", " || e.res.failsWholeCall() {", " {")},
	{Name: "ordered: a failed call is not split", Rules: "overtake stalled", Flags: searchOrdered,
		Edits: replace("batch_ordered_results.go", "(callSize+1)/2", "callSize")},
	{Name: "ordered: a key continues behind a record that is not decoded", Rules: "early", Flags: searchOrdered,
		Edits: replace("batch_call.go", "keyHasStopped = !e.passed && !e.res.isPlainSuccess()", "")},
	{Name: "ordered: a success counts without its output", Rules: "once", Flags: searchOrdered,
		Edits: replace("batch_ordered_results.go", "e.res = resultNotStarted\n", "continue\n")},
	{Name: "a dropped partition accepts output", Rules: "once stalled",
		Edits: replace("outbox.go", "return a.partition.isGone()", "return false")},
	{Name: "an unknown outcome is not resolved", Rules: "once",
		Edits: replace("outbox_commit.go", "if c.inDoubt {\n\t\terr =", "if false {\n\t\terr =")},
	{Name: "a forgotten transaction is repeated", Rules: "once",
		Edits: replace("outbox_commit.go", "case errors.Is(err, samsa.ErrOutcomeUnknown), ", "case ")},
	{Name: "a forgotten transaction counts as committed", Rules: "once",
		Edits: replace("outbox_commit.go", "if err == nil {\n\t\t\tif stalled", "if err == nil || !c.inDoubt && errors.Is(err, samsa.ErrOutcomeUnknown) {\n\t\t\tif stalled")},
	{Name: "partitions continue after their output was discarded", Rules: "once",
		Edits: replace("outbox.go", "o.dropPartition(s)\n\t}\n\tfor _, tp := range kept {", "s.ownership = owned\n\t}\n\tfor _, tp := range kept[:0] {")},
	{Name: "a reload does not read its records again", Rules: "once stalled",
		Edits: replace("reload.go", "_ = r.consumer.Seek(l.placeholder.tp, l.position.Offset)", "")},
	{Name: "output is committed in reverse", Rules: "order",
		Edits: replace("send.go", "slices.Reverse(recs[start:])", "_ = start")},
	{Name: "a lost partition keeps its output", Rules: "once stalled",
		Edits: replace("assignment.go", "if s.commits.hasUncommittedOutput() {", "if false {")},
	{Name: "a transaction does not check its assignment", Rules: "once", Test: "LostPartition",
		Edits: replace("outbox_commit.go", "if c.outbox.isDiscarded(t) {", "if false {")},
	{Name: "a transaction does not fence a late ordinary commit", Rules: "once", Test: "LateOrdinary",
		Edits: overlay.Replace("group/transaction.go", "if r.Sequence != 0 {", "if false {")},
	{Name: "an ordinary commit outlives its partition", Rules: "once", Test: "NotRetried",
		Edits: replace("commit.go", "s.cancelCommit(samsa.ErrNotAssigned)", "")},
	{Name: "a held commit follows a transaction", Rules: "once", Test: "HeldCommit",
		Edits: replace("commit_gate.go", "g.held = nil // it is older", "// it is older")},
	{Name: "a new owner does not read the entries that its mirror lacks", Rules: "once order stalled",
		Edits: replace("wait_log_follow.go", " && f.tail.Read(ctx, end, f.apply) == nil", "")},
	{Name: "a mirror ignores tombstones", Rules: "once order",
		Edits: overlay.Replace("service/internal/backlog/mirror.go", "m.jobs.remove(e.At)", "")},
	{Name: "a dead letter precedes the commit of its intent", Rules: "outcome",
		Edits: replace("dead_letter_intent.go", "case !w.committer.awaitCommit(ctx, s):", "case false:")},
	{Name: "a dead letter from before the intent counts", Rules: "outcome", Test: "EarlierDeadLetter",
		Edits: replace("dead_letter_intent.go", "From: w.ids.topicEnd()}", "From: min(w.ids.topicEnd(), 0)}")},
	{Name: "a new owner does not wait for a dead letter in flight", Rules: "outcome", Test: "LateDeadLetter",
		Edits: replace("dead_letter_intent.go", "case wait > 0:", "case false:")},
	{Name: "a commit overwrites a later value in memory", Rules: "exact", Flags: searchState,
		Edits: replaceInState("store.go", "if !e.dirty {", "if s.set(e, &recs[i]); !e.dirty {")},
	{Name: "a key is handled outside its home partition", Rules: "exact", Flags: searchState,
		Edits: replace("state_attempt.go", "!ok || home.Partition != number", "!ok")},
	{Name: "a new owner reads the state only up to the end that a leader reports", Rules: "exact", Test: "StaleLeader",
		Edits: replaceInState("read.go", "barrier.Offset+1", "min(barrier.Offset, -1)")},
	{Name: "V1: a new owner counts the keys before its barrier is stable", Rules: "exact", Test: "UnstableCommits",
		Edits: replaceInState("read.go", "MinOffset: barrier.Offset + 1, ", "")},
	{Name: "V2: a lookup has no minimum offset", Rules: "exact", Test: "UnstableCommits",
		Edits: replaceInState("read.go", "MinOffset: minOffset", "MinOffset: 0 * minOffset")},
	{Name: "V2: a lookup waits only for the barrier", Rules: "exact", Test: "UnstableCommits",
		Edits: replaceInState("store_index.go", "x.minOffset = max(x.minOffset, v.offset+1)", "")},
	{Name: "V3: a response is discarded only while the write is cached", Rules: "exact", Test: "LateLookup",
		Edits: replaceInState("store_index.go", "if x.resolve(m, e.record, nil) {", "if x.resolve(m, e.record, nil); s.entries != nil && s.entries[m.hash] == nil {")},
	{Name: "V4: inherited keys are taken for absent", Rules: "exact", Flags: searchState,
		Edits: replaceInState("store.go", "s.index.uncachedKeys == 0 && ", "")},
	{Name: "V4: a receipt is taken for absent while all values are cached", Rules: "exact", Test: "FindsAReceipt",
		Edits: replaceInState("store.go", " && !IsReserved(key)", "")},
	{Name: "V5: a tombstone is taken for the absence of a receipt", Rules: "exact", Flags: searchState,
		Edits: replaceInState("read.go", "return rec.Key != nil, err", "return rec.Value != nil, err")},
	{Name: "V6: a lookup drops the headers", Rules: "exact", Flags: searchState,
		Edits: replaceInState("read.go", " Headers: found.Headers,", "")},
	{Name: "V7: a reader routes by the topic's partition count", Rules: "read", Flags: searchState,
		Edits: replaceInState("reader.go", "next.partitions = c.Partitions", "next.partitions = len(b.state.Partitions)")},
	{Name: "a reader has no minimum offset", Rules: "read", Test: "UnstableCommits",
		Edits: replaceInState("reader.go", ", MinOffset: cluster.HighWatermark", ", MinOffset: 0 * cluster.HighWatermark")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
