package group

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

// mistakeSuite holds bugs that reveal uncommitted or outdated state. The simulators do not run the
// Service, so direct tests must detect them, on both sides of coordinator.Host.
var mistakeSuite = overlay.Suite{Bugs: []overlay.Bug{
	{Name: "markers leave before the verdict is committed", Test: "SendsMarkersAfterVerdictIsCommitted",
		Edits: overlay.Replace("group/coordinator/sequencer.go", "s.host.SendMarkers(s.end,", "s.host.SendMarkers(0,")},
	{Name: "a requested barrier is not appended", Test: "RefusesTransactionOnlyAfterBarrier",
		Edits: overlay.Replace("group/coordinator/transactions.go", "if out.Barrier", "@ && false")},
	{Name: "an orphan is declared without a barrier", Test: "DeclaresOrphanOnlyAfterBarrier",
		Edits: overlay.Replace("group/coordinator/transactions.go", "t.sequencer.barrier()\n\t\tt.sequencer.Reply(token, txn.ResolveResponse{})", "if true { t.sequencer.Reply(token, txn.ResolveResponse{}); return }; @")},

	{Name: "the host sends markers at once", Test: "SendsMarkersAfterVerdictIsCommitted",
		Edits: overlay.Replace("group/service_host.go", "h.t, end)", "h.t, 0)")},
	{Name: "the host sends markers after a failed commit", Test: "RevealsNoVerdictThatFailsToCommit",
		Edits: overlay.Replace("group/service_host.go", "h.t, end)", "@ || true")},
	{Name: "the host replies at once", Test: "RepliesAfterCommit",
		Edits: overlay.Replace("group/service_host.go", "requiredEndOffset: end", "requiredEndOffset: 0")},
	{Name: "the host does not wait for the last record", Test: "SendsMarkersAfterVerdictIsCommitted",
		Edits: overlay.Replace("group/service.go", "end <= t.committedEndOffset", "@+1")},

	{Name: "a removal aborts nothing", Test: "AbortsTransactionWithItsMember",
		Edits: overlay.Replace("group/service_transactions.go", "if anyRemoved", "@ && false")},
	{Name: "loaded members count as absent", Test: "AbortsTransactionWithItsMember",
		Edits: overlay.Replace("group/service.go", "t.trackMember(group, rec)", "if false { @ }")},
	{Name: "a member of an earlier release gets a stale offset", Test: "FetchListsPendingOffsetsOnlyOnRequest",
		Edits: overlay.Replace("group/coordinator.go", "&& !r.AcceptPending", "&& false")},

	{Name: "a partition moves while its incremental member holds it", Test: "Simulation",
		Edits: overlay.Replace("group/reconcile.go", "next.Pending = append(next.Pending, g)", "_ = g")},
	{Name: "a released partition returns with its former epoch", Test: "KeepsReturnedOnes",
		Edits: overlay.Replace("group/reconcile.go", "AssignedPartition{ID: id, Epoch: next.Epoch}", "AssignedPartition{ID: id, Epoch: min(next.Epoch, 2)}")},
	{Name: "a partition that is returned during its release keeps its epoch", Test: "DuringItsRelease",
		Edits: overlay.Replace("group/member.go", "c.dropReleasedPartitions(m, r.Owned)", "")},
	{Name: "a recreated partition starts beside its predecessor", Test: "ItsPredecessor",
		Edits: overlay.Replace("group/reconcile.go", " || predecessors[id.Partition]", "")},
	{Name: "a stopping member is fenced", Test: "IsNotFenced",
		Edits: overlay.Replace("group/member.go", "m.incremental, m.stopping = r.Incremental, r.Stopping", "m.incremental, m.stopping = r.Incremental, false")},
	{Name: "a partition that was taken away again is resumed", Test: "IncrementalSession",
		Edits: overlay.Replace("group/session.go", "intersectPartitions(resumed, s.assignedPartitions)", "resumed")},
}}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
