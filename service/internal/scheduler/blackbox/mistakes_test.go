package blackbox

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("service/internal/scheduler/"+file, old, replacement)
}

// mistakeSuite holds bugs in the rules for claims and posted jobs. The model finds those that have Rules.
var mistakeSuite = overlay.Suite{Search: "-test.run=^TestModelKeepsEachID", Seeds: 10, Bugs: []overlay.Bug{
	{Name: "a queued job gives way to a repeat", Rules: "winner overlap",
		Edits: replace("jobtable/round.go", "return c.Op == Send || c.IfFree", "return it.state == Pending")},
	{Name: "an ID stays in use after its end", Rules: "winner",
		Edits: replace("jobtable/round.go", " && it.status == StatusUnknown\n", "\n")},
	{Name: "a queued job expires with its window", Rules: "outcome overlap",
		Edits: replace("jobtable/index.go", "return &x.queued", "return &x.finished")},
	{Name: "a dead letter is reported as done", Rules: "outcome",
		Edits: overlay.Replace("service/handle/attempt.go", "jobtable.StatusDead", "jobtable.StatusDone")},
	{Name: "a postponed job is reported as done", Rules: "outcome",
		Edits: overlay.Replace("service/handle/attempt.go", "s.window.Postponed(now, it, res.retryDelay)", "w.reportEnd(s, it, jobtable.StatusDone); @")},
	{Name: "the sweep overlooks the wait topic", Rules: "outcome overlap",
		Edits: replace("sweep_search.go", "u.remove(payload.Record.Headers)", "_ = payload")},
	{Name: "the sweep overlooks the forward topic", Rules: "outcome overlap",
		Edits: overlay.Replace("partition/topics/group_topics.go", "source, RequeueTopic(group), ForwardTopic(group, source)}", "source, RequeueTopic(group)}")},
	{Name: "Wait forgets its job while it queries again", Rules: "outcome",
		Edits: replace("status.go", "w.follower = f\n", "@f.token, f.missedRounds = 0, true\n")},
	{Name: "an outcome is remembered for good", Rules: "stuck",
		Edits: replace("jobtable/claim.go", "e.Status, e.At = end.Status, min(r.Now+e.Window, MaxTime)", "e.Status, e.At, e.Window = end.Status, MaxTime, MaxTime/2")},

	{Name: "a listing does not wait for posted jobs", Test: "ModelDeliversEachJobOnce",
		Edits: replace("post.go", "end = rec.Offset + 1", "")},
	{Name: "a posted repeat is judged when it is applied", Test: "BeyondItsWindow",
		Edits: replace("jobtable/round.go", "min(cmp.Or(c.PostedAt, r.Now), r.Now)", "r.Now")},
	{Name: "IDs expire before the stored commands are applied", Test: "PostedRepeat",
		Edits: replace("owner_round.go", "b := o.expiry; o.cursor.Next >= b.end", "b := o.expiry; true")},
	{Name: "a failed scheduler keeps posting", Test: "OnceTheSchedulerHasFailed",
		Edits: replace("candidate.go", "c.postCredit.Store(0)", "")},
	{Name: "a report ends a later job", Test: "KeepTheirOutcome",
		Edits: replace("jobtable/claim.go", " || e.Claim.Token != end.Token", "")},
	{Name: "an end that a successor follows is not listed", Test: "SendsItsSuccessor",
		Edits: replace("jobtable/claim.go", "r.statuses = append(r.statuses, KeyStatus(end))", "")},
	{Name: "a report follows the job's successor", Test: "SendsItsSuccessor",
		Edits: overlay.Replace("service/handle/outbox_transaction.go", "append(o.reports, o.records...)", "append(o.records, o.reports...)")},
	{Name: "any group reports", Test: "OtherGroup",
		Edits: overlay.Replace("service/job_unique.go", "(d.unique.group == cfg.Group ||", "(true ||")},
	{Name: "any group's cancellation ends a job", Test: "OtherGroup",
		Edits: replace("discard.go", "claim.Group == d.group", "claim.Group != \"\"")},
	{Name: "the sweep overlooks unread records", Test: "InUseUntilItsJobHasEnded",
		Edits: replace("sweep_search.go", "u.remove(rec.Headers)", "")},
	{Name: "the sweep counts finished records", Test: "UnreportedEnd",
		Edits: replace("sweep_search.go", "max(start, commit.ResumeOffset()), end) {\n\t\tif err != nil || len(u.jobs) == 0 {\n\t\t\treturn err\n\t\t}\n\t\tif commit.Unfinished(rec.Offset)",
			"start, end) {\n\t\tif err != nil {\n\t\t\treturn err\n\t\t}\n\t\tif true")},
	{Name: "the sweep ignores a rename", Test: "UnreportedEnd",
		Edits: replace("sweep_search.go", "cmp.Or(successor, latestGroup)", "cmp.Or(successor[:0], latestGroup)")},
	{Name: "the sweep ignores the names of later jobs", Test: "UnreportedEnd",
		Edits: replace("sweep_search.go", "cmp.Or(successor, latestGroup)", "cmp.Or(successor, group)")},
	{Name: "the sweep overlooks the wait topic of a renamed group", Test: "RenamedGroup",
		Edits: replace("sweep_search.go", "waitTopics[u.topic] = append(waitTopics[u.topic], t.Config.Name)", "")},
	{Name: "the sweep overlooks the forward topic of a deleted group", Test: "ForwardedJob",
		Edits: replace("sweep_search.go", "forwardTopics = append(forwardTopics, t.Config.Name)", "")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
