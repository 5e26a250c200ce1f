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
		Edits: replace("lookup.go", "c.end < goal; reads++", "c.end < goal && reads < 1; reads++")},
	{Name: "K2: a lookup ignores a compaction ahead of it", Seed: 2,
		Edits: replace("lookup.go", "x.cfg.Log.ActiveSegmentBase()", "0")},
	{Name: "K3: the epoch is not compared", Test: "TruncationDiscards",
		Edits: replace("checkpoint.go", "epoch == c.epoch", "(@ || true)")},
	{Name: "K3: the log start is not compared", Seed: 36,
		Edits: replace("checkpoint.go", "return c.start == start", "return true")},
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
	{Name: "K8: a merge that does not fit stops the update", Seed: 13,
		Edits: replace("update.go", "!log.NoRoom(mergeErr)", "true")},
	{Name: "K8: a flush that does not fit is repeated at once", Seed: 2,
		Edits: replace("update.go", "x.shortage.excludes(entries)", "false")},
	{Name: "K8: a run that did not fit is never retried", Seed: 1,
		Edits: replace("shortage.go", "x.shortage = shortage{}", "")},
	{Name: "K8: a partial run stays on the disk", Seed: 5,
		Edits: replace("run_writer.go", `w.path != ""`, "false")},
	{Name: "K9: a lookup ignores its scan", Seed: 8,
		Edits: replace("lookup.go", "scanned[hashes[i]], x.recent[hashes[i]]", "x.recent[hashes[i]], scanned[hashes[i]]")},
	{Name: "K9: a key joins a scan that has started", Test: "ShareAScan",
		Edits: replace("scan.go", "!unfinished[n-1].started", "true")},
	{Name: "K9: a finished scan does not catch up", Seed: 15,
		Edits: replace("scan.go", "x.catchUp(&s.checkpoint,", "x.catchUp(&checkpoint{end: 1 << 62},")},
	{Name: "K9: a finished scan survives a truncation", Test: "ScanIsRepeatedAfter",
		Edits: replace("scan.go", "s.checkpoint.holds(x.cfg.Log)", "true")},
	{Name: "K9: a scan survives the runs that it continues", Test: "ScanIsRepeatedAfter",
		Edits: replace("index.go", "x.unsavedBytes = 0\n\tx.dropScans()", "x.unsavedBytes = 0")},
	{Name: "K9: finished scans accumulate", Seed: 8,
		Edits: replace("scan.go", "len(x.keyScans) == maxKeyScans", "false")},
	{Name: "K10: a count keeps all keys in memory", Seed: 87,
		Edits: replace("scan_count.go", "len(s.locations) > maxKeys", "@ && false")},
	{Name: "K10: passes may end with different records", Test: "CountIsUnknown",
		Edits: replace("scan_count.go", "c.counted.last != s.checkpoint.last", "false")},
	{Name: "K10: a count survives a write", Seed: 15,
		Edits: replace("scan_count.go", "s.checkpoint.last != s.count.counted.last", "false")},
	{Name: "a merge keeps the oldest entry", Seed: 1,
		Edits: replace("merge.go", "in.head.hash.compare(least.hash) <= 0", "in.head.hash.compare(least.hash) < 0")},
	{Name: "a merge drops all tombstones", Seed: 1,
		Edits: replace("merge.go", "m.dropsTombstones && x.hasExpired(e.location)", "m.dropsTombstones && e.location.isTombstone()")},
	{Name: "a merge drops tombstones that hide older values", Test: "KeepsExpiredTombstones",
		Edits: replace("merge.go", "dropsTombstones: i == 0", "dropsTombstones: true")},
	{Name: "a search does not follow an overflow", Seed: 23,
		Edits: replace("run_reader.go", "len(entries) < entriesPerBlock*entrySize", "true")},
	{Name: "a history keeps only the latest entry in memory", Seed: 1,
		Edits: replace("update.go", "x.superseded.add(added.hash, x.recent[added.hash])", "")},
	{Name: "a history ends at the stable offset", Seed: 1,
		Edits: replace("update.go", "if x.cfg.History {\n\t\treturn high\n\t}", "")},
	{Name: "a merge drops the first undeleted entry of a history", Seed: 1,
		Edits: replace("merge.go", "e.location.offset() < w.run.start", "e.location.offset() <= w.run.start")},
	{Name: "a run is dropped with its first record", Seed: 1,
		Edits: replace("merge.go", "x.runs[0].end <= x.checkpoint.start", "x.runs[0].base < x.checkpoint.start")},
	{Name: "a seek skips the block that ends with its target", Test: "LongHistory",
		Edits: replace("run_reader.go", "-entrySize:]), target) < 0", "-entrySize:]), target) <= 0")},
	{Name: "a deletion discards a history", Test: "WithoutRebuild",
		Edits: replace("checkpoint.go", "c.start <= start && start <= c.end", "c.start == start")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
