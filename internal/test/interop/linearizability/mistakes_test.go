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

const undecidedFile = "replica/node/transaction_undecided.go"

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
		Edits: replace(undecidedFile, "c.node.mayBeCommitting(ctx, open[i])", "false && @")},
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
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
