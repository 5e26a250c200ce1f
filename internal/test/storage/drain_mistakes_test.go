package storage

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

const admission = "replica/node/disk_admission.go"

// The model finds the bugs that have Rules. The others need a situation that a test constructs.
var drainMistakes = overlay.Suite{Search: "-test.run=^TestModel$", Seeds: 30, Bugs: []overlay.Bug{
	{Name: "no space is kept for handlers", Rules: "drains freed",
		Edits: overlay.Replace(admission, "limits.HandlerSpace(n.keptFreeBytes, capacity)", "@ * 0")},
	{Name: "output counts as new work", Rules: "drains",
		Edits: overlay.Replace(admission, "b.Transactional() && !p.NewWork", "false")},
	{Name: "no transaction counts as new work", Test: "WithoutAConsumer",
		Edits: overlay.Replace(admission, " && !p.NewWork", "")},
	{Name: "job commands do not count as new work", Rules: "drains freed",
		Edits: overlay.Replace(admission, " || role == topics.JobCommands", "")},
	{Name: "barriers count as new work", Rules: "drains",
		Edits: overlay.Replace(admission, "err != nil && r.onlyDeletesOrMarks(b, role)", "@ && role == topics.Wait")},
	{Name: "waiting jobs may take all of the handlers' space", Test: "WaitingJobs",
		Edits: overlay.Replace(admission, "the disk\n\t\t\tclaimed, err = r.claimHandlerSpace(p, b, 8)", "the disk\nclaimed, err = 0, nil")},
	{Name: "waiting jobs may fill a follower", Test: "WaitingJobs",
		Edits: overlay.Replace(admission, "r.env.usableWhenFollowerFilled(r.ID)", "@ * 0")},
	{Name: "a broker forgets its full disk in a restart", Test: "AfterARestart",
		Edits: overlay.Replace("replica/node/node.go", "err == nil && usable < 0", "@ && false")},
	{Name: "copies may take all of the handlers' space", Test: "Copies",
		Edits: overlay.Replace(admission, "r.claimHandlerSpace(p, b, 2)", "0, nil")},
	{Name: "output may take the share of waiting jobs", Test: "PostponedJobsAreStored",
		Edits: overlay.Replace(admission, "r.hasUnusedShare(b, isWaitTopic, 8)", "false")},
	{Name: "a job table does not count toward the share of its commands", Test: "JobTableLeavesSpace",
		Edits: overlay.Replace(admission, "topics.JobCommandTopic(owner) == r.Topic.Name", "@ && false")},
	{Name: "the shares of several job tables may take all of the handlers' space", Test: "SeveralJobTables",
		Edits: overlay.Replace(admission, "left >= space/8", "left >= 0")},
	{Name: "a broker without space joins no ISR", Test: "WithoutSpace",
		Edits: overlay.Replace("replica/node/disk_space.go", "full && m.isNeededForMinISR()", "@ && m.diskSpace.Surplus() >= minUsableDiskBytes")},
	{Name: "a scheduler cannot take over below the limit", Test: "BelowTheLimit",
		Edits: overlay.Replace(admission, "case topics.JobTable:", "case topics.JobCommands:")},
	{Name: "a job table may use the space for commits", Test: "BelowTheLimit",
		Edits: overlay.Replace(admission, "r.claimSpace(p, b, -r.env.handlerSpaceBytes)", "0, nil")},
	{Name: "a leader ignores its followers", Test: "OnAFollower",
		Edits: overlay.Replace(admission, "!c.hasFullBroker.Load()", "true")},
	{Name: "a follower notices only a refused write", Test: "OnAFollower",
		Edits: overlay.Replace("replica/node/disk_space.go", "!m.diskSpace.InMargin()", "true")},
	{Name: "a full broker never joins an ISR", Test: "Rejoins",
		Edits: overlay.Replace("replica/node/disk_space.go", "m.status.SetNeeded(isNeeded)", "m.status.SetNeeded(isNeeded && false)")},
	{Name: "a full broker replaces no lagging member", Test: "Replaces",
		Edits: overlay.Replace("replica/isr.go", " || l.needsSubstitute(p, now)", "")},
	{Name: "finished calls do not wait for the next transaction", Test: "Grow",
		Edits: overlay.Replace("service/handle/outbox.go", "for !done() {", "for false {")},
	{Name: "brokers do not report their space", Test: "Grow",
		Edits: overlay.Replace("replica/node/produce.go", "n.transactionBytes()", "0")},
	{Name: "a scheduler's rounds ignore the space", Test: "Rounds",
		Edits: overlay.Replace("service/internal/scheduler/owner_round.go", "unexported.MaxTransactionBytes(o.transactor)", "0")},
}}

func TestDrainMistakesApplyToTheSource(t *testing.T) { drainMistakes.CheckEdits(t) }

func TestDrainMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	drainMistakes.Detect(t)
}
