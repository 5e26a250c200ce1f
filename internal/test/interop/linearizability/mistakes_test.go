package linearizability

import (
	"flag"
	"slices"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// replace edits a file of the root module.
func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("../../../"+file, old, replacement)
}

var unconfirmedCoordinator = replace("internal/broker/confirmed_read.go", "awaitConfirmation() != partition.OK", "false && @")

const (
	undecidedFile  = "replica/node/transaction_undecided.go"
	cursorFile     = "replica/internal/keyindex/history_cursor.go"
	keyHistoryFile = "replica/node/key_history.go"
	keyAppendFile  = "replica/node/produce_if_key.go"
	trackingFile   = "replica/node/key_tracking.go"
	conditionFile  = "partition/keyhistory/condition.go"
)

// keyMistake returns a bug that makes the history of a key non-linearizable.
func keyMistake(name string, seed uint64, edits ...[]overlay.Edit) overlay.Bug {
	const flags = "-test.run=^TestKeyHistoriesAreLinearizable$"
	return overlay.Bug{Name: name, Rules: "linearizability", Seed: seed, Flags: flags, Edits: slices.Concat(edits...)}
}

var mistakeSuite = overlay.Suite{Search: "-test.run=^TestLatestReadsAreLinearizable$", Seeds: 60, Bugs: []overlay.Bug{
	{Name: "a lookup by key is not confirmed", Rules: registerGet, Seed: 1,
		Edits: replace("replica/node/key_lookup.go", "req.MinOffset == keylookup.HighWatermark { // any", "false { // any")},
	{Name: "a lease counts as a confirmation", Rules: registerGet, Seed: 1,
		Edits: replace("replica/node/confirm_leader.go", "len(view.State.Replicas) == 1", "@ || n.InTouch()")},
	{Name: "offsets of a partition are not confirmed", Rules: registerLatestInfo, Seed: 1,
		Edits: replace("internal/broker/confirmed_read.go", "if req.Confirm {", "if false {")},
	{Name: "a job lookup neither syncs the metadata nor is confirmed", Rules: registerJobs, Seed: 16,
		Edits: slices.Concat(
			replace("service/internal/scheduler/inspect.go", ".LatestInfo(", ".LeaderInfo("),
			replace("service/jobs/group.go", "g.router.Sync(syncCtx)", "syncCtx.Err()"))},
	{Name: "Table.Sync does not sync the metadata", Rules: registerSync, Seed: 1,
		Edits: replace("internal/cluster/table/table.go", "err := t.syncMetadata(ctx)\n\tif err == nil", "err := ctx.Err()\n\tif err == nil")},
	{Name: "a group's description is not confirmed", Rules: registerDescribe, Seed: 3, Edits: unconfirmedCoordinator},
	{Name: "committed offsets are not confirmed", Rules: registerFetch, Seed: 3, Edits: unconfirmedCoordinator},
	{Name: "a member's heartbeat is not confirmed", Rules: registerMemberLease, Seed: 3,
		Edits: replace("internal/broker/coordinators.go", "req.Epoch < group.Join", "true")},
	{Name: "L4: a controller renews its own lease", Rules: "brokerLease", Seed: 5,
		Edits: replace("replica/node/controller_requests.go", "req.Broker != d.self ||", "true ||")},
	{Name: "T19: an open transaction counts as undecided", Rules: registerGetAfterKills + " " + registerSyncAfterKills, Seed: 5,
		Test:  "TestReadWaitsForTheMarkerOfACommit",
		Edits: replace(undecidedFile, "n.mayBeCommitting(ctx, open[i])", "false && @")},
	{Name: "T19: records behind an open transaction are ignored", Rules: registerGetAfterKills + " " + registerSyncAfterKills, Seed: 1,
		Test:  "TestReadWaitsForARecordBehindAnOpenTransaction",
		Edits: replace(undecidedFile, "!isOpen && !isHidden(l, b)", "false && @")},
	{Name: "T19: a scan outlives its transactions", Test: "TestReadWaitsForACommitBehindAnOpenTransaction",
		Edits: replace(undecidedFile, "slices.ContainsFunc(c.scannedOpen, hasEnded)", "false && @")},
	{Name: "T19: the coordinator is not confirmed", Test: "TestReadDistrustsAReplacedCoordinator",
		Edits: replace("internal/broker/committed_end.go", "return serveConfirmed(ctx, k, refusal, check)", "if k != nil { return check(k.service) }; @")},
	{Name: "T19: the leader is not confirmed after the response", Test: "TestReadDistrustsALeaderThatIsReplacedMeanwhile",
		Edits: replace(undecidedFile, "awaitConfirmation() != partition.OK", "false && @")},
	{Name: "T19: a marker that overtakes the request is ignored", Test: "TestReadNoticesAMarkerThatOvertakesItsRequest",
		Edits: replace(undecidedFile, "!r.isStillOpen(t)", "false && @")},
	{Name: "T19: a read uses a check from before its arrival", Test: "TestReadWaitsForTheMarkerOfACommit",
		Edits: replace(undecidedFile, "earlier := c.started.Load()", "earlier := int64(0)")},
	{Name: "T19: a failed request counts as a response", Test: "TestReadWaitsIfTheCoordinatorRunsAnEarlierRelease",
		Edits: replace(undecidedFile, "err != nil || resp.Code != partition.OK || resp.Committing", "err == nil && resp.Committing")},

	keyMistake("E2: aborted records are visible", 1,
		replace(cursorFile, "visible.Count() == 0", "false")),
	keyMistake("E2: an open transaction counts as committed", 1,
		replace(cursorFile, "return keyhistory.Undecided", "return keyhistory.Committed")),
	keyMistake("E2: a run has only the latest record of each key", 1,
		replace("replica/internal/keyindex/history_search.go", "range s.locations[e.hash]", "@[:0]")),
	keyMistake("E2: a damaged run is used", 1,
		replace("replica/internal/keyindex/run_reader.go", "number != r.verified &&", "false &&")),
	{Name: "E2: a history uses a verdict whose marker is not committed", Test: "TestHistoryDistrustsAnAbortOfADeposedLeader",
		Edits: replace(cursorFile, "c.isProvisional || !isStable", "false && !isStable")},
	keyMistake("E3: the leader is not confirmed", 1,
		replace(keyHistoryFile, "code := awaitConfirmation(); code != partition.OK", "@ && false")),
	keyMistake("E3: a new leader does not wait for its first offset", 1,
		replace(keyHistoryFile, "r.awaitCommit(ctx, role, role.Begin)", "r.awaitCommit(ctx, role, 0)")),
	keyMistake("E3: a history ends before a commit whose marker is missing", 1,
		replace(undecidedFile, "mayHaveCommitted[i] ||", "false && @")),
	keyMistake("E3: a history ends before a record behind an open transaction", 1,
		replace("replica/internal/keyindex/history_read.go", "t, _ := c.index.cfg.Log.TransactionOf(b.ProducerID())",
			"if presence == keyhistory.Committed { c.skipTo(b.Next()); return nil }; @")),
	keyMistake("E4: a send ignores an undecided record", 1,
		replace(conditionFile, "s.Last == Undecided || s.Next == Undecided", "s.Last == Undecided")),
	keyMistake("E4: an undecided record is a conflict", 1,
		replace(conditionFile, "return partition.AppendUndecided, false", "return partition.AppendLost, false")),
	keyMistake("E4: last need not be a record of the key", 1,
		replace(conditionFile, "s.Last == Absent && last >= s.Start", "false")),
	keyMistake("E4: a deposed leader reports that last is out of range", 1,
		replace("internal/cluster/produce_if.go", "resp.Outcome == partition.AppendAhead &&", "!req.PerKey && @")),
	keyMistake("E5: a call does not recognize its own write", 1,
		replace(conditionFile, "s.Next == Committed && isSameCall(s.NextHeader, sent)", "false")),
	keyMistake("E5: the identity ignores the sequence", 1,
		replace(conditionFile, " && a.BaseSequence() == b.BaseSequence()", "")),
	keyMistake("E5: the identity ignores the producer", 1,
		replace(conditionFile, "a.ProducerID() == b.ProducerID() && ", "")),
	keyMistake("E5: a repeated call gets a new identity", 1,
		replace("partition/produce/send_if_unchanged.go", "send.batchID.ID == 0", "true")),
	keyMistake("E6: the append does not check the claim", 1,
		replace(trackingFile, "t.End(c.key) > c.from", "false")),
	keyMistake("E6: the tracker ignores plain sends", 1,
		replace(trackingFile, "code := r.Replica.Produce(", "if o.keyClaim == nil && !o.Batch.Transactional() { o.keys = nil }; @")),
	keyMistake("E6: the tracker ignores transactions", 1,
		replace(trackingFile, "code := r.Replica.Produce(", "if o.Batch.Transactional() { o.keys = nil }; @")),
	keyMistake("E6: the tracker ignores the records that a leader inherits", 1,
		replace(trackingFile, "next.Skip(role.Begin)", "next.Add(nil, role.Begin)")),
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
