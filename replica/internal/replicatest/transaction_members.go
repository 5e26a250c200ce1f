package replicatest

import (
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// The simulator runs no groups. In some runs, it makes members the owners of transactional IDs, and removes
// them at arbitrary moments while they keep working (rule T18).

const simulatedGroup = "handlers"

// newOwner returns the token for a client's Init.
func (t *transactor) newOwner() partition.UUID {
	token := randomUUID(t.rng)
	if t.protocol != samsaV2 || t.w.opt.Seed/1024%2 == 0 {
		return token
	}
	t.w.transactions.members = append(t.w.transactions.members, token.String())
	return txn.MemberOwner(simulatedGroup, token.String())
}

// updateMembers now and then removes all members, until the next call.
func (t *coordinatorTerm) updateMembers() {
	w := t.c.p.w
	if len(w.transactions.members) == 0 {
		return
	}
	present := w.faultsEnded || w.transactions.rng.IntN(10) > 0
	for _, member := range w.transactions.members {
		t.transactions.SetMember(simulatedGroup, member, present)
	}
	t.transactions.CheckOwners(t.c.now())
}
