package idioms

import (
	"errors"
	"time"

	"github.com/samsalog/samsa"
)

const retryDelay = 100 * time.Millisecond

var retryingConsumers = []program{
	{
		main: retryBySeek, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog, documents, onePartition.withPoison()},
	},
	{
		main: retryByBreak, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog, documents, onePartition.withPoison()},
	},
	{
		main: retryByAbort, inputs: orders, outputs: []string{"invoices"}, checks: checks(eachOnce, committed, stored("invoices", 1)),
		conditions: []condition{trickle, backlog, onePartition.withPoison()},
	},
}

// The other partitions of the Poll go on.
func retryBySeek(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for {
		recs, err := consumer.Poll(r.untilDone, 100)
		if err != nil {
			return err
		}
		rewound := make(map[samsa.TopicPartition]bool)
		for _, rec := range recs {
			p := partitionOf(rec)
			if rewound[p] {
				continue
			}
			if r.store(rec) == nil {
				r.finish(rec)
				continue
			}
			rewound[p] = true
			if err := consumer.Seek(p, rec.Offset); err != nil {
				return err
			}
		}
		if len(rewound) > 0 {
			time.Sleep(retryDelay)
		}
	}
}

func retryByBreak(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for {
		for rec, err := range consumer.Records(r.untilDone) {
			if err != nil {
				return err
			}
			if r.store(rec) != nil {
				break
			}
			r.finish(rec)
		}
		if !sleep(r.untilDone, retryDelay) {
			return nil
		}
	}
}

// Each Poll is a transaction that writes an invoice for each order.
func retryByAbort(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	transactor, err := r.client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	if err != nil {
		return err
	}
	defer transactor.Close()
	for {
		recs, err := consumer.Poll(r.untilDone, 20)
		if err != nil {
			return err
		}
		err = transactor.Do(r.ctx, func(tx *samsa.Tx) error { return r.invoice(tx, recs) })
		switch {
		case err == nil:
			for _, rec := range recs {
				r.finish(rec)
			}
		case errors.Is(err, errRejected), errors.Is(err, samsa.ErrAborted):
			time.Sleep(retryDelay)
		default:
			return err
		}
	}
}

func (r *run) invoice(tx *samsa.Tx, recs []samsa.Record) error {
	for _, rec := range recs {
		if err := r.store(rec); err != nil {
			return err
		}
		if err := tx.Send(samsa.Record{Topic: "invoices", Key: rec.Key, Value: rec.Value}); err != nil {
			return err
		}
	}
	return nil
}
