package handle_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/stretchr/testify/require"
)

// requireDrained checks that the group has the given number of requeue topics, all empty and
// without retention limits.
func (f *fixture) requireDrained(topics int) {
	f.Helper()
	for _, name := range f.client.Topics() {
		if !group.IsRequeueTopic("mail", name) {
			continue
		}
		topics--
		info, err := f.client.Topic(name).Info(f.Context())
		require.NoError(f, err)
		require.EqualValues(f, -1, info.Config.Retention, name)
		require.EqualValues(f, -1, info.Config.RetentionBytes, name)
		require.Equal(f, info.Partitions[0].HighWatermark, info.Partitions[0].Start, name)
	}
	require.Zero(f, topics)
}

func TestRequeuedLetterReachesHandlerOfItsTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "order")
		f.send("refunds", "refund")
		f.run(mailConfig("orders", "refunds"), reject)
		for _, topic := range []string{"orders", "refunds"} {
			cfg := mailConfig(topic)
			cfg.Consumer.InstanceID, cfg.Consumer.Start = topic, samsa.StartLatest
			f.start(cfg, f.accept(topic+": "))
		}
		time.Sleep(5 * time.Second)
		f.sendBack()
		time.Sleep(30 * time.Second)
		f.requireHandled("orders: order", "refunds: refund")
		f.requireDrained(2)
		f.requireLogged(0, "level=WARN")
	})
}

func TestRequeuedLetterWaitsForHandlerOfItsTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("refunds", "refund")
		f.run(mailConfig("refunds"), reject)
		f.denied.Store("create", true)
		f.sendBack()
		f.run(mailConfig("orders"), f.accept("wrong: "))
		require.Len(f, f.letters(), 1, "it cannot be forwarded")
		require.Contains(f, f.letters()[0].Error, `needs topic "mail.again-`)

		f.denied.Clear()
		f.sendBack()
		f.run(mailConfig("orders"), f.accept("wrong: "))
		f.requireLogged(1, `wait for a handler of their topic" group=mail topic=refunds`)
		f.run(mailConfig("refunds"), f.accept(""))
		f.requireHandled("refund")
	})
}

func TestResetNeitherSkipsNorRepeatsRequeuedLetters(t *testing.T) {
	for name, reset := range map[string]func(context.Context, *samsa.Group) error{
		"latest": func(ctx context.Context, g *samsa.Group) error { return g.Reset(ctx, samsa.StartLatest) },
		"named":  func(ctx context.Context, g *samsa.Group) error { return g.Reset(ctx, samsa.StartLatest, "mail.again") },
		"earliest": func(ctx context.Context, g *samsa.Group) error {
			return g.Reset(ctx, samsa.StartEarliest, "mail.again")
		},
		"delete": func(ctx context.Context, g *samsa.Group) error { return g.Delete(ctx) },
		"commit": func(ctx context.Context, g *samsa.Group) error {
			return g.Commit(ctx, samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "mail.again"}, Offset: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.send("orders", "order")
				cfg := mailConfig("orders")
				for range 2 {
					f.run(cfg, reject)
					f.sendBack()
				}
				require.NoError(f, reset(f.Context(), f.client.Group("mail")))
				cfg.Consumer.Start = samsa.StartLatest
				f.run(cfg, f.accept(""))
				f.requireHandled("order")
				f.requireDrained(1)
			})
		})
	}
}

func TestRunLiftsLimitsOfExistingDeadLetterTopics(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: 1000},
			samsa.TopicConfig{Name: "mail.again", Retention: time.Minute, MaxBatchBytes: 1000})
		large := strings.Repeat("x", 2000)
		f.send("orders", "small")
		f.send("orders", large)
		f.run(mailConfig("orders"), reject)
		require.Len(f, f.letters(), 2)
		f.sendBack()
		time.Sleep(10 * time.Minute)
		f.run(mailConfig("orders"), f.accept(""))
		f.requireHandled("small", large)
		f.requireDrained(1)
	})
}

func TestOversizedDeadLetterIsRetriedWithBackoff(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.create(samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: 1000}, samsa.TopicConfig{Name: "mail.again"})
		f.denied.Store("alter", true)
		f.send("orders", strings.Repeat("x", 2000))
		f.start(mailConfig("orders"), reject)
		time.Sleep(time.Minute)
		f.requireLogged(1, "letters that are sent back can expire")
		f.requireLogged(10, `level=ERROR msg="dead letter not written`)
		f.denied.Clear()
		time.Sleep(time.Minute)
		require.Len(f, f.letters(), 1)
	})
}

func TestRecreatedTopicDoesNotOverwriteDeadLetters(t *testing.T) {
	for _, writeOnly := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			if writeOnly {
				f.denied.Store("read mail.dead", true)
				f.denied.Store("describe mail.dead", true)
			}
			for _, value := range []string{"a", "b", "c"} {
				f.recreate("orders")
				f.send("orders", value)
				f.run(mailConfig("orders"), reject)
				require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest))
				f.run(mailConfig("orders"), reject) // the same record must not produce a second dead letter
			}
			f.denied.Clear()
			for returns := range 2 {
				require.Len(f, f.letters(), 3)
				for _, l := range f.letters() {
					require.Equal(f, returns, l.Returns)
				}
				f.sendBack()
				f.run(mailConfig("orders"), reject)
			}
			f.sendBack()
			f.run(mailConfig("orders"), f.accept(""))
			f.requireHandled("a", "b", "c")
			require.Empty(f, f.letters())
		})
	}
}

func TestDeletedDeadLetterTopicsAreRecreated(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.start(mailConfig("orders"), reject)
		for range 2 {
			f.send("orders", "order")
			time.Sleep(3 * time.Second)
			f.sendBack()
			time.Sleep(15 * time.Second)
			require.Len(f, f.letters(), 1)
			require.Equal(f, 1, f.letters()[0].Returns)
			require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.dead"))
			require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.again"))
		}
	})
}

func TestHandledDeadLetterRestoresAttemptsOfItsKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		var calls sync.Map // call counts by record value
		cfg := mailConfig("orders")
		cfg.Attempts = 2
		f.start(cfg, func(ctx context.Context, rec samsa.Record) error {
			n, _ := calls.LoadOrStore(string(rec.Value), new(atomic.Int32))
			if failures := map[string]int32{"letter": 2, "later": 1}[string(rec.Value)]; n.(*atomic.Int32).Add(1) <= failures {
				return errors.New("unavailable")
			}
			return f.accept("")(ctx, rec)
		})
		send := func(key, value string) {
			f.produce(samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)})
			time.Sleep(time.Minute)
		}
		send("ann", "letter")
		send("bob", "other")
		f.sendBack()
		time.Sleep(time.Minute)
		send("ann", "later")
		f.requireHandled("other", "letter", "later")
	})
}
