package datadir

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

const (
	taskSource = "log/removal/task.go"
	crashTest  = "QueuedRemovalSurvives"
)

var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "files are removed before the marker is durable", Test: crashTest,
		Edits: overlay.Replace("replica/datadir/remove.go", "return log.SyncDir(d.cfg.FS, dirs[i])", "return nil")},
	{Name: "the marker is removed before the other removals are durable", Test: crashTest,
		Edits: overlay.Replace(taskSource, "vfs.SyncDir(t.fsys, t.dir)", "error(nil)")},
	{Name: "the marker is removed like any other file", Test: crashTest,
		Edits: overlay.Replace(taskSource, "name == skip", "@ && false")},
	{Name: "segments are queued before the start is durable", Test: crashTest,
		Edits: overlay.Replace("log/retain.go", "	b := l.bounds\n", "	_ = l.advanceStartOffset(off)\n@")},
	{Name: "a replica reuses a directory under removal", Test: crashTest,
		Edits: overlay.Replace("replica/datadir/names.go", "underRemoval[folded]", "@ && false")},
	{Name: "a replica is quarantined with its queued segments", Test: "DiscardQuarantines",
		Edits: overlay.Replace("replica/datadir/replica.go", "d.removals.Finish(f.Path)", "error(nil)")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
