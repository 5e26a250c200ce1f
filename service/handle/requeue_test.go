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
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// requireRequeueTopicsEmpty checks that the group has the given number of requeue topics, all empty
// and without retention limits.
func (f *fixture) requireRequeueTopicsEmpty(topics int) {
	f.Helper()
	for _, name := range unexported.KnownTopics(f.client) {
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

func TestRequeuedDeadLetterReachesHandlerOfItsTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "order")
		f.send("refunds", "refund")
		stopRejecting := f.startHandlers(mailGroupConfig("orders", "refunds"), rejectingHandler)
		time.Sleep(5 * time.Second)
		for _, topic := range []string{"orders", "refunds"} {
			cfg := mailGroupConfig(topic)
			cfg.Consumer.InstanceID, cfg.Consumer.Start = topic, samsa.StartLatest
			f.startHandlers(cfg, f.recordingHandler(topic+": "))
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, stopRejecting()) // only now, because a member that is alone would warn of a removed input
		time.Sleep(5 * time.Second)
		f.requeueDeadLetters()
		time.Sleep(30 * time.Second)
		f.requireHandled("orders: order", "refunds: refund")
		f.requireRequeueTopicsEmpty(2)
		f.requireLogged(0, "level=WARN")
	})
}

func TestCrashAfterForwardingDoesNotRepeatDeadLetter(t *testing.T) {
	forwarders := map[string]func(context.Context, *samsa.Client, handle.Config) error{
		"single": func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
			return handle.Run(ctx, client, cfg, noopHandler)
		},
		"batch": func(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
			return handle.RunBatch(ctx, client, cfg, func(context.Context, []samsa.Record) error { return nil })
		},
	}
	for _, run := range forwarders {
		withFixture(t, func(f *fixture) {
			require.NoError(f, f.sendBackLetters(f.rejectOrders(3)...))
			cfg := mailGroupConfig("refunds")
			cfg.Consumer.CommitInterval = time.Hour
			client := f.dialAnother()
			ended := make(chan error)
			go func() { ended <- run(f.Context(), client, cfg) }()
			time.Sleep(5 * time.Second)
			f.cluster.Cut(0, 1)
			_ = client.Close()
			<-ended
			f.cluster.Heal()

			f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
			time.Sleep(5 * time.Minute)
			f.requireHandled("0", "1", "2")
		})
	}
}

func TestDeadLetterIsForwardedWithoutTransactions(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.deniedOperations.Store(string(samsa.OpTransact), true)
		require.NoError(f, f.sendBackLetters(f.rejectOrders(1)...))
		f.runHandlersBriefly(mailGroupConfig("refunds"), f.recordingHandler("wrong: "))
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled("0")
		f.requireRequeueTopicsEmpty(2)
	})
}

func TestRequeuedDeadLetterWaitsForHandlerOfItsTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("refunds", "refund")
		f.runHandlersBriefly(mailGroupConfig("refunds"), rejectingHandler)
		f.deniedOperations.Store("create", true)
		f.requeueDeadLetters()
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler("wrong: "))
		require.Len(f, f.deadLetters(), 1, "it cannot be forwarded")
		require.Contains(f, f.deadLetters()[0].Error, `needs topic "mail.again-`)

		f.deniedOperations.Clear()
		f.requeueDeadLetters()
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler("wrong: "))
		f.requireLogged(1, `wait for a handler of their topic" group=mail topic=refunds`)
		f.runHandlersBriefly(mailGroupConfig("refunds"), f.recordingHandler(""))
		f.requireHandled("refund")
	})
}

