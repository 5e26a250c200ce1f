package requests

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

const (
	trackingFile = "replica/node/key_tracking.go"
	sendFile     = "partition/produce/send_if_unchanged.go"
)

// The rules whose violation needs a race have their mistakes in internal/test/interop/linearizability.
var historyMistakes = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "E1: the leader accepts any key", Test: "LeaderRejects",
		Edits: overlay.Replace(trackingFile, "placement.Check(key) != nil", "@ && false")},
	{Name: "E5: calls must arrive in order", Test: "NotFailedByLaterCalls",
		Edits: overlay.Replace("replica/node/produce_if_key.go", "o.Unsequenced = true", "")},
	{Name: "E7: an open transaction fails the call", Test: "DelaysOnlyItsKey",
		Edits: overlay.Replace(sendFile, "return window.Retry, errKeyUndecided", "return window.Refused, errKeyUndecided")},
}}

func TestHistoryMistakesApplyToTheSource(t *testing.T) { historyMistakes.CheckEdits(t) }

func TestHistoryMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	historyMistakes.Detect(t)
}
