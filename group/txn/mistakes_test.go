package txn

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// mistakeSuite holds the opposite of each part of rule T18.
var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "suspicion overturns a verdict", Test: "TestModel",
		Edits: overlay.Replace("group/txn/member.go", "return c.phase == Open", "return c.phase != Idle")},
	{Name: "suspicion aborts an application's transaction", Test: "SuspicionAbortsOnly",
		Edits: overlay.Replace("group/txn/member.go", " && IsMemberOwner(c.owner)", "")},
	{Name: "a fence aborts nothing", Test: "SuspicionAbortsOnly",
		Edits: overlay.Replace("group/txn/member.go", "return b.Fenced", "@ && false")},
	{Name: "a fence aborts every transaction", Test: "EachFenceAbortsOne",
		Edits: overlay.Replace("group/txn/member.go", " && !c.abortedForFence", "")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