func TestOffsetResetNeitherSkipsNorRepeatsRequeuedDeadLetters(t *testing.T) {
	for name, reset := range map[string]func(context.Context, *samsa.Group) error{
		"latest": func(ctx context.Context, g *samsa.Group) error { return g.Reset(ctx, samsa.StartLatest) },
		"named":  func(ctx context.Context, g *samsa.Group) error { return g.Reset(ctx, samsa.StartLatest, "mail.again") },
		"earliest": func(ctx context.Context, g *samsa.Group) error {
			return g.Reset(ctx, samsa.StartEarliest, "mail.again")
		},
		"delete": func(ctx context.Context, g *samsa.Group) error { return g.Delete(ctx) },
		"commit": func(ctx context.Context, g *samsa.Group) error {
			return g.Commit(ctx, samsa.Position{Topic: "mail.again", Offset: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.send("orders", "order")
				cfg := mailGroupConfig("orders")
				for range 2 {
					f.runHandlersBriefly(cfg, rejectingHandler)
					f.requeueDeadLetters()
				}
				require.NoError(f, reset(f.Context(), f.client.Group("mail")))
				cfg.Consumer.Start = samsa.StartLatest
				f.runHandlersBriefly(cfg, f.recordingHandler(""))
				f.requireHandled("order")
				f.requireRequeueTopicsEmpty(1)
			})
		})
	}
}

func TestRunRaisesLimitsOfExistingDeadLetterTopics(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: 1000},
			samsa.TopicConfig{Name: "mail.again", Retention: time.Minute, MaxBatchBytes: 1000})
		large := strings.Repeat("x", 2000)
		f.send("orders", "small")
		f.send("orders", large)
		f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
		require.Len(f, f.deadLetters(), 2)
		f.requeueDeadLetters()
		time.Sleep(10 * time.Minute)
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled("small", large)
		f.requireRequeueTopicsEmpty(1)
	})
}

func TestOversizedDeadLetterIsRetriedWithBackoff(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: 1000}, samsa.TopicConfig{Name: "mail.again"})
		f.deniedOperations.Store("alter", true)
		f.send("orders", strings.Repeat("x", 2000))
		f.startHandlers(mailGroupConfig("orders"), rejectingHandler)
		time.Sleep(time.Minute)
		f.requireLogged(1, "letters that are sent back can expire")
		f.requireLogged(10, `level=ERROR msg="dead letter not written`)
		f.deniedOperations.Clear()
		time.Sleep(time.Minute)
		require.Len(f, f.deadLetters(), 1)
	})
}

func TestRecreatedTopicDoesNotOverwriteDeadLetters(t *testing.T) {
	for _, writeOnly := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			if writeOnly {
				f.deniedOperations.Store("read mail.dead", true)
				f.deniedOperations.Store("describe mail.dead", true)
			}
			for _, value := range []string{"a", "b", "c"} {
				f.recreateTopic("orders")
				f.send("orders", value)
				f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
				require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest))
				f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler) // the same record must not produce a second dead letter
			}
			f.deniedOperations.Clear()
			for returns := range 2 {
				require.Len(f, f.deadLetters(), 3)
				for _, l := range f.deadLetters() {
					require.Equal(f, returns, l.Returns)
				}
				f.requeueDeadLetters()
				f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
			}
			f.requeueDeadLetters()
			f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
			f.requireHandled("a", "b", "c")
			require.Empty(f, f.deadLetters())
		})
	}
}

func TestDeletedDeadLetterTopicsAreRecreated(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.startHandlers(mailGroupConfig("orders"), rejectingHandler)
		for range 2 {
			f.send("orders", "order")
			time.Sleep(3 * time.Second)
			f.requeueDeadLetters()
			time.Sleep(15 * time.Second)
			require.Len(f, f.deadLetters(), 1)
			require.Equal(f, 1, f.deadLetters()[0].Returns)
			require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.dead"))
			require.NoError(f, f.client.DeleteTopic(f.Context(), "mail.again"))
		}
	})
}

func TestSuccessfulRequeuedDeadLetterReenablesRetriesForItsKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		var calls sync.Map // call counts by record value
		cfg := mailGroupConfig("orders")
		cfg.Attempts = 2
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			n, _ := calls.LoadOrStore(string(rec.Value), new(atomic.Int32))
			if failures := map[string]int32{"letter": 2, "later": 1}[string(rec.Value)]; n.(*atomic.Int32).Add(1) <= failures {
				return errors.New("unavailable")
			}
			return f.recordingHandler("")(ctx, rec)
		})
		send := func(key, value string) {
			f.produce(samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value)})
			time.Sleep(time.Minute)
		}
		send("ann", "letter")
		send("bob", "other")
		f.requeueDeadLetters()
		time.Sleep(time.Minute)
		send("ann", "later")
		f.requireHandled("other", "letter", "later")
	})
}
