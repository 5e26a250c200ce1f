package coordinator

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// mistakeSuite holds bugs in the checks of owners (rule T18 of package txn).
var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "a present member counts as absent", Test: "RemovalAborts",
		Edits: overlay.Replace("group/coordinator/owners.go", " && !t.members[owner]", "")},
	{Name: "a partition has to ask twice", Test: "FirstQuestionEnds",
		Edits: overlay.Replace("group/coordinator/transactions.go", "t.checkOwner(now, name) // otherwise", "if false { t.checkOwner(now, name) } //")},
	{Name: "a transaction that has not joined keeps its timeout", Test: "FirstQuestionEnds",
		Edits: overlay.Replace("group/coordinator/transactions.go", "t.checkOwner(now, name) // the request", "if false { t.checkOwner(now, name) } //")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
