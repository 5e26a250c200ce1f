package model

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

var mistakeSuite = overlay.Suite{Bugs: mistakes, Search: "-test.run=^TestModel$", Seeds: 30}

func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("service/backup/"+file, old, replacement)
}

// mistakes holds the opposite of each rule of the design. The steps are chosen only to save time.
// With -steps="", the search uses whole lives.
var mistakes = []overlay.Bug{
	{Name: "B1: commits are read after the ends", Rules: "bank", Seed: 1, Flags: "-steps=bank",
		Edits: replace("cut.go", "leaderErr := ", "commits, _ = readCommits(ctx, r); c.Point = describeCluster(r, c.Time, selection, commits); @")},
	{Name: "B1: dead letters are read before wait topics", Rules: "jobs", Seed: 1, Flags: "-steps=dead-letter,dead-letter",
		Edits: replace("cut.go", "return [][]*archive.Topic{", "waiting, dead = dead, waiting; @")},
	{Name: "B1: dead letters are read last", Rules: "jobs", Seed: 1, Flags: "-steps=send-back",
		Edits: replace("cut.go", "return [][]*archive.Topic{", "others, dead = dead, others; @")},
	{Name: "B2: the end of a deposed leader counts", Rules: "jobs", Seed: 1, Flags: "-steps=deposed",
		Edits: replace("cut.go", "st.Epoch != end.epoch", "@ && false")},
	{Name: "B3: no hold", Rules: "sum", Seed: 1, Flags: "-steps=transactions",
		Edits: replace("cut_transactions.go", "for holds := 0; ; {", "return takeCut(ctx, w.router, w.cfg.Topics, older); @")},
	{Name: "B3: a lapsed hold counts", Rules: "sum", Seed: 1, Flags: "-steps=transactions",
		Edits: replace("cut_transactions.go", "slices.Equal(before.responses, after.responses)", "(@ || held)")},
	{Name: "B3: the copy ends at the stable offset", Rules: "sum", Seed: 1, Flags: "-steps=transactions",
		Edits: replace("copy_unstable.go", "case c.log.high == c.log.end", "@ || true")},
	{Name: "B3: open transactions are copied", Rules: "sum", Seed: 1, Flags: "-steps=transactions",
		Edits: replace("copy_unstable.go", "isOpen && first <= b.First()", "@ && false")},
	{Name: "B4: compaction may overtake the cut", Rules: "table", Seed: 1, Flags: "-steps=compaction",
		Edits: replace("copy.go", "r.compactedPastCut = true", "if false { @ }")},
	{Name: "B5: the leader's report of removed tombstones is ignored", Rules: "table", Seed: 1, Flags: "-steps=tombstones",
		Edits: replace("copy.go", "if missed && ", "@ !f.RemovedKnown && ")},
	{Name: "B5: an old leader never removes tombstones", Rules: "table", Seed: 8, Flags: "-steps=tombstones",
		Edits: replace("draft.go", "return retention > 0", "@ && false")},
	{Name: "B6: the log start is ignored", Rules: "records", Seed: 2, Flags: "-steps=overtake,bank",
		Edits: replace("copy.go", "c.skipTo(c.log.start)", "if false { @ }")},
	{Name: "B6: the log start may pass a commit", Rules: "jobs", Seed: 1, Flags: "-steps=trim",
		Edits: replace("draft.go", "if deletedPastCommit(before, d.point)", "@ && false")},
	{Name: "B7: the last batch is not compared", Rules: "records table", Seed: 1, Flags: "-steps=unclean,unclean",
		Edits: replace("copy.go", "p.Tail.Matches(withoutTransaction(f.batches[0]))", "@ || true")},
	{Name: "pruning ignores adoptions", Rules: "verify", Seed: 4, Flags: "-steps=tombstones,topics,rollback",
		Edits: replace("upkeep.go", "adoption <= oldest.Number", "@ || true")},
	{Name: "pruning deletes the uploads for the next point", Rules: "verify result", Seed: 2, Flags: "-steps=offline,late",
		Edits: replace("upkeep.go", "id.Point <= oldest.Number", "(@ || id.Point > newest.Number)")},
	{Name: "pruning drops the last complete point", Rules: "pruning", Seed: 1, Flags: "-steps=offline",
		Edits: replace("upkeep.go", "base, err := u.load(", "for _, h := range fulls { if u.now.Sub(h.Time) >= u.keep { oldest = h } }; @")},
	{Name: "a writer continues the archive of another cluster", Rules: "owner", Seed: 1, Flags: "-steps=rollback",
		Edits: replace("writer.go", "err = w.checkInheritance(own)", "w.lease.validUntil = time.Now().Add(time.Hour)")},
	{Name: "Recover ignores the lease", Rules: "owner", Seed: 1, Flags: "-steps=rivals",
		Edits: replace("recover.go", "s.head.number > 0 && !s.ownsArchive()", "@ && false")},
	{Name: "the cluster ID identifies the owner", Rules: "owner", Seed: 1, Flags: "-steps=rivals",
		Edits: replace("lease.go", "if b.Epoch > newest.Epoch", "@ && false")},
	{Name: "a lost response to Create is taken for success", Rules: "result", Seed: 2, Flags: "-steps=once",
		Edits: replace("writer.go", "w.create(ctx, archive.PointName(p.Number), data)",
			"func(err error) error { if !errors.Is(err, fs.ErrExist) { return nil }; return err }(@)")},
	{Name: "a lost response to Create is taken for another writer's point", Rules: "verify", Seed: 1, Flags: "-steps=once",
		Edits: replace("writer.go", "h.Checksum != p.Checksum", "(@ || true)")},
	{Name: "a lost response to Create is taken for a failure", Rules: "verify", Seed: 1, Flags: "-steps=late",
		Edits: replace("draft.go", "errors.Is(err, errOvertaken)", "@ || err != nil")},
	{Name: "a restore leaves no gap", Rules: "offsets", Seed: 1, Flags: "-steps=loss",
		Edits: replace("restore_plan.go", "t.ends[i] += ", "continue; @")},
	{Name: "the gap follows the restored point only", Rules: "offsets", Seed: 1, Flags: "-steps=loss",
		Edits: replace("restore_plan.go", "raise(cmp.Or(p.head.point, p.point))", "if false { @ }")},
	{Name: "a restore releases its topics before the adoption", Rules: "result owner", Seed: 1, Flags: "-steps=loss,loss",
		Edits: replace("restore_load.go", "return p.adopt(", "_ = p.router.Backups().FinishRestore(ctx, p.mark); @")},
	{Name: "the key index ignores checksums", Rules: "lookup", Seed: 1, Flags: "-steps=traffic,broker,traffic",
		Edits: overlay.Replace("replica/internal/keyindex/run_reader.go", "number != r.verified &&", "false &&")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "steps" {
			for i := range mistakes {
				mistakes[i].Flags = "-steps=" + *onlySteps
			}
		}
	})
	mistakeSuite.Detect(t)
}
