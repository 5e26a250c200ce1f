package trim

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("service/internal/trim/"+file, old, replacement)
}

// The model finds the bugs that have Rules. The others need a situation that a test constructs.
var mistakeSuite = overlay.Suite{Search: "-test.run=^TestModel$", Seeds: 30, Bugs: []overlay.Bug{
	{Name: "D1: the highest commit counts", Rules: "early lost",
		Edits: replace("round.go", "offset < lowest", "offset > lowest")},
	{Name: "D1: a group without a commit holds nothing", Rules: "early lost",
		Edits: replace("round.go", "offset, err := p.router.ValidateOffset(", "if commit.Offset == 0 && len(readers) > 1 { continue }\n@")},
	{Name: "D1: the bound is one too high", Rules: "early lost",
		Edits: replace("round.go", "min(lowest, info.Stable())", "min(lowest+1, info.Stable())")},
	{Name: "D1: a missing commit is deleted as -1", Test: "NamedGroupWithoutCommit",
		Edits: append(replace("reader.go", "offsets.Commit{Epoch: log.NoEpoch}", "offsets.Commit{Offset: -1, Epoch: log.NoEpoch}"),
			replace("round.go", "before > info.Start &&", "before != info.Start &&")...)},
	{Name: "D2: only named groups count", Rules: "early lost",
		Edits: replace("round.go", "append(readers, others...)", "append(readers, others[:0]...)")},
	{Name: "D2: a member without an assignment does not count", Test: "TopicsOfItsMembers",
		Edits: replace("reader.go", "slices.ContainsFunc(r.members, subscribes)", "@ && false")},
	{Name: "D2: a stopped reader of a pattern does not count", Test: "UnnamedGroup",
		Edits: replace("reader.go", "info.Unstarted, pending", "info.Unstarted[:0], pending")},
	{Name: "D2: a pending commit does not count", Test: "UnnamedGroup",
		Edits: replace("groups.go", "resp.Pending", "nil")},
	{Name: "D3: a group that cannot be described is skipped", Test: "AfterAnError",
		Edits: replace("groups.go", "\t\treturn r, err\n\t})", "\t\t_ = err\n\t\treturn r, nil\n\t})")},
	{Name: "D3: a failed search finds no group", Test: "AfterAnError",
		Edits: replace("groups.go", "return !r.reads(topic) }), err", "return err != nil || !r.reads(topic) }), nil")},
	{Name: "D3: the listing may omit hidden groups", Test: "MayBeHidden",
		Edits: replace("groups.go", "AllNames", "Names")},
	{Name: "D4: records are deleted without a delay", Rules: "early",
		Edits: replace("round.go", "min(previous.bound.offset, offset)", "offset")},
	{Name: "D4: rounds follow each other too soon", Rules: "early",
		Edits: replace("trimmer.go", "sleep.For(ctx, Delay)", "sleep.For(ctx, Delay/10)")},
	{Name: "D4: a reset during the delay is ignored", Test: "PreviousAndTheCurrent",
		Edits: replace("round.go", "min(previous.bound.offset, offset)", "previous.bound.offset")},
	{Name: "D5: the epoch of a commit is ignored", Test: "StaleCommit",
		Edits: replace("round.go", "commit.Offset, commit.Epoch", "commit.Offset, log.NoEpoch")},
	{Name: "D5: a commit beyond the end counts as the end", Test: "BeyondTheEnd",
		Edits: replace("round.go", "\t\t\toffset = 0", "\t\t\toffset = info.HighWatermark")},
	{Name: "D6: a bound outlives its log", Test: "ReplacedLog",
		Edits: replace("round.go", " && previous.bound.of == p.log", "")},
	{Name: "D6: a bound outlives a loss of records", Test: "ReplacedLog",
		Edits: replace("round.go", "logIdentity{id, r.router.LossyEpoch(id)}", "logIdentity{id, 0}")},
	{Name: "D6: a deletion goes by the topic's name", Test: "ReplacedLog",
		Edits: replace("round.go", "if p.logIdentityOf(id) != p.log {", "if p.log.id = id; p.logIdentityOf(id) != p.log {")},
	{Name: "D7: the name of a process stands for its main group", Rules: "freed",
		Edits: replace("groups.go", "isProcess && !r.reads(topic)", "@ && false")},
	{Name: "D7: any name stands for an input group", Test: "NameOfAProcess",
		Edits: replace("groups.go", "isProcess && !r.reads(topic)", "(isProcess || true) && !r.reads(topic)")},
	{Name: "D7: a commit that was taken over counts", Test: "NameOfAProcess",
		Edits: replace("reader.go", "!deploy.IsRetired(c.Commit.Metadata)", "@ || true")},
	{Name: "D8: a compacted topic is trimmed", Test: "OtherKindsOfTopics",
		Edits: replace("round.go", "topic.Config.Compact || ", "")},
	{Name: "D8: a key history is trimmed", Test: "OtherKindsOfTopics",
		Edits: replace("round.go", " || topic.Config.KeyHistory", "")},
	{Name: "D8: a topic is trimmed during its restore", Test: "DuringItsRestore",
		Edits: replace("round.go", `r.router.RestoreMark(topic.ID) != ""`, "false")},
	{Name: "D9: a waiting job holds the later records", Rules: "freed",
		Edits: replace("round.go", "return p.hasWaitTopic(r.name, fingerprint)", "@ && false")},
	{Name: "D9: any wait topic counts", Test: "WaitingJob",
		Edits: replace("round.go", "handlercommit.Fingerprint(t.ID) == fingerprint", "(@ || true)")},
	{Name: "D9: a hidden wait topic does not count", Test: "WaitingJob",
		Edits: replace("round.go", "p.router.IsFingerprintHidden(fingerprint)", "false")},
	{Name: "D9: an unfinished record without a copy is deleted", Test: "WaitingJob",
		Edits: overlay.Replace("offsets/handlercommit/inspect.go", "s.WithoutJobs().FirstUnfinishedOffset()", "s.NextOffset")},
	{Name: "D9: a reset drops the jobs whose records are deleted", Rules: "lost",
		Edits: overlay.Replace("service/internal/backlog/replay.go", "return rescue", "return discard")},
	{Name: "D9: a reset keeps the jobs whose records are read again", Rules: "once",
		Flags: "-test.timeout=1m", // this bug can also keep a partition restarting, while virtual time stands still
		Edits: overlay.Replace("service/internal/backlog/replay.go", "p.Source < t.SourceStart && ", "")},
	{Name: "D9: a new owner runs the jobs of a key in reverse", Rules: "order",
		Edits: overlay.Replace("service/internal/backlog/replay.go", "cmp.Compare(a.Source, b.Source)", "cmp.Compare(b.Source, a.Source)")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
