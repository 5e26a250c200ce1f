package servicelife

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// The ledger is the part of the service that must process each record exactly once. A Transactor
// copies payments to charges, and handlers add each charge to its account's total. A batch handler
// also exports the payments to a database.
const (
	chargeGroup = "charge"
	totalGroup  = "total"
	exportGroup = "export"
)

var (
	payments = samsa.JSON[payment]("payments")
	charges  = samsa.JSON[payment]("charges")
	totals   = samsa.JSON[total]("totals")

	ledgerTopics = []samsa.TopicConfig{
		{Name: payments.Name, Partitions: 1, Retention: -1},
		{Name: charges.Name, Partitions: 2, Retention: -1},
		{Name: totals.Name, Partitions: 1, Compact: true},
	}
)

// A paymentKind determines how the ledger's workers react to a payment.
type paymentKind string

const (
	ordinary     paymentKind = "ordinary"
	aborting     paymentKind = "aborting"     // aborts its first transaction
	retried      paymentKind = "retried"      // is added to the total at the last attempt
	declined     paymentKind = "declined"     // fails every attempt, and is in no total
	hanging      paymentKind = "hanging"      // its first attempt blocks until Config.Timeout
	lengthy      paymentKind = "lengthy"      // takes a second while the ledger is busy
	unexportable paymentKind = "unexportable" // fails the commit of its whole batch
)

type payment struct {
	ID      int
	Account string
	Amount  int
	Kind    paymentKind
}

type total struct{ Count, Sum int }

func (t total) plus(p payment) total { return total{t.Count + 1, t.Sum + p.Amount} }

// A ledgerModel is the part of the model that concerns payments.
type ledgerModel struct {
	payments      []payment   // acknowledged, and not lost with the cluster
	sentAt        []time.Time // indexed by payment ID
	exported      map[int]bool
	due           time.Time // when the latest attempt is due
	busyUntil     time.Time
	failureLogged bool // a warning has shown the error of a retried charge
}

func (l *ledgerModel) expectWorkAfter(d time.Duration) { l.due = latest(l.due, time.Now().Add(d)) }

// A ledgerSnapshot is the output of the ledger's workers.
type ledgerSnapshot struct {
	totals      map[string]total
	deadLetters map[paymentKind]map[int]bool // payment IDs, by the kind that the letter's group cannot handle
}

func (sim *simulation) readLedger() ledgerSnapshot {
	s := ledgerSnapshot{totals: readTable(sim, sim.remote.totals), deadLetters: make(map[paymentKind]map[int]bool)}
	for kind, group := range map[paymentKind]string{declined: totalGroup, unexportable: exportGroup} {
		s.deadLetters[kind] = make(map[int]bool)
		for letter, err := range handle.Letters(sim.ctx, sim.client, group) {
			sim.must(err)
			p, err := payments.Decode(letter.Record.Value)
			sim.must(err)
			sim.require(p.Kind == kind, "letters", "payment %v is a dead letter of %s: %s", p, group, letter.Error)
			s.deadLetters[kind][p.ID] = true
		}
	}
	return s
}

// checkExact requires each total to be the sum of a prefix of its account's payments.
func (l *ledgerModel) checkExact(s ledgerSnapshot) error {
	want := make(map[string]total)
	for _, p := range l.payments {
		if p.Kind != declined && want[p.Account].Count < s.totals[p.Account].Count {
			want[p.Account] = want[p.Account].plus(p)
		}
	}
	if !maps.Equal(s.totals, want) {
		return fmt.Errorf("the totals are %v instead of %v", s.totals, want)
	}
	return nil
}

// checkFinished returns an error that names the first payment with unfinished work.
func (l *ledgerModel) checkFinished(s ledgerSnapshot) error {
	counts := make(map[string]int)
	for _, p := range l.payments {
		counts[p.Account]++
		letters, fails := s.deadLetters[p.Kind]
		switch {
		case p.Kind != declined && counts[p.Account] > s.totals[p.Account].Count:
			return fmt.Errorf("payment %v is not in the total %v", p, s.totals[p.Account])
		case p.Kind != unexportable && !l.exported[p.ID]:
			return fmt.Errorf("payment %v is not exported", p)
		case fails && !letters[p.ID]:
			return fmt.Errorf("payment %v has no dead letter", p)
		}
	}
	return nil
}

// checkLedger compares the ledger with the model, and describes any work that is unfinished but not
// yet overdue. The remote process must be running.
func (sim *simulation) checkLedger() (unfinished error) {
	began := &clusterSnapshot{startedAt: time.Now()}
	s := sim.readLedger()
	var inexact error
	var overdue, logged bool
	sim.withLock(func() {
		l := &sim.ledger
		inexact, unfinished, logged = l.checkExact(s), l.checkFinished(s), l.failureLogged
		overdue = sim.deadlinePassed(began, l.due, l.busyUntil)
	})
	sim.require(inexact == nil, "totals", "%v", inexact)
	sim.require(unfinished == nil || !overdue, "progress", "%v", unfinished)
	sim.require(logged || len(s.deadLetters[declined]) == 0, "visibility", "a charge has used up its attempts, and no warning has shown its error")
	return unfinished
}

// drainLedger waits until all payments are finished.
func (sim *simulation) drainLedger() {
	sim.startWorkers()
	deadline := time.Now().Add(30 * time.Minute) // endless retries are never overdue
	for err := sim.checkLedger(); err != nil; err = sim.checkLedger() {
		sim.require(time.Now().Before(deadline), "progress", "%v", err)
		sim.sleep(5 * time.Second)
	}
}

// rollBackLedger removes the payments that a restore has lost. None may be older than archivedUntil.
func (sim *simulation) rollBackLedger(archivedUntil time.Time) {
	restored := make(map[payment]bool)
	for _, part := range unexported.KnownPartitions(sim.client, payments.Name) {
		start, end, err := part.Bounds(sim.ctx)
		sim.must(err)
		for rec, err := range part.Range(sim.ctx, start, end.Offset) {
			sim.must(err)
			p, err := payments.Decode(rec.Value)
			sim.must(err)
			restored[p] = true
		}
	}
	sim.mu.Lock()
	defer sim.mu.Unlock()
	l := &sim.ledger
	sim.logEventLocked("  %d of %d payments are restored", len(restored), len(l.payments))
	for _, p := range l.payments {
		if !restored[p] && !l.sentAt[p.ID].After(archivedUntil) {
			sim.recordViolation("backup", "payment %v of %s is not restored", p, sim.formatTime(l.sentAt[p.ID]))
		}
	}
	l.payments = slices.DeleteFunc(l.payments, func(p payment) bool { return !restored[p] })
}
