package handle_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// An operator requeues one dead letter and drops another. A requeued record keeps its original
// topic and offset.
func TestDeadLettersCanBeRequeuedAndDropped(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		_, err := client.Topic("orders").Info(ctx)
		require.NoError(t, err)
		for _, err := range handle.Letters(ctx, client, "mial") {
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
			require.EqualError(t, err, `handle: dead letters of group "mial": no handlers have run for this group: topic does not exist`)
		}
		send("ann 1", "bob 1", "bob 2")
		broken := func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("mailbox is full")) }
		runHandlerFor(t, ctx, client, time.Second, handle.Config{}, broken)
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, 3)

		require.NoError(t, handle.SendBack(ctx, client, "mail", letters[0]))
		require.NoError(t, handle.Drop(ctx, client, "mail", letters[1]))
		require.Len(t, listDeadLetters(t, ctx, client), 1)

		runHandlerFor(t, ctx, client, time.Second, handle.Config{}, broken)
		left := listDeadLetters(t, ctx, client)
		require.Len(t, left, 2)
		require.Equal(t, letters[2], left[0])
		require.Equal(t, 1, left[1].Returns)
		require.Equal(t, letters[0].Record, left[1].Record, "with its original topic, offset and headers")

		require.NoError(t, handle.SendBack(ctx, client, "mail", left...))
		require.Empty(t, listDeadLetters(t, ctx, client))
		d := &eventLog{start: time.Now()}
		runHandlerFor(t, ctx, client, time.Second, handle.Config{}, func(ctx context.Context, rec samsa.Record) error {
			_, attempt := handle.Current(ctx)
			d.add("%s/%d@%d %s %s, attempt %d", rec.Topic, rec.Partition, rec.Offset, rec.Key, rec.Value, attempt)
			return nil
		})
		var want []string
		for _, l := range left {
			want = append(want, fmt.Sprintf("0.0 orders/0@%d %s %s, attempt 1", l.Record.Offset, l.Record.Key, l.Record.Value))
		}
		require.ElementsMatch(t, want, d.drain())
		require.Empty(t, listDeadLetters(t, ctx, client))
	})
}

// NewestLetters yields the newest dead letter first and omits those that were requeued or dropped.
func TestDeadLettersCanBeListedNewestFirst(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		for _, err := range handle.NewestLetters(ctx, client, "mail") {
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		}
		const all = 500
		for i := range all {
			send(fmt.Sprint(i, " bad"))
		}
		run := func(err error) {
			runHandlerFor(t, ctx, client, time.Minute, handle.Config{Workers: 1}, func(context.Context, samsa.Record) error { return err })
		}
		run(handle.Permanent(errors.New("no mailbox")))
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, all)
		require.Equal(t, "orders/0@3", letters[3].ID())
		require.NoError(t, handle.Drop(ctx, client, "mail", letters[3], letters[all-1]))
		require.NoError(t, handle.SendBack(ctx, client, "mail", letters[all-2]))
		run(handle.Permanent(errors.New("still no mailbox")))

		newest := func(most int) (ids []string) {
			for l, err := range handle.NewestLetters(ctx, client, "mail") {
				require.NoError(t, err)
				if ids = append(ids, l.ID()); len(ids) == most {
					break
				}
			}
			return ids
		}
		require.Equal(t, []string{"orders/0@498#1", "orders/0@497", "orders/0@496"}, newest(3))
		ids := newest(-1)
		require.Len(t, ids, all-2)
		require.NotContains(t, ids, "orders/0@3")
		require.Equal(t, "orders/0@0", ids[len(ids)-1])
	})
}

// A misspelled group name fails immediately and creates no topics.
func TestRequeuingAndDroppingDeadLettersRejectInvalidArguments(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1")
		runHandlerFor(t, ctx, client, time.Minute, handle.Config{}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("no"))
		})
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, 1)
		begun := time.Now()
		for name, err := range map[string]error{
			"SendBack": handle.SendBack(ctx, client, "mial", letters...),
			"Drop":     handle.Drop(ctx, client, "mial", letters...),
		} {
			require.ErrorIs(t, err, samsa.ErrUnknownTopic, name)
			require.ErrorContains(t, err, `dead letters of group "mial": no handlers have run for this group`, name)
		}
		for name, err := range map[string]error{
			"SendBack": handle.SendBack(ctx, client, "mail", handle.Letter{}),
			"Drop":     handle.Drop(ctx, client, "mail", letters[0], handle.Letter{}),
		} {
			require.ErrorContains(t, err, `dead letters of group "mail": a letter has no record; take letters from Letters`, name)
		}
		require.Less(t, time.Since(begun), time.Second)
		for _, end := range []string{".dead", ".again"} {
			_, err := client.Topic("mial" + end).Info(ctx)
			require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		}
		require.Equal(t, letters, listDeadLetters(t, ctx, client))
	})
}

// Just after a broker starts, no partition has a leader. Listing dead letters must wait for one
// instead of failing.
func TestListingDeadLettersWaitsForLeaderAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		ctx, client := t.Context(), cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("a lamp")})
		require.NoError(t, err)
		run, stop := context.WithTimeout(ctx, time.Minute)
		defer stop()
		require.NoError(t, handle.Run(run, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error {
			return handle.Permanent(errors.New("no such mailbox"))
		}))

		for _, read := range []func(context.Context, *samsa.Client, string) iter.Seq2[handle.Letter, error]{handle.Letters, handle.NewestLetters} {
			require.NoError(t, cluster.Kill(1))
			require.NoError(t, cluster.Restart(ctx, 1))
			found := 0
			for letter, err := range read(ctx, cluster.Broker(1).Client(), "mail") {
				require.NoError(t, err)
				require.Equal(t, "a lamp", string(letter.Record.Value))
				found++
			}
			require.Equal(t, 1, found)
		}
	})
}

func TestListingNewestDeadLettersSkipsCompactedGaps(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(fastCompactionTopicConfig("mail.dead"))
		for _, value := range []string{"a", "b"} {
			f.send("orders", value)
			f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
			f.produce(slices.Repeat([]samsa.Record{{Topic: "mail.dead", Key: []byte("dropped")}}, 5000)...)
		}
		f.awaitCompaction("mail.dead", 2)
		var oldestFirst []handle.Letter
		for l, err := range handle.NewestLetters(f.Context(), f.client, "mail") {
			require.NoError(f, err)
			oldestFirst = slices.Insert(oldestFirst, 0, l)
		}
		require.Len(f, oldestFirst, 2)
		require.Equal(f, f.deadLetters(), oldestFirst)
	})
}
