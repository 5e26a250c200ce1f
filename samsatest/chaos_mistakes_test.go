package samsatest_test

import (
	"flag"
	"testing"

	"github.com/samsalog/samsa/internal/test/overlay"
)

var plantMistakes = flag.Bool("mistakes", false, "revert each rule of package identity, and require the chaos test to detect that")

func identityMistake(rule string, seed uint64, name, file, old, replacement string) overlay.Bug {
	return overlay.Bug{Name: name, Rules: rule, Seed: seed, Edits: overlay.Replace(file, old, replacement)}
}

// identityMistakes lists reverts with the rule whose check detects each. A revert of A6 shows as a
// violation of A5, and one of A8 as a violation of A9.
var identityMistakes = overlay.Suite{Search: "-test.run=ChaosKeepsClustersApart", Seeds: 40, Bugs: []overlay.Bug{
	identityMistake("A1", 3, "a request for another cluster is admitted",
		"replica/identity/check.go", "namesCluster && hasCluster && s.Cluster != cluster", "false"),
	identityMistake("A1", 2, "a request for another broker is admitted",
		"replica/identity/check.go", "s.To != partition.NoBroker && s.To != id", "false"),
	identityMistake("A1", 4, "a request for another address is admitted",
		"replica/identity/check.go", "case s.ToAddr != 0 && s.ToAddr != addr:", "case false:"),
	identityMistake("A1 A2", 2, "the server handles every request",
		"internal/broker/server.go", "self.admit(ctx, &stamp, need)", "self.admit(ctx, new(identity.Stamp), need); _ = stamp"),
	identityMistake("A1 A2", 2, "the caller sends no stamp",
		"internal/cluster/caller.go", "f.Head = stamp.AppendTo(f.Head)", ""),
	identityMistake("A2", 4, "any incarnation may send a message between brokers",
		"replica/identity/check.go", "case RegisteredRun:", "@ return Admitted"),
	identityMistake("A2", 4, "a broker's client may send from any address",
		"replica/identity/check.go", "if sameAddr {", "if true {"),
	identityMistake("A3", 7, "a leader serves a fetch in any later epoch",
		"replica/identity/check.go", "case epoch == registered.Epoch:", "case epoch >= registered.Epoch:"),
	identityMistake("A4", 4, "a voter admits a copied directory",
		"replica/identity/check.go", "isCopy && !registered.Fenced", "false && @"),
	identityMistake("A5", 4, "a cluster that has moved uses every address",
		"replica/identity/addresses.go", "!a.moved ||", "true ||"),
	identityMistake("A5", 4, "the metadata image withholds no address",
		"replica/node/metadata.go", "n.addresses.Withhold(image.Brokers)", ""),
	identityMistake("A5", 4, "the lookup of a broker withholds no address",
		"replica/node/metadata.go", "b.Addr = p.addresses.Addr(b)", ""),
	identityMistake("A5", 2, "the list of brokers withholds no address",
		"replica/node/metadata.go", "p.addresses.Withhold(p.table.Brokers())", "p.table.Brokers()"),
	identityMistake("A5", 4, "the controller unfences a broker before the original's are fenced",
		"replica/identity/addresses.go", "return senderFenced && awaited", "return false && senderFenced && awaited"),
	identityMistake("A7", 19, "a broker that has voters accepts an invitation",
		"replica/quorum/invitation.go", "e.observer.ticksWithoutLeader >= delay", "delay > 0"),
	identityMistake("A7", 19, "a copy never stops inviting",
		"replica/quorum/invitation.go", "declined.final = true", ""),
	identityMistake("A9", 1, "a client takes an unrelated cluster for a replacement",
		"replica/identity/lineage.go", "!next.ReportsAge,", "true,"),
	identityMistake("A9", 8, "a client follows an unrelated cluster once its own is silent",
		"replica/identity/lineage.go", "if waited {\n\t\treturn Refuse", "if true {\n\t\treturn Replace"),
}}

func TestIdentityMistakesApplyToTheSource(t *testing.T) { identityMistakes.CheckEdits(t) }

func TestIdentityMistakesAreDetected(t *testing.T) {
	if !*plantMistakes {
		t.Skip("-mistakes is not set")
	}
	identityMistakes.Detect(t)
}
