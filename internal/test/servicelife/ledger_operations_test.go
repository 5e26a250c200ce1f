package servicelife

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// pay gives the payments their IDs and amounts, sends them, and adds them to the model.
func (sim *simulation) pay(batch ...payment) {
	sim.startLedger()
	recs := make([]samsa.Record, len(batch))
	for i := range batch {
		p := &batch[i]
		p.ID, p.Amount = len(sim.ledger.sentAt)+i, 1+sim.rng.IntN(1_000_000)
		if p.Kind == declined { // the next record of its key would get no retry
			p.Account = fmt.Sprint("closed-", p.ID)
		}
		var err error
		recs[i], err = payments.Record([]byte(p.Account), *p)
		sim.must(err)
	}
	_, err := sim.producer.SendAll(sim.ctx, recs)
	sim.must(err)
	sim.withLock(func() {
		sim.logEventLocked("  sent %d payments: %.500s", len(batch), fmt.Sprint(batch))
		l := &sim.ledger
		l.payments = append(l.payments, batch...)
		l.sentAt = append(l.sentAt, slices.Repeat([]time.Time{time.Now()}, len(batch))...)
		l.expectWorkAfter(0)
	})
}

func (sim *simulation) randomAccount() string { return fmt.Sprint("account-", sim.rng.IntN(5)) }

// sendPayments returns while the payments are being processed, so that the next operation meets them.
func (sim *simulation) sendPayments() {
	batch := make([]payment, 1+sim.rng.IntN(8))
	for i := range batch {
		batch[i] = payment{Account: sim.randomAccount(), Kind: ordinary}
		if sim.oneIn(4) {
			batch[i].Kind = pick(sim, aborting, retried, declined, hanging, unexportable)
		}
	}
	sim.pay(batch...)
	sim.sleep(pick(sim, 0, sim.randomDuration(2*time.Second)))
}

// floodOneAccount sends more lengthy payments of one account than a partition keeps in memory. They must
// not hold up another account. Later operations meet the rest of the backlog.
func (sim *simulation) floodOneAccount() {
	const backlog = 520
	if !sim.ledger.busyUntil.IsZero() {
		return // a flood is expensive, so a simulation has at most one
	}
	sim.drainLedger()
	busy, partitions := sim.randomAccount(), len(unexported.KnownPartitions(sim.client, charges.Name))
	other := otherKeyOfPartition(busy, partitions)
	before := readTable(sim, sim.remote.totals)[other]
	sim.logEvent("flood %s with payments", busy)
	deadline := time.Now().Add(2 * progressLimit)
	sim.withLock(func() { sim.ledger.busyUntil = deadline.Add(progressLimit) })
	sim.pay(slices.Repeat([]payment{{Account: busy, Kind: lengthy}}, backlog)...)
	sim.pay(payment{Account: other, Kind: ordinary})
	for readTable(sim, sim.remote.totals)[other] == before {
		sim.require(time.Now().Before(deadline), "fairness", "%s waits for the backlog of %s", other, busy)
		sim.sleep(5 * time.Second)
	}
}

// chargePerRecord briefly deploys a loop that calls Do for each record of a Poll, and whose third
// transaction fails. Whether or not Do refuses the loop, the usual one must find all remaining payments.
func (sim *simulation) chargePerRecord() {
	sim.stopWorkers()
	sim.pay(slices.Repeat([]payment{{Account: sim.randomAccount(), Kind: ordinary}}, 5)...)
	err := withTransactor(sim.ctx, sim.client, func(ctx context.Context, consumer *samsa.Consumer, transactor *samsa.Transactor) error {
		recs, err := consumer.Poll(ctx, 500)
		for i := 0; i < len(recs) && err == nil; i++ {
			err = transactor.Do(ctx, func(tx *samsa.Tx) error {
				if i == 2 {
					return errHandler
				}
				return tx.Send(chargeOf(recs[i]))
			})
		}
		return err
	})
	sim.logEvent("call Do for each polled payment: %v", err)
	sim.startWorkers()
}

// addLedgerPartition moves accounts to other partitions. That keeps their order only if no payment is
// in progress.
func (sim *simulation) addLedgerPartition() {
	sim.drainLedger()
	name := pick(sim, ledgerTopics...).Name
	count := len(unexported.KnownPartitions(sim.client, name))
	sim.logEvent("add partition %d to %s", count, name)
	sim.must(unexported.Router(sim.client).TopicAdmin().Grow(sim.ctx, name, count+1)) // even if it is compacted, as Kafka's tools do
	sim.sleep(15 * time.Second)                                                       // wait until all producers have the change
	sim.sendPayments()
}
