package handle_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

type order struct{ Cents int }

var ordersTopic = samsa.JSON[order]("orders")

func TestDeadLettersRecordReasonAndError(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		sent := time.Now()
		send(`a {"Cents":1}`, `b {"Cents":2}`, `c {"Cents":3}`, `d {"Cents":4}`, `e {`, `f {"Cents":6}`)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders"})
		require.NoError(t, err)
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{Attempts: 2}, handle.Typed(ordersTopic, func(ctx context.Context, o order) error {
			switch o.Cents {
			case 0:
				return handle.Permanent(errors.New("there is no order"))
			case 1:
				return handle.Permanent(errors.New("no such mailbox"))
			case 2:
				return errors.New("mailbox is full")
			case 3:
				panic("no mail")
			case 4:
				runtime.Goexit()
			case 6:
				var none *samsa.DecodeError
				return none // a typed nil error, which is a common bug
			}
			return handle.Permanent(nil)
		}))
		got := make(map[string]handle.Letter)
		for _, l := range listDeadLetters(t, ctx, client) {
			require.Equal(t, "orders", l.Record.Topic)
			require.True(t, l.Record.Time.Equal(sent), l.Record.Time)
			require.WithinDuration(t, sent, l.Time, time.Second)
			if l.Record.Key != nil {
				require.Equal(t, []samsa.Header{{Key: "trace", Value: l.Record.Value}}, l.Record.Headers)
			}
			l.Time, l.Record.Time, l.Record.Headers, l.Record.Topic = time.Time{}, time.Time{}, nil, ""
			got[string(l.Record.Key)] = l
		}
		rec := func(offset samsa.Offset, key, value string) samsa.Record {
			return samsa.Record{Offset: offset, Key: []byte(key), Value: []byte(value)}
		}
		require.Equal(t, map[string]handle.Letter{
			"a": {Record: rec(0, "a", `{"Cents":1}`), Attempts: 1, Reason: handle.ReasonPermanent, Error: "no such mailbox"},
			"b": {Record: rec(1, "b", `{"Cents":2}`), Attempts: 2, Reason: handle.ReasonAttempts, Error: "mailbox is full"},
			"c": {Record: rec(2, "c", `{"Cents":3}`), Attempts: 2, Reason: handle.ReasonAttempts, Error: "panic: no mail"},
			"d": {Record: rec(3, "d", `{"Cents":4}`), Attempts: 2, Reason: handle.ReasonAttempts, Error: "the handler called runtime.Goexit"},
			"e": {Record: rec(4, "e", `{`), Attempts: 1, Reason: handle.ReasonDecode, Error: "samsa: decode the record at offset 4 of orders/0: unexpected end of JSON input"},
			"f": {Record: rec(5, "f", `{"Cents":6}`), Attempts: 2, Reason: handle.ReasonAttempts, Error: "panic: runtime error: invalid memory address or nil pointer dereference"},
			"":  {Record: samsa.Record{Offset: 6}, Attempts: 1, Reason: handle.ReasonPermanent, Error: "there is no order"},
		}, got)
	})
}

// The dead-letter topic must accept larger batches than the source topic, because a dead letter has
// extra headers.
func TestLargestRecordFitsInDeadLetter(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "films", MaxBatchBytes: 8 << 20}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		film := make([]byte, 8<<20-100)
		_, err = producer.Send(ctx, samsa.Record{Topic: "films", Value: film})
		require.NoError(t, err)
		running, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.NoError(t, handle.Run(running, client, handle.Config{Group: "mail", Topics: []string{"films"}}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New(strings.Repeat("é", 2000)))
		}))
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, 1)
		require.Equal(t, film, letters[0].Record.Value)
		require.Equal(t, strings.Repeat("é", 500), letters[0].Error)
	})
}

// An operator has created the group's topics, and the client may not create topics.
func TestRunUsesExistingDeadLetterTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var strict atomic.Bool
		cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpCreate && strict.Load() {
				return errors.New("ask the database team")
			}
			return nil
		}}})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		client := cluster.Client()
		for _, cfg := range []samsa.TopicConfig{{Name: "orders"}, {Name: "mail.dead", Compact: true}, {Name: "mail.again"}, {Name: "tax.dead"}} {
			require.NoError(t, client.CreateTopic(ctx, cfg))
		}
		cluster.Seed(t, "tax.dead", samsatest.Record{Value: "the application's own"})
		runHandlerFor(t, ctx, client, time.Second, handle.Config{}, noopHandler)
		err = handle.Run(ctx, client, handle.Config{Group: "tax", Topics: []string{"orders"}}, noopHandler)
		require.ErrorIs(t, err, samsa.ErrTopicExists)
		require.ErrorContains(t, err, `handle: group "tax" needs topic "tax.dead": `)

		strict.Store(true)
		runHandlerFor(t, ctx, client, time.Second, handle.Config{}, noopHandler)
		err = handle.Run(ctx, client, handle.Config{Group: "new", Topics: []string{"orders"}}, noopHandler)
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

// A Kafka listener creates the topic like this for a consumer, with its DefaultPartitions.
func TestRunAdoptsTheDeadLetterTopicOfAKafkaConsumer(t *testing.T) {
	for _, partitions := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{
				{Name: "orders"}, {Name: "mail.dead", Partitions: partitions, KeyHash: samsa.Murmur2},
			}})
			cluster.Seed(t, "orders", samsatest.Record{Value: "x"})
			for range 2 { // the second run finds the topic used
				runHandlerFor(t, t.Context(), cluster.Client(), 10*time.Second, handle.Config{}, func(context.Context, samsa.Record) error {
					return handle.Permanent(errors.New("no mailbox"))
				})
			}
			require.Len(t, listDeadLetters(t, t.Context(), cluster.Client()), 1)
		})
	}
}

// While writes to the dead-letter topic are denied, the record stays unfinished and is retried.
func TestRecordIsRetriedUntilDeadLetterIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		repaired := time.Now().Add(time.Second)
		cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpWrite && r.Topic == "mail.dead" && time.Now().Before(repaired) {
				return errors.New("no letters today")
			}
			return nil
		}}})
		require.NoError(t, err)
		defer func() { require.NoError(t, cluster.Close()) }()
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders"})
		require.NoError(t, err)
		calls := 0
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{Attempts: 1}, func(context.Context, samsa.Record) error {
			calls++
			return errors.New("mailbox is full")
		})
		require.Equal(t, 6, calls, "every 200 ms, until the letter is written")
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, 1)
		require.Equal(t, 1, letters[0].Attempts)
	})
}
