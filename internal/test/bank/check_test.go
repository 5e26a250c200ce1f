package bank

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// readAll returns the committed records of a topic.
func (b *bank) readAll(ctx context.Context, topic string) (all []samsa.Record) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for p := range samsa.PartitionID(2) {
		for rec, err := range b.client.Topic(topic).Partition(p).Range(ctx, 0, -1) {
			if err != nil {
				b.violates("stalled", "%s/%d cannot be read to its end: %v", topic, p, err)
				b.t.FailNow()
			}
			all = append(all, rec)
		}
	}
	return all
}

// check verifies the rules in the package documentation, after all workers have stopped.
func (b *bank) check(ctx context.Context) {
	info, err := b.client.Group(group).Info(ctx)
	require.NoError(b.t, err)
	next := make(map[samsa.TopicPartition]samsa.Offset)
	for _, p := range info.Partitions {
		next[p.TopicPartition] = p.Committed
	}
	var held [coins]int
	moves, hops, visible := make(map[move]int), make(map[[2]int]bool), make(map[int64]bool)
	for _, topic := range append([]string{vaultTopic}, accounts...) {
		for _, rec := range b.readAll(ctx, topic) {
			m := parseMove(rec)
			if hops[[2]int{m.coin, m.hop}] {
				b.violates("once", "coin %d has made hop %d twice", m.coin, m.hop)
				return
			}
			if hops[[2]int{m.coin, m.hop}], visible[m.attempt] = true, true; m.hop > 0 {
				moves[m] = 0
			}
			if rec.Offset >= next[samsa.TopicPartition{Topic: topic, Partition: rec.Partition}] {
				held[m.coin]++
			}
		}
	}
	for coin, n := range held {
		if n != 1 {
			b.violates("sum", "the bank holds coin %d %d times", coin, n)
		}
	}
	b.checkLedger(b.readAll(ctx, ledgerTopic), moves)
	if b.hasRegister() {
		b.checkRegister(ctx, moves)
	}
	aborts := 0
	for attempt, committed := range b.committed {
		switch {
		case committed && !visible[attempt]:
			b.violates("lost", "attempt %d has committed, and has no records", attempt)
		case !committed && visible[attempt]:
			b.violates("aborted", "attempt %d has failed, and has records", attempt)
		case !committed:
			aborts++
		}
	}
	b.t.Logf("seed %d: %d moves in %d attempts, of which %d were reported as failed", b.seed, len(moves), b.lastAttempt.Load(), aborts)
}

// checkLedger requires two entries for each move, and that the live reader has seen exactly those.
func (b *bank) checkLedger(ledger []samsa.Record, moves map[move]int) {
	for _, rec := range ledger {
		m := parseMove(rec)
		if _, ok := moves[m]; !ok {
			b.violates("torn", "%+v is only in the ledger", m)
			return
		}
		moves[m]++
	}
	seen := make(map[move]int)
	for _, m := range b.audited {
		if seen[m]++; seen[m] > moves[m] {
			b.violates("aborted", "the auditor has seen an entry for %+v that is not in the ledger", m)
			return
		}
	}
	for m, entries := range moves {
		switch {
		case entries != 2:
			b.violates("torn", "%+v has %d entries in the ledger", m, entries)
		case seen[m] != 2:
			b.violates("lost", "the auditor has missed an entry for %+v", m)
		case !b.t.Failed():
			continue
		}
		return
	}
}
