package backup_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

func TestBackupWarnsAboutEntriesThatMatchNothing(t *testing.T) {
	run(t, func(f *fixture) {
		cfg := backup.Config{Topics: []string{"orders", "orders.*"}, Logger: f.logger()}
		stop := f.start(cfg)
		time.Sleep(15 * time.Second)
		f.create(samsa.TopicConfig{Name: "orders"})
		time.Sleep(2 * time.Minute)
		require.Equal(f, 1, f.logs.count("entry=orders.*"))
		require.NoError(f, stop())
		_, err := backup.Once(f.ctx, f.client, f.store, cfg)
		require.NoError(f, err)
		require.Equal(f, 2, f.logs.count("matches no topic"))
	})
}

func TestSelectionsKeepTheTopicsThatSamsaCreates(t *testing.T) {
	run(t, func(f *fixture) {
		receipts, foreign := topics.ReceiptTopic("shop"), topics.ReceiptTopic("foreign")
		writer := f.dialWriter(samsa.Config{Authorize: func(r samsa.Request) error {
			if r.Operation == samsa.OpRead && r.Topic == foreign {
				return samsa.ErrDenied
			}
			return nil
		}}, func(transport.Frame) {})
		f.create(samsa.TopicConfig{Name: "orders.eu"}, samsa.TopicConfig{Name: "orders.us"}, samsa.TopicConfig{Name: "players.dead"},
			samsa.TopicConfig{Name: receipts, Compact: true}, samsa.TopicConfig{Name: foreign, Compact: true})
		f.send(receipts, 0, "k=receipt")
		f.send(foreign, 0, "k=receipt")
		f.send("orders.eu", 0, "a=dead", "b=waiting")
		results := map[string]error{"a=dead": handle.Permanent(errors.New("no")), "b=waiting": errors.New("busy")}
		f.handleFor(time.Minute, "orders.eu", func(v string) error { return results[v] })
		_, err := backup.Once(f.ctx, writer, f.store, backup.Config{Topics: []string{"orders.*"}})
		require.NoError(f, err)

		g := f.newCluster(1)
		g.restore(backup.RestoreConfig{Topics: []string{"*.eu"}})
		want := []string{"orders.eu", receipts, topics.DeadLetterTopic("mail"), topics.RequeueTopic("mail"), topics.WaitTopic("mail", "orders.eu")}
		require.ElementsMatch(f, want, unexported.KnownTopics(g.client))
		require.Equal(f, []string{"0:k=receipt"}, g.contents(receipts, 0))
		require.Len(f, g.restore(backup.RestoreConfig{Topics: []string{"*.us"}}).Topics, 1, "the receipts exist by now")
	})
}

func TestFinishedRequeuedRecordsDoNotCountAsMissed(t *testing.T) {
	for topic, warnings := range map[string]int{"orders": 1, topics.RequeueTopic("mail"): 0} {
		run(t, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: topic, MaxBatchBytes: topics.HandlerBatchBytes})
			f.once()
			f.send(topic, 0, "finished")
			_, err := f.client.Topic(topic).Partition(0).DeleteBefore(f.ctx, 1)
			require.NoError(f, err)
			f.once()
			require.Equal(f, warnings, f.logs.count("records deleted before their backup"))
		})
	}
}
