package consume

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// mistakeSuite holds a bug that the model of a service's life does not detect.
var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "paused partitions fill the fetch buffer", Test: "PausedPartitionsNeitherStarveOthers",
		Edits: overlay.Replace("group/consume/buffer.go", "if p.paused || p.removed {", "if p.removed {")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
