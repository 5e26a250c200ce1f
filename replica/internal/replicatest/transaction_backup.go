package replicatest

import (
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/group/txn"
)

// startBackup starts, for every tenth seed, a client that holds commits as a backup does.
func (l *transactionWorkload) startBackup() {
	const id = 99
	if seed := l.w.opt.Seed; seed%10 == 0 {
		l.holdCommits(&client{w: l.w, id: id, rng: rand.New(rand.NewPCG(seed, 100+id))})
	}
}

// holdCommits begins, renews and releases holds at random until the faults end. A hold whose
// release is lost, or never sent, must expire.
func (l *transactionWorkload) holdCommits(c *client) {
	l.w.schedule(randomDuration(c.rng, 0, 200*time.Millisecond), nil, noPrecondition, "hold", func() {
		if l.w.faultsEnded {
			return
		}
		leader, _ := c.lookupLeader(l.coordinatorID)
		r := txn.HoldRequest{Sender: uint64(c.id), Hold: c.rng.IntN(4) == 0}
		l.w.callCoordinator(nil, leader, "", r, func(any) { l.holdCommits(c) })
	})
}
