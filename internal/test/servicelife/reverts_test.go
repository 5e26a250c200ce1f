package servicelife

import (
	"flag"
	"slices"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryReverts = flag.Bool("reverts", false, "build the test with each fix reverted, and require a violation")

var revertSuite = overlay.Suite{Bugs: slices.Concat(reverts, deployReverts, changeReverts), Search: "-test.run=^TestLife$", Seeds: 30}

// reverts reintroduces bugs that have been fixed.
var reverts = []overlay.Bug{
	{Name: "a timer does not wait for the inputs", Rules: "timers",
		Edits: overlay.Replace("service/internal/process/fence.go", "p.Lag == 0 || first >= end", "first >= 0")},
	{Name: "segments roll only by size", Rules: "expiry",
		Edits: overlay.Replace("replica/internal/local/storage_times.go", "r.Log.RollOnNextAppend(base)", "")},
	{Name: "low-traffic topics are never compacted", Rules: "expiry",
		Edits: overlay.Replace("replica/internal/local/compact.go", "overdue := ", "overdue := false && ")},
	{Name: "commits are never compacted", Rules: "expiry",
		Edits: overlay.Replace("replica/node/cleanup.go", "if topic.Compact {", `if topic.Compact && topic.Name != "__consumer_offsets" {`)},
	{Name: "retention counts from the timestamp", Rules: "durability backup",
		Edits: overlay.Replace("replica/internal/local/retention.go", "min(l.endOfRecordsOlderThan(at.Reading, p.MaxAge), stable)", "stable")},
	{Name: "DeleteBefore rounds down to a batch", Rules: "expiry",
		Edits: overlay.Replace("replica/internal/local/retention.go", "r.Log.DeleteRecordsBefore(start)", "r.Log.DeleteBefore(start)")},
	{Name: "DeleteBefore postpones compaction", Rules: "expiry", Test: "OverwrittenValue",
		Edits: overlay.Replace("replica/internal/local/compact.go", "max(dirty, r.oldestStoredOffset())", "r.Log.Start()")},
	{Name: "cache chunks double at each roll, and are never released", Rules: "resources", Seed: 2, Edits: slices.Concat(
		overlay.Replace("log/cache.go", "if pos == 0 || ", "if "),
		overlay.Replace("replica/node/scrub_logs.go", "j.tailCache.Clear()", ""))},
	{Name: "Shutdown drops accepted records", Rules: "durability backup", Edits: slices.Concat(
		overlay.Replace("broker.go", "b.replicaNode.AwaitDisk(ctx, b.client.closeProducers(ctx), hungDiskCloseTimeout)", ""),
		overlay.Replace("broker.go", "lost != nil {", "false {"))},
	{Name: "idle producers route by stale metadata", Rules: "routing",
		Edits: overlay.Replace("partition/produce/metadata.go", "found.ID == t.id:\n\t\t\tt.applyMetadata(p, found)", "found.ID == t.id:")},
	{Name: "producers keep deleted topics", Rules: "resources", Seed: 14,
		Edits: overlay.Replace("partition/produce/metadata.go", "delete(p.topicsByID, t.id)", "")},
	{Name: "leaders ignore the expected end", Rules: "condition",
		Edits: overlay.Replace("replica/internal/local/produce.go", "p.ExpectedEnd != nil && *p.ExpectedEnd != r.Log.End()", "false")},
	{Name: "tables keep deleted records", Rules: "table",
		Edits: overlay.Replace("internal/cluster/table/version.go", "v.topic != s.topic || int(v.partition) >= len(s.cursors) || v.mark < s.cursors[v.partition].minMark || v.offset < s.cursors[v.partition].start", "false")},
	{Name: "patterns match the handlers' topics", Rules: "routing",
		Edits: overlay.Replace("internal/cluster/pattern.go", "case role != topics.Application && c.status", "case false && c.status")},
	{Name: "an altered topic breaks the next start", Rules: "availability",
		Edits: overlay.Replace("client.go", "c.router.TopicAdmin().Ensure(ctx, cfg)", "c.CreateTopic(ctx, cfg)")},
	{Name: "WaitIdle overlooks a running loop body", Rules: "helpers",
		Edits: overlay.Replace("samsatest/idle.go", "case con.Processing:", "case false:")},
	{Name: "a loss from offset 0 is not reported", Rules: "progress", Seed: 3,
		Edits: overlay.Replace("group/consume/fetch_response.go", "to > 0 && !p.seekCalled", "false")},
	{Name: "a takeover ignores the wait topic", Rules: "progress order lag totals",
		Edits: overlay.Replace("service/handle/assignment.go", "if hasWaitTopic ||", "if false && hasWaitTopic || false &&")},
	{Name: "finished records stay in the wait topic", Rules: "expiry lag order totals",
		Edits: overlay.Replace("service/handle/window/wait_log.go", "l.entries = l.index.Finish(l.entries, it.job, it.jobID(), succeeded)\n\tl.queued++",
			"l.index.Finish(nil, it.job, it.jobID(), succeeded)")},
	{Name: "wait topics are compacted too late", Rules: "expiry",
		Edits: overlay.Replace("service/handle/wait_log.go", "cfg.Partitions = len(t.Partitions)", "cfg.Partitions, cfg.MaxCompactionLag = len(t.Partitions), 30*24*time.Hour")},
	{Name: "a reset drops waiting records whose originals have expired", Rules: "progress", Seed: 2,
		Edits: overlay.Replace("service/internal/backlog/replay.go", "return rescue", "return discard")},
	{Name: "a full window does not move waiting records", Rules: "progress fairness",
		Edits: overlay.Replace("service/handle/window/store.go", "return w.scheduler.ready.head == nil &&", "return false &&")},
	{Name: "handlers ignore NotBefore", Rules: "schedule",
		Edits: overlay.Replace("service/handle/window/schedule.go", "if it.NotBefore.After(now) {", "if false {")},
	{Name: "dead letters reach the handler of another topic", Rules: "routing",
		Edits: overlay.Replace("service/handle/attempt.go", "if w.requeuer.needsForwardingToOtherMember(s, it) {", "if false {")},
	{Name: "a reset skips requeued dead letters", Rules: "progress", Seed: 7, Edits: slices.Concat(
		overlay.Replace("group.go", "return group.IsRequeueTopic(g.name, name)", "return false"),
		overlay.Replace("service/handle/assignment.go", "a.requeuer.wouldSkipRequeuedDeadLetters(pos):", "false:"))},
	{Name: "a recreated topic overwrites dead letters", Rules: "letters progress", Seed: 5,
		Edits: overlay.Replace("service/handle/dead_letter_id.go", "!ok || holder == own", "true || !ok || holder == own")},
	{Name: "Sync overlooks the buffered output of handlers", Rules: "totals",
		Edits: overlay.Replace("service/handle/outbox.go", "o.barrier.add(o.records[before:])", "_ = before")},
	{Name: "an error that is joined with results is dropped", Rules: "progress",
		Edits: overlay.Replace("service/handle/batch_results.go", "splitJoinedResults(e.Unwrap(), n)", "splitResults(e.Unwrap()[0], n)")},
	{Name: "one attempt turns a whole batch into dead letters", Rules: "letters",
		Edits: overlay.Replace("service/handle/attempt_result.go", "exhausted && !res.sharedWithBatch", "exhausted")},
	{Name: "Backoff is called after the last attempt", Rules: "callbacks",
		Edits: overlay.Replace("service/handle/attempt_result.go", "res.letter = newLetter(it, res)", "res.letter, res.retryDelay = newLetter(it, res), w.backoff.delay(it.Attempt)")},
	{Name: "handler calls have no time limit", Rules: "callbacks",
		Edits: overlay.Replace("service/handle/attempt.go", "if w.cfg.Timeout == 0 {", "if true {")},
	{Name: "the error of a retried record is not logged", Rules: "visibility",
		Edits: overlay.Replace("service/handle/attempt_result.go", "w.logFailure(it, res)", "")},
	{Name: "a busy key holds up other keys", Rules: "fairness",
		Edits: overlay.Replace("service/handle/window/store.go", "backlogged && w.idleWorkers", "backlogged && false")},
	{Name: "a Do per polled record loses the rest", Rules: "totals progress",
		Edits: overlay.Replace("internal/transactor/loop_check.go", "t.loop.repeats(batch, site)", "false")},
	{Name: "tables ignore a restore", Rules: "totals table progress",
		Edits: overlay.Replace("internal/cluster/table/state.go", "if t.ID != s.topic || cluster != s.cluster {", // stale epochs would make Sync spin
			"for _, c := range s.cursors { if cluster != s.cluster { c.epoch, c.Source.Epoch = 0, log.NoEpoch } }\nif s.cluster = cluster; t.ID != s.topic {")},
	{Name: "tables ignore tombstones of another key hash", Rules: "table", Seed: 2,
		Edits: overlay.Replace("internal/cluster/table/placement.go", "case p.counts == nil:", "case true:\nreturn value == p.home(key)\ncase p.counts == nil:")},
	{Name: "StartLatest skips restored records", Rules: "routing",
		Edits: overlay.Replace("service/backup/cut_commits.go", "GroupCreated = info.Began", "GroupCreated = 0")},
	{Name: "a second instance takes a live archive", Rules: "ownership",
		Edits: overlay.Replace("service/backup/recover.go", "if s.head.number > 0 && !s.ownsArchive() {", "if false {")},
	{Name: "Shutdown drops the last point", Rules: "backup availability", Edits: slices.Concat(
		overlay.Replace("broker.go", "b.client.backups.Finish(ctx)", "error(nil)"),
		overlay.Replace("client.go", "c.backups.Wait() // for last points", ""))},
	{Name: "the ID of a delivered job is forgotten", Rules: "jobs",
		Edits: overlay.Replace("service/internal/scheduler/jobtable/round.go", "c.Op == Send && it.status == StatusUnknown", "false")},
	{Name: "a new owner starts without the state", Rules: "state",
		Edits: overlay.Replace("service/internal/keystate/read.go", "counted.LiveKeys", "0*counted.LiveKeys")},
	{Name: "the key index ignores checksums", Rules: "state", Seed: 3,
		Edits: overlay.Replace("replica/internal/keyindex/run_reader.go", "number != r.verified &&", "false &&")},
	{Name: "a slot that passes during a stop is dropped", Rules: "cron",
		Edits: overlay.Replace("service/internal/cron/planner.go", "last.Schedule != p.schedule.text && !hasSlot(last.Schedule, covered, p.started)", "true")},
}

const (
	searchDeploys = "-test.run=^TestDeploys$"
	searchChanges = searchDeploys + " -only-changes"
	changeRules   = "totals remedy visibility"
)

// deployReverts reintroduces bugs that need a second service or a second build.
var deployReverts = []overlay.Bug{
	{Name: "deploys: marshalers with pointer receivers are skipped", Rules: "changes state", Flags: searchDeploys,
		Edits: overlay.Replace("internal/base/jsoncodec/marshal.go", "; missesMarshaler(v, 0) {", "; false && missesMarshaler(v, 0) {")},
	{Name: "deploys: an older build erases newer fields", Rules: "state", Flags: searchDeploys,
		Edits: overlay.Replace("service/handle/state_value.go", "if c.Merge == nil {", "if true {")},
	{Name: "deploys: a new format becomes dead letters in a rolling deploy", Rules: "letters", Flags: searchDeploys,
		Edits: overlay.Replace("service/handle/hold.go", "case w.mayBeInDeploy(s, it):", "case false:")},
	{Name: "deploys: another service's new format becomes dead letters", Rules: "letters", Flags: searchDeploys,
		Edits: overlay.Replace("service/handle/hold.go", "limit, expectsDeploy := w.cfg.MaxOutage, true", "limit, expectsDeploy := time.Duration(0), true")},
	{Name: "deploys: an outage at a low volume makes dead letters", Rules: "letters", Flags: searchDeploys,
		Edits: overlay.Replace("service/handle/hold.go", "it.Held = isLast &&", "it.Held = false &&")},
	{Name: "deploys: a reader's defaults displace the sender's settings", Rules: "settings", Flags: searchDeploys,
		Edits: overlay.Replace("service/reconcile_unused.go", "case !unused:", "case true:")},
	{Name: "deploys: a follower of a state blocks its owner", Rules: "availability progress", Flags: searchDeploys,
		Edits: overlay.Replace("service/internal/keystate/adopt.go", "if t.Config.Compact || t.Config.Retention == 0 {", "if true {")},
	{Name: "deploys: a follower of a state gets barriers", Rules: "changes", Flags: searchDeploys,
		Edits: overlay.Replace("service/handle/bookkeeping.go", "return keystate.IsReserved(string(rec.Key))", "return false && keystate.IsReserved(string(rec.Key))")},
	{Name: "deploys: a record overtakes one with an ID", Rules: "order", Flags: searchDeploys,
		Edits: overlay.Replace("service/job_order.go", "if rec.Key == nil ||", "if true ||")},
	{Name: "deploys: a renamed group starts over", Rules: "rename", Flags: searchDeploys,
		Edits: overlay.Replace("service/internal/rename/find.go", "if err != nil || own.HasOwnProgress() {", "if true {")},
}

// changeReverts removes the guards for a name that changes its kind, state or inputs.
var changeReverts = []overlay.Bug{
	{Name: "changes: a rollback from a process ignores its progress", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/handover.go", "return hasInbox || g.foundRetired ||", "return false && hasInbox ||")},
	{Name: "changes: both kinds run at once", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/plan.go", "return !soleOwner &&", "return false && !soleOwner &&")},
	{Name: "changes: an assignment is not checked", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/handle/assignment.go", "err = a.checkHandover(positions)", "")},
	{Name: "changes: a move drops the holes of a commit", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/handover.go", "positions = append(positions, pos)", "pos.Metadata = \"\"\npositions = append(positions, pos)")},
	{Name: "changes: a move leaves dead letters", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/work.go", "return deploy.DeadLetters, s.group, nil", "")},
	{Name: "changes: a move leaves retries", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/work.go", "return deploy.Jobs, s.group, nil", "")},
	{Name: "changes: a move leaves the inbox", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/work.go", "return deploy.Inbox, name, nil", "")},
	{Name: "changes: a move leaves timers", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/work.go", "g.hasTimers(ctx); !found ||", "g.hasTimers(ctx); true || !found ||")},
	{Name: "changes: moved commits are not retired", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/handover.go", "g.retireCommits(ctx, s.retire)", "")},
	{Name: "changes: a move overrides a reset", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/plan.go", "case ours.timestamp > theirs.timestamp:", "case false:")},
	{Name: "changes: a build with a foreign state takes the progress", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/change.go", "if !s.allowsStart() {", "if false {")},
	{Name: "changes: a process ignores the rename of its handler", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/handover/change.go", `err != nil || successor != ""`, "err != nil")},
	{Name: "changes: other clients do not see a pause", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/handle/handover.go", "guard.StorePause(ctx, cause)", "")},
	{Name: "changes: a rename copies retired commits", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/rename/move.go", "change.Progress = deploy.Elsewhere", "")},
	{Name: "changes: a process gets the remedy of a handler", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/internal/keystate/deploy.go", "if isProcess(n) {", "if false {")},
	{Name: "changes: no descriptor is stored", Rules: changeRules, Flags: searchChanges,
		Edits: overlay.Replace("service/handle/descriptor.go", "pos.Metadata = *metadata", "")},
}

func TestRevertsApplyToTheSource(t *testing.T) { revertSuite.CheckEdits(t) }

func TestRevertsAreDetected(t *testing.T) {
	if !*tryReverts {
		t.Skip("-reverts is not set")
	}
	revertSuite.Detect(t)
}
