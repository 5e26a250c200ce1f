package histories

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

const (
	trackingFile = "replica/node/key_tracking.go"
	sendFile     = "partition/produce/send_if_unchanged.go"
)

// The rules whose violation needs a race have their mistakes in internal/test/interop/linearizability.
var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "E1: the leader accepts any key", Test: "LeaderRejects",
		Edits: overlay.Replace(trackingFile, "placement.Check(key) != nil", "@ && false")},
	{Name: "E5: calls must arrive in order", Test: "NotFailedByLaterCalls",
		Edits: overlay.Replace("replica/node/produce_if_key.go", "o.Unsequenced = true", "")},
	{Name: "E7: an open transaction fails the call", Test: "DelaysOnlyItsKey",
		Edits: overlay.Replace(sendFile, "return window.Retry, errKeyUndecided", "return window.Refused, errKeyUndecided")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
