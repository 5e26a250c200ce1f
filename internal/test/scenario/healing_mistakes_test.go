package scenario

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var plantHealingMistakes = flag.Bool("mistakes", false, "build the model of self-healing with each bug, and require a violation")

func healingMistake(action, name, file, old, replacement string) overlay.Bug {
	return overlay.Bug{Name: name, Rules: "durability integrity", Flags: "-test.run=SelfHealingModel/" + action, Edits: overlay.Replace(file, old, replacement)}
}

var healingMistakes = overlay.Suite{Seeds: 40, Bugs: []overlay.Bug{
	healingMistake("replacement", "a stand-in counts as in sync at once",
		"replica/control/replacement.go", "ISR: p.retainedISR(id, s)", "ISR: slices.Sorted(slices.Values(r.req.Target))"),
	healingMistake("bits", "a correction goes to the first batch",
		"log/bitflip.go", "w.filePos + int64(bit/8)", "int64(bit / 8)"),
	healingMistake("bits", "a rewrite omits a record",
		"replica/internal/rewrite/rewrite.go", "e.offset < end", "e.offset < end-1"),
	healingMistake("patch", "a patch comes from an archive that lags",
		"service/backup/repair.go", "found.CheckCoverage(part.Start, part.End)", "error(nil)"),
	healingMistake("space", "trimming removes one batch too many",
		"log/reclaim.go", "w.filePos > excess || b.Next() > upTo", "b.Next() > upTo"),
	healingMistake("clock", "a step forward is trusted at once",
		"replica/internal/retention/timeline.go", "t.Wall.Add(-max(t.distrusted, 0))", "t.Wall"),
	healingMistake("clock", "a follower adopts the times of a slow clock",
		"replica/internal/local/storage_times.go", "leaderTime != 0 &&", "false &&"),
}}

func TestHealingMistakesApplyToTheSource(t *testing.T) { healingMistakes.CheckEdits(t) }

func TestHealingMistakesAreDetected(t *testing.T) {
	if !*plantHealingMistakes {
		t.Skip("-mistakes is not set")
	}
	healingMistakes.Detect(t)
}
