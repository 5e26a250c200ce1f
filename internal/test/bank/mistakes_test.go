package bank

import (
	"flag"
	"fmt"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var tryMistakes = flag.Bool("mistakes", false, "build the tests with planted bugs, and require that each is detected")

var mistakeSuite = overlay.Suite{Bugs: mistakes, Search: fmt.Sprint("-test.run=^TestBankWithTransactor$ -kills=", killsPerSeed), Seeds: 100}

var mistakes = []overlay.Bug{
	{Name: "a fetch ignores pending offsets", Seed: 3,
		Edits: overlay.Replace("group/coordinator.go", "pending := c.pendingPartitions(r.Partitions)", "@; pending = nil")},
	{Name: "a consumer starts a partition whose offset is pending", Seed: 4,
		Edits: overlay.Replace("group/consume/start_offset.go", "if pending[parts[i].id]", "@ && false")},
	{Name: "a partition is lost and regained inside Do", Seed: 1,
		Edits: overlay.Replace("group/consume/transaction.go", "c.lostMidway[p.name] = true", "if false { @ }")},
	{Name: "a former member may commit", Seed: 1,
		Edits: overlay.Replace("group/transaction.go", "m, err := c.knownMember(", "return partition.OK; @")},
	{Name: "an abort does not rewind", Seed: 1,
		Edits: overlay.Replace("internal/transactor/transactor.go", "t.cfg.Offsets.Rewind()\n", "if false { @ }\n")},
	{Name: "an abort commits the offsets", Seed: 1,
		Edits: overlay.Replace("group/transaction.go", "t.serial == m.Serial && m.Commit", "t.serial == m.Serial && (m.Commit || true)")},
	{Name: "a commit does not wait for its records", Seed: 1,
		Edits: overlay.Replace("internal/transactor/tx.go", "tx.flush()\n\tcommitting.Wait()", "committing.Wait()")},
	{Name: "a new coordinator sends no markers", Seed: 1,
		Edits: overlay.Replace("group/txn/coordinator.go", "case Decided:\n\t\tc.sendMarkers()", "case Decided:\n\t\tc.phase = Idle")},
	{Name: "the key index sees aborted records and markers", Rules: "lookup", Seed: 1,
		Edits: overlay.Replace("replica/internal/keyindex/update.go", "l.HideAbortedAndMarkers(stored)", "stored")},
	{Name: "the key index ignores checksums", Rules: "lookup", Seed: 3,
		Edits: overlay.Replace("replica/internal/keyindex/run_reader.go", "number != r.verified &&", "false &&")},
}

func TestMistakesApplyToTheSource(t *testing.T) { mistakeSuite.CheckEdits(t) }

func TestMistakesAreDetected(t *testing.T) {
	if !*tryMistakes {
		t.Skip("-mistakes is not set")
	}
	mistakeSuite.Detect(t)
}
