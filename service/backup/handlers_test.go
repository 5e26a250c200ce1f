package backup_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
)

// handleFor runs the group "mail" for a time, and returns its calls as "value@offset", sorted.
func (f *fixture) handleFor(d time.Duration, topic string, result func(value string) error) (calls []string) {
	ctx, cancel := context.WithTimeout(f.ctx, d)
	defer cancel()
	var mu sync.Mutex
	cfg := handle.Config{Group: "mail", Topics: []string{topic}, Attempts: 2, Backoff: func(int) time.Duration { return 3 * time.Minute }}
	require.NoError(f, handle.Run(ctx, f.client, cfg, func(_ context.Context, rec samsa.Record) error {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, fmt.Sprintf("%s@%d", rec.Value, rec.Offset))
		return result(string(rec.Value))
	}))
	slices.Sort(calls)
	return calls
}

func (f *fixture) deadLetters() (letters []handle.Letter, values []string) {
	for l, err := range handle.Letters(f.ctx, f.client, "mail") {
		require.NoError(f, err)
		letters, values = append(letters, l), append(values, string(l.Record.Value))
	}
	return letters, values
}

func TestRestoreKeepsRetriesScheduledRecordsAndDeadLetters(t *testing.T) {
	for name, cfg := range map[string]backup.RestoreConfig{
		"new cluster": {},
		"new name":    {Topics: []string{"orders"}, Rename: map[string]string{"orders": "sales"}},
		"new IDs":     {Topics: []string{"orders"}, NewIDs: true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.create(samsa.TopicConfig{Name: "orders"}, samsa.TopicConfig{Name: "other"})
				f.send("orders", 0, "a=requeued", "b=dead", "c=retried", "d=done")
				producer, err := f.client.NewProducer(samsa.ProducerConfig{})
				require.NoError(f, err)
				_, err = producer.Send(f.ctx, samsa.Record{Topic: "orders", Value: []byte("scheduled"), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(4 * time.Minute))}})
				require.NoError(f, err)
				results := map[string]error{"a=requeued": handle.Permanent(errors.New("no")), "b=dead": handle.Permanent(errors.New("no")), "c=retried": errors.New("busy")}
				f.handleFor(time.Minute, "orders", func(v string) error { return results[v] })
				letters, values := f.deadLetters()
				require.NoError(f, handle.SendBack(f.ctx, f.client, "mail", letters[slices.Index(values, "a=requeued")]))
				delete(results, "a=requeued")
				require.Equal(f, []string{"a=requeued@0"}, f.handleFor(time.Minute, "orders", func(v string) error { return results[v] }))
				_, err = f.client.Topic("orders").Partition(0).DeleteBefore(f.ctx, -1) // only the wait topic has them now
				require.NoError(f, err)
				f.once()

				target := f
				if cfg.NewIDs {
					require.NoError(f, f.client.DeleteTopic(f.ctx, "orders"))
					_, err := backup.Restore(f.ctx, f.client, f.store, cfg)
					require.ErrorIs(f, err, samsa.ErrTopicExists)
					require.NoError(f, f.client.DeleteTopic(f.ctx, topics.WaitTopic("mail", "orders")))
				} else {
					target = f.newCluster(1)
				}
				restored := target.restore(cfg).Topics
				topic := restored[slices.IndexFunc(restored, func(t backup.RestoredTopic) bool { return t.ArchivedName == "orders" })].Name
				require.Empty(f, target.handleFor(30*time.Second, topic, func(v string) error { return results[v] }), "nothing is due yet")
				require.Equal(f, []string{"c=retried@2", "scheduled@4"}, target.handleFor(2*time.Minute, topic, func(v string) error { return results[v] }))
				_, values = target.deadLetters()
				require.Equal(f, []string{"b=dead", "c=retried"}, values, "the first attempt counts")
			})
		})
	}
}
