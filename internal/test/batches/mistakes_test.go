package batches

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

const (
	results = "service/handle/batch_ordered_results.go"
	pace    = "service/handle/dispatch_batch_pace.go"
	fill    = "service/handle/dispatch_batch_fill.go"
)

// These mistakes only cost time or calls. The model of handlers has those that give a wrong result.
var mistakes = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "the splits of an outage remain", Test: "LeavesNoSplits",
		Edits: overlay.Replace(pace, "s.window.ForgetBatchLimits()", "_ = s")},
	{Name: "the search for bad records counts as an outage", Test: "NoOutage",
		Edits: overlay.Replace(pace, "d.pace.failedCalls, d.pace.failurePause = 0, 0", "d.pace.failedCalls = 0")},
	{Name: "an outage gets no pause", Test: "SlowsTheCalls",
		Edits: overlay.Replace(pace, "2*d.pace.failurePause", "0")},
	{Name: "Later splits a batch", Test: "LaterForTheWholeCall",
		Edits: overlay.Replace(results, "(!res.postponed || res.refusedByLimit)", "true")},
	{Name: "Later pauses nothing", Test: "LaterForTheWholeCall",
		Edits: overlay.Replace(results, "now.Add(res.retryDelay)", "now.Add(time.Second)")},
	{Name: "a limit's refusal pauses all", Test: "LimitRefuses",
		Edits: overlay.Replace(results, " || res.refusedByLimit", "")},
	{Name: "a retry joins fresh records", Test: "SpoilsNoFreshBatch",
		Edits: overlay.Replace(fill, "b.hasRetries == (attempt > 1)", "true")},
	{Name: "a retry ends a batch", Test: "SpoilsNoFreshBatch",
		Edits: overlay.Replace(fill, "s.window.DeferNext()\n\t\t\t\tskipped[s] = true\n\t\t\t\tcontinue", "break")},
	{Name: "a slow sink gets only the overdue records", Test: "SlowSink",
		Edits: overlay.Replace(pace, "times.Later(due, refilledAt)", "due")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakes.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakes.Detect(t)
}
