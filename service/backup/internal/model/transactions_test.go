package model

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// Each teller consumes the payments in a group of its own. In one transaction, it commits its position n,
// and sets its balance to -n in the debits and to n in the credits. So the sum of all balances is 0.
const (
	paymentsTopic = "payments"
	debitsTopic   = "debits"
	creditsTopic  = "credits" // is compacted
	tellers       = 2
)

var errDeclined = errors.New("the payment is declined")

type teller struct {
	w          *world
	name       string
	consumer   *samsa.Consumer
	transactor *samsa.Transactor
}

func tellerName(i int) string { return fmt.Sprint("teller-", i) }

func (w *world) newTeller(i int) *teller {
	consumer, err := w.client.NewConsumer(samsa.ConsumerConfig{Group: tellerName(i), Topics: []string{paymentsTopic}, Manual: true})
	w.must(err)
	transactor, err := w.client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	w.must(err)
	return &teller{w, tellerName(i), consumer, transactor}
}

// pay handles a new payment in a transaction that stays open for up to twice the pause.
func (t *teller) pay(pause time.Duration, commit bool) {
	w := t.w
	_, err := w.producer.Send(w.ctx, samsa.Record{Topic: paymentsTopic})
	var recs []samsa.Record
	if err == nil {
		recs, err = t.consumer.Poll(w.ctx, 100)
	}
	if err != nil {
		w.t.Error(err)
		return
	}
	err = t.transactor.Do(w.ctx, func(tx *samsa.Tx) error {
		n := recs[len(recs)-1].Offset + 1
		for i, topic := range []string{debitsTopic, creditsTopic} {
			value := fmt.Sprint(n * samsa.Offset(2*i-1))
			if !commit {
				value = "declined"
			}
			if err := errors.Join(tx.Send(samsa.Record{Topic: topic, Key: []byte(t.name), Value: []byte(value)}), tx.Flush()); err != nil {
				return err
			}
			time.Sleep(upTo(w.noise, pause))
		}
		if !commit {
			return errDeclined
		}
		return nil
	})
	if err != nil && !errors.Is(err, errDeclined) && !errors.Is(err, samsa.ErrAborted) {
		w.t.Error(err)
	}
}

// transact runs a slow and a fast teller, so that cuts find committed transactions behind open ones. It then
// commits between the reads of two ends, after the writer's hold has lapsed.
func (w *world) transact() {
	for _, cfg := range []samsa.TopicConfig{{Name: paymentsTopic}, {Name: debitsTopic}, {Name: creditsTopic, Compact: true}} {
		w.must(w.client.CreateTopic(w.ctx, cfg))
	}
	var all []*teller
	var working sync.WaitGroup
	deadline := time.Now().Add(4 * w.cfg.Interval)
	for i, pause := range [tellers]time.Duration{2 * w.cfg.Interval, w.cfg.Interval / 3} {
		t := w.newTeller(i)
		all = append(all, t)
		working.Go(func() {
			for time.Now().Before(deadline) {
				t.pay(pause, w.noise.IntN(4) > 0)
			}
		})
	}
	working.Wait()
	w.race(func() {}, call{opEnd, pick(w.rng, debitsTopic, creditsTopic)}, func() { all[0].pay(time.Millisecond, true) })
	for _, t := range all {
		w.must(errors.Join(t.transactor.Close(), t.consumer.Close()))
	}
}

// checkTellers verifies that a restored cluster has each transaction entirely or not at all.
func (w *world) checkTellers(client *samsa.Client) error {
	if !slices.Contains(unexported.KnownTopics(client), creditsTopic) {
		return nil
	}
	sum := 0
	var credits map[string]entry
	for _, topic := range []string{debitsTopic, creditsTopic} {
		info, err := client.Topic(topic).Partition(0).Info(w.ctx)
		w.must(err)
		if info.Stable != info.HighWatermark {
			return fmt.Errorf("%s has an open transaction at offset %d", topic, info.Stable)
		}
		entries := w.readLog(client, topic, 0).entries
		if slices.ContainsFunc(entries, func(e entry) bool { return e.value == "declined" }) {
			return fmt.Errorf("%s has an aborted record: %v", topic, entries)
		}
		credits = tableOf(entries)
		for _, e := range credits {
			n, _ := strconv.Atoi(e.value)
			sum += n
		}
	}
	if sum != 0 {
		return fmt.Errorf("the sum of the balances is %d", sum)
	}
	for i := range tellers {
		info, err := client.Group(tellerName(i)).Info(w.ctx)
		if !errors.Is(err, samsa.ErrUnknownGroup) {
			w.must(err)
		}
		committed := ""
		for _, p := range info.Partitions {
			if p.Committed > 0 {
				committed = fmt.Sprint(p.Committed)
			}
		}
		if balance := credits[tellerName(i)].value; balance != committed {
			return fmt.Errorf("%s has the balance %q and the commit %q", tellerName(i), balance, committed)
		}
	}
	return nil
}
