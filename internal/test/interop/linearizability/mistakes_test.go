package linearizability

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// replace edits a file of the root module.
func replace(file, old, replacement string) []overlay.Edit {
	return overlay.Replace("../../../"+file, old, replacement)
}

var unconfirmedCoordinator = replace("internal/broker/confirmed_read.go", "awaitConfirmation() != partition.OK", "false && @")

var mistakeSuite = overlay.Suite{Search: "-test.run=^TestLatestReadsAreLinearizable$", Seeds: 60, Bugs: []overlay.Bug{
	{Name: "a lookup by key is not confirmed", Rules: registerGet, Seed: 1,
		Edits: replace("replica/node/key_lookup.go", "req.MinOffset == keylookup.HighWatermark { // any", "false { // any")},
	{Name: "a lease counts as a confirmation", Rules: registerGet, Seed: 1,
		Edits: replace("replica/node/confirm_leader.go", "len(view.State.Replicas) == 1", "@ || n.InTouch()")},
	{Name: "offsets of a partition are not confirmed", Rules: registerLatestInfo, Seed: 1,
		Edits: replace("internal/broker/confirmed_read.go", "if req.Confirm {", "if false {")},
	{Name: "a job lookup asks for no confirmation", Rules: registerJobs, Seed: 1,
		Edits: replace("service/internal/scheduler/inspect.go", "router.LatestInfo(", "router.LeaderInfo(")},
	{Name: "a client accepts offsets from an earlier epoch", Rules: registerSync, Seed: 1,
		Edits: replace("internal/cluster/partition.go", "resp.Epoch < st.Epoch", "false")},
	{Name: "a group's description is not confirmed", Rules: registerDescribe, Seed: 1, Edits: unconfirmedCoordinator},
	{Name: "committed offsets are not confirmed", Rules: registerFetch, Seed: 1, Edits: unconfirmedCoordinator},
	{Name: "a member's heartbeat is not confirmed", Rules: registerMemberLease, Seed: 1,
		Edits: replace("internal/broker/coordinators.go", "req.Epoch < group.Join", "true")},
	{Name: "L4: a controller renews its own lease", Rules: "brokerLease", Seed: 7,
		Edits: replace("replica/node/controller_requests.go", "req.Broker != d.self ||", "true ||")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
