package storage

import (
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

const (
	admission      = "replica/node/disk_admission.go"
	admissionTable = "replica/internal/diskadmission/table.go"
	admissionGate  = "replica/internal/diskadmission/gate.go"
)

// The model finds the bugs that have Rules. The others need a situation that a test constructs.
var drainMistakes = overlay.Suite{Search: "-test.run=^TestModel$", Seeds: 30, Bugs: []overlay.Bug{
	{Name: "no space is kept for handlers", Rules: "drains freed",
		Edits: overlay.Replace(admission, "limits.HandlerSpace(n.keptFreeBytes, capacity)", "@ * 0")},
	{Name: "output counts as new work", Rules: "drains",
		Edits: overlay.Replace(admissionTable, "r.Batch.Transactional() && !r.NewWork", "false")},
	{Name: "no transaction counts as new work", Test: "WithoutAConsumer",
		Edits: overlay.Replace(admissionTable, " && !r.NewWork", "")},
	{Name: "job commands do not count as new work", Rules: "drains freed",
		Edits: overlay.Replace(admissionTable, " || role == topics.JobCommands", "")},
	{Name: "barriers count as new work", Rules: "drains",
		Edits: overlay.Replace(admissionGate, "err != nil && onlyDeletesOrMarks(r, host)", "@ && r.class() == waitingJob")},
	{Name: "waiting jobs may take all of the handlers' space", Test: "WaitingJobs",
		Edits: overlay.Replace(admissionTable, "waitingJob:     {scope: leaderAndFollowers", "waitingJob: {scope: unlimited")},
	{Name: "waiting jobs may fill a follower", Test: "WaitingJobs",
		Edits: overlay.Replace(admissionGate, "ahead = g.usableWhenFollowerFilled()", "@ * 0")},
	{Name: "a broker forgets its full disk in a restart", Test: "AfterARestart",
		Edits: overlay.Replace("replica/node/node.go", "err == nil && usable < 0", "@ && false")},
	{Name: "copies may take all of the handlers' space", Test: "Copies",
		Edits: overlay.Replace(admissionTable, "queuedOutput:   {scope: leaderAndFollowers", "queuedOutput: {scope: unlimited")},
	{Name: "output may take the share of waiting jobs", Test: "PostponedJobsAreStored",
		Edits: overlay.Replace(admissionTable, "share: eighth, counts: isWaitTopic", "counts: isWaitTopic")},
	{Name: "a job table does not count toward the share of its commands", Test: "JobTableLeavesSpace",
		Edits: overlay.Replace(admissionTable, "topics.JobCommandTopic(owner) == own", "@ && false")},
	{Name: "the shares of several job tables may take all of the handlers' space", Test: "SeveralJobTables",
		Edits: overlay.Replace(admissionGate, "unshared.of(g.HandlerSpace)", "@ * 0")},
	{Name: "a broker without space joins no ISR", Test: "WithoutSpace",
		Edits: overlay.Replace("replica/node/disk_space.go", "full && m.isNeededForMinISR()", "@ && m.diskSpace.Surplus() >= minUsableDiskBytes")},
	{Name: "a scheduler cannot take over below the limit", Test: "BelowTheLimit",
		Edits: overlay.Replace(admissionTable, "case topics.JobTable:", "case topics.JobCommands:")},
	{Name: "a job table may use the space for commits", Test: "BelowTheLimit",
		Edits: overlay.Replace(admissionTable, "scope: leaderOnly", "scope: unlimited")},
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
