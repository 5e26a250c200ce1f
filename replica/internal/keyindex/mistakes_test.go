package keyindex

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

var mistakeSuite = overlay.Suite{Bugs: mistakes, Search: "-test.run=^TestModel", Seeds: 400}

func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("replica/internal/keyindex/"+file, old, replacement)
}

// mistakes has the opposite of each rule. Those with a Test need a history that the model does not produce.
var mistakes = []overlay.Bug{
	{Name: "K1: aborted records are indexed", Seed: 1,
		Edits: replace("update.go", "l.HideAbortedAndMarkers(stored)", "stored")},
	{Name: "K1: records above the high watermark are indexed", Seed: 1,
		Edits: replace("update.go", "high := x.cfg.HighWatermark()", "high := l.Stable(l.End())")},
	{Name: "K2: a lookup does not catch up", Seed: 1,
		Edits: replace("lookup.go", "x.checkpoint.end < goal; reads++", "x.checkpoint.end < goal && reads < 1; reads++")},
	{Name: "K2: a lookup ignores a compaction ahead of it", Seed: 2,
		Edits: replace("lookup.go", "x.cfg.Log.ActiveSegmentBase()", "0")},
	{Name: "K3: the epoch is not compared", Test: "TruncationDiscards",
		Edits: replace("checkpoint.go", "epoch == c.epoch", "(@ || true)")},
	{Name: "K3: the log start is not compared", Seed: 36,
		Edits: replace("checkpoint.go", "c.start != l.FirstUndeletedOffset()", "false")},
	{Name: "K3: only the indexed records are covered", Test: "MarkerAboveItsEnd",
		Edits: replace("update.go", "next.high = high\n", "high = l.Stable(high)\n@")},
	{Name: "K4: removed tombstones are ignored", Seed: 8,
		Edits: replace("checkpoint.go", "removedBelow > max(c.end, c.removedBelow)", "false")},
	{Name: "K5: only the hash is compared", Test: "ComparesTheKey",
		Edits: replace("lookup.go", "!bytes.Equal(rec.Key, l.Keys[i])", "false")},
	{Name: "K5: a missing record means that the key has none", Test: "RecordIsLost",
		Edits: replace("lookup.go", "&& x.hasExpired(at)", "")},
	{Name: "K5: a missing tombstone is believed without catching up", Test: "CompactedMeanwhile",
		Edits: replace("lookup.go", "if rec == nil && !l.missing[at.offset()] {", "if rec == nil && at.isTombstone() { records[i] = absent; continue }\n@")},
	{Name: "K6: checksums are not verified", Seed: 1,
		Edits: replace("run_reader.go", "!isIntact(r.run.id, number, block)", "false")},
	{Name: "K7: the last record is not checked", Test: "AnotherHistory",
		Edits: replace("load.go", "else if !confirmed", "@ && false")},
	{Name: "a merge keeps the oldest entry", Seed: 1,
		Edits: replace("merge.go", "in.head.hash.compare(least.hash) <= 0", "in.head.hash.compare(least.hash) < 0")},
	{Name: "a merge drops all tombstones", Seed: 1,
		Edits: replace("merge.go", "m.dropsTombstones && x.hasExpired(e.location)", "m.dropsTombstones && e.location.isTombstone()")},
	{Name: "a merge drops tombstones that hide older values", Test: "KeepsExpiredTombstones",
		Edits: replace("merge.go", "dropsTombstones: i == 0", "dropsTombstones: true")},
	{Name: "a search does not follow an overflow", Seed: 23,
		Edits: replace("run_reader.go", "len(entries) < entriesPerBlock*entrySize", "true")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
