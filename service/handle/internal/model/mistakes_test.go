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

// mistakes holds bugs in package handle, and in the code that it relies on.
var mistakes = []overlay.Bug{
	{Name: "an ordinary commit passes uncommitted output", Rules: "once",
		Edits: replace("commit_gate.go", "!g.hasUncommittedOutput() && ", "")},
	{Name: "a tombstone precedes the output of its job", Rules: "once",
		Edits: replace("outbox.go", "s.window.HoldTombstones()", "")},
	{Name: "a tombstone follows the output of its job", Rules: "once",
		Edits: replace("outbox_transaction.go", "tombstones := s.window.TakeTombstones()", "tombstones := t.tombstones[:0]")},
	{Name: "a failed batch keeps its output", Rules: "failed",
		Edits: replace("batch.go", "len(succeeded) == len(batch) &&", "len(succeeded) > 0 &&")},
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
		Edits: replace("wait_log_follow.go", "f.tail.Read(ctx, end, 0, f.apply) == nil && ", "")},
	{Name: "a mirror ignores tombstones", Rules: "once order",
		Edits: overlay.Replace("service/internal/backlog/mirror.go", "m.jobs.remove(e.At)", "")},
	{Name: "a commit overwrites a later value in memory", Rules: "exact", Flags: "-test.run=^TestStateModel$",
		Edits: overlay.Replace("service/internal/keystate/store.go", "if !e.dirty {", "if true {")},
	{Name: "a key is handled outside its home partition", Rules: "exact", Flags: "-test.run=^TestStateModel$",
		Edits: replace("state_attempt.go", "!ok || home.Partition != number", "!ok")},
	{Name: "a new owner reads the state only up to the end that a leader reports", Rules: "exact", Test: "StaleLeader",
		Edits: overlay.Replace("service/internal/keystate/read.go", "barrier.Offset+1", "min(barrier.Offset, -1)")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
