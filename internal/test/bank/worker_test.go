package bank

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

const (
	group       = "tellers"
	ledgerTopic = "ledger"
	vaultTopic  = "vault" // nobody consumes it
)

var accounts = []string{"alice", "bob", "carol"}

// A move is the arrival of a coin in an account. The coin's record and both ledger entries carry it.
type move struct {
	coin, hop int
	attempt   int64 // identifies the try that has made the records; 0 for a new coin
}

func (m move) record(topic, key string) samsa.Record {
	return samsa.Record{Topic: topic, Key: []byte(key), Value: fmt.Append(nil, m.coin, m.hop, m.attempt)}
}

func parseMove(rec samsa.Record) (m move) {
	if _, err := fmt.Sscan(string(rec.Value), &m.coin, &m.hop, &m.attempt); err != nil {
		panic(err)
	}
	return m
}

// moveOn returns the records that move the coin in rec to the next account or, at the end of the
// test, to the vault.
func (b *bank) moveOn(rec samsa.Record, attempt int64) []samsa.Record {
	m := parseMove(rec)
	m.hop, m.attempt = m.hop+1, attempt
	to := accounts[m.hop%len(accounts)]
	if b.closing.Load() {
		to = vaultTopic
	}
	recs := []samsa.Record{
		m.record(ledgerTopic, "debit "+rec.Topic),
		m.record(to, fmt.Sprint(m.coin)),
		m.record(ledgerTopic, "credit "+to),
	}
	if b.hasRegister() {
		recs = append(recs, m.registerEntry())
	}
	return recs
}

// A worker is one process that moves coins.
type worker struct {
	*bank
	link   *link
	client *samsa.Client
}

// A program is what a worker runs until ctx ends.
type program func(ctx context.Context, w *worker) error

var errDeclined = errors.New("declined")

// Short timeouts let a pause of a few seconds cost a worker its partitions.
var consumerTimeouts = samsa.ConsumerConfig{SessionTimeout: 2 * time.Second, RebalanceTimeout: 2 * time.Second}

// think takes the time that a worker needs between two steps, and sometimes fails.
func (w *worker) think(ctx context.Context) error {
	sleep(ctx, w.dice.upTo(400*time.Millisecond))
	w.link.awaitResume(ctx)
	if w.flaky.Load() && w.dice.intN(20) == 0 {
		return errDeclined
	}
	return nil
}

// useTransactor polls before its transaction, and sometimes again inside it.
func useTransactor(ctx context.Context, w *worker) error {
	cfg := consumerTimeouts
	cfg.Group, cfg.Topics, cfg.Manual = group, accounts, true
	consumer, err := w.client.NewConsumer(cfg)
	if err != nil {
		return err
	}
	t, err := w.client.NewTransactor(samsa.TransactorConfig{
		Consumer: consumer, Timeout: 6 * time.Second, Producer: samsa.ProducerConfig{DeliveryTimeout: 5 * time.Second},
	})
	if err != nil {
		return err
	}
	for {
		recs, err := consumer.Poll(ctx, 1+w.dice.intN(8))
		if err != nil {
			return err
		}
		attempt := w.lastAttempt.Add(1)
		err = t.Do(ctx, func(tx *samsa.Tx) error {
			for {
				for _, rec := range recs {
					if err := tx.Send(w.moveOn(rec, attempt)...); err != nil {
						return err
					}
				}
				if err := w.think(ctx); err != nil || w.dice.intN(3) > 0 {
					return err
				}
				briefly, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
				recs, _ = consumer.Poll(briefly, 4)
				cancel()
			}
		})
		if !errors.Is(err, samsa.ErrOutcomeUnknown) {
			w.report(attempt, err == nil)
		}
		if err != nil && !errors.Is(err, samsa.ErrAborted) && !errors.Is(err, samsa.ErrOutcomeUnknown) && !errors.Is(err, errDeclined) {
			return err
		}
	}
}

// useHandlers moves several coins at once, and retries the moves that fail.
func useHandlers(ctx context.Context, w *worker) error {
	cfg := handle.Config{Group: group, Topics: accounts, Attempts: 1000, Grace: time.Second, Consumer: consumerTimeouts}
	return handle.Run(ctx, w.client, cfg, func(ctx context.Context, rec samsa.Record) error {
		attempt := w.lastAttempt.Add(1)
		err := errors.Join(handle.Send(ctx, w.moveOn(rec, attempt)...), w.think(ctx))
		if err != nil {
			w.report(attempt, false)
		}
		return err
	})
}
