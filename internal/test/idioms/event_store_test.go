package idioms

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
)

var eventStores = []program{
	{
		main: appendToTheHistoryOfAnAccount, since: "0.8.0", prepare: importAccounts, checks: checks(eachOnce, eventsAreNumbered),
		conditions: []condition{
			{records: 400, partitions: 1, batch: 20, valueBytes: 100, span: 10 * time.Second},
			{records: 400, partitions: 12, batch: 1, valueBytes: 100, span: 10 * time.Second, replicated: true},
		},
	},
	{
		main: importHistories, since: "0.8.0", prepare: createEventsWithHistory, checks: checks(eachOnce, stored("events", 1)),
		conditions: []condition{oldEvents, oldEvents.withReplicas()},
	},
}

var oldEvents = condition{records: 20_000, partitions: 1, batch: 1, valueBytes: 2000, late: true}

func createEventsWithHistory(r *run) error {
	return r.admin.CreateTopic(r.ctx, samsa.TopicConfig{Name: "events", Partitions: r.partitions, KeyHistory: true})
}

func importHistories(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for id := range r.records {
		producer.SendAsync(r.ctx, r.record("events", id), func(_ samsa.Record, err error) { r.report(id, err) })
	}
	return producer.Close()
}

const accounts, importedEvents = 10, 20

// accountEvent returns the event with that position in the account's history.
func accountEvent(account, position int) samsa.Record {
	return samsa.Record{Topic: "accounts", Key: []byte(strconv.Itoa(account)), Value: []byte(strconv.Itoa(position))}
}

func importAccounts(r *run) error {
	err := r.admin.CreateTopic(r.ctx, samsa.TopicConfig{Name: "accounts", Partitions: r.partitions, KeyHistory: true})
	if err != nil {
		return err
	}
	producer, err := r.admin.NewProducer(samsa.ProducerConfig{Linger: time.Second})
	if err != nil {
		return err
	}
	for i := range accounts * importedEvents {
		producer.SendAsync(r.ctx, accountEvent(i%accounts, i/accounts), nil)
	}
	return producer.Close()
}

// Each request reads an account's history and appends to it, and starts over after a conflict.
func appendToTheHistoryOfAnAccount(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close()
	deposit := func(account int) error {
		last, length := samsa.Offset(-1), 0
		for {
			for rec, err := range r.client.Topic("accounts").History(r.ctx, accountEvent(account, 0).Key, last+1) {
				if err != nil {
					return err
				}
				last = rec.Offset
				length++
			}
			_, err := producer.SendIfUnchanged(r.ctx, last, []samsa.Record{accountEvent(account, length)})
			if !errors.Is(err, samsa.ErrConflict) {
				return err
			}
		}
	}
	var server errgroup.Group
	for id := range r.records {
		r.arrive(id, r.awaitArrival(r.condition, id))
		server.Go(func() error {
			defer r.finishID(id)
			return deposit(id % accounts)
		})
	}
	return server.Wait()
}

func eventsAreNumbered(r *run) error {
	var lengths [accounts]int
	err := r.readAll("accounts", func(rec samsa.Record) error {
		account := idOf(rec)
		if string(rec.Value) != strconv.Itoa(lengths[account]) {
			return fmt.Errorf("event %d of account %d has the number %s", lengths[account], account, rec.Value)
		}
		lengths[account]++
		return nil
	})
	for account, length := range lengths {
		if err == nil && length != importedEvents+r.records/accounts {
			err = fmt.Errorf("account %d has %d events", account, length)
		}
	}
	return err
}
