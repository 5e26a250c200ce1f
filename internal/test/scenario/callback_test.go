package scenario

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// A roundRobinPartitioner panics for the key "bad".
type roundRobinPartitioner struct{ calls int }

func (p *roundRobinPartitioner) Partition(key []byte, n int) (samsa.PartitionID, bool) {
	p.calls++
	if string(key) == "bad" {
		panic("boom")
	}
	return samsa.PartitionID(p.calls % n), true
}

func TestPartitionerIsCalledOncePerRecord(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		require.NoError(f.t, f.AddPartitions(f.ctx, "a", 2))
		var partitioner roundRobinPartitioner
		p, err := f.NewProducer(samsa.ProducerConfig{Partitioner: &partitioner})
		require.NoError(f.t, err)
		sent, err := p.SendAll(f.ctx, slices.Repeat([]samsa.Record{{Topic: "a"}}, 100))
		require.NoError(f.t, err)
		for i, rec := range sent {
			require.EqualValues(f.t, (i+1)%2, rec.Partition)
		}
		_, err = p.SendTogether(f.ctx, []samsa.Record{{Topic: "b"}, {Topic: "b"}})
		require.NoError(f.t, err)
		require.Equal(f.t, 102, partitioner.calls)
	})
}

func TestPartitionerPanicFailsOnlyItsRecord(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		const want = "panic in ProducerConfig.Partitioner: boom"
		cfg := samsa.ProducerConfig{Partitioner: new(roundRobinPartitioner)}
		p, err := f.NewProducer(cfg)
		require.NoError(f.t, err)
		good, bad := samsa.Record{Topic: "a", Value: []byte("ok")}, samsa.Record{Topic: "a", Key: []byte("bad")}
		_, err = p.Send(f.ctx, bad)
		require.ErrorContains(f.t, err, want)
		_, err = p.SendTogether(f.ctx, []samsa.Record{good, bad})
		require.ErrorContains(f.t, err, want)
		err = f.transactor(samsa.TransactorConfig{Producer: cfg}).Do(f.ctx, func(tx *samsa.Tx) error { return tx.Send(good, bad) })
		require.ErrorContains(f.t, err, want)
		require.NotErrorIs(f.t, err, samsa.ErrAborted)
		_, err = p.SendAll(f.ctx, []samsa.Record{good, bad, good})
		require.ErrorContains(f.t, err, want)
		require.Equal(f.t, "ok ok", f.values("a"))
	})
}

func TestSendCallbackPanicIsReportedByFlush(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		p, err := f.NewProducer(samsa.ProducerConfig{Linger: time.Second})
		require.NoError(f.t, err)
		var offsets []samsa.Offset
		done := func(rec samsa.Record, _ error) {
			offsets = append(offsets, rec.Offset)
			if rec.Offset%2 == 0 {
				panic("boom")
			}
		}
		for range 5 {
			p.SendAsync(f.ctx, samsa.Record{Topic: "a"}, done)
		}
		require.ErrorContains(f.t, p.Flush(f.ctx), "3 callbacks panicked; last failure: panic in the callback of SendAsync: boom")
		require.Equal(f.t, []samsa.Offset{0, 1, 2, 3, 4}, offsets)
		require.NoError(f.t, p.Flush(f.ctx))

		p.SendAsync(f.ctx, samsa.Record{Topic: "missing"}, done)
		p.SendAsync(f.ctx, samsa.Record{Topic: "a", Value: make([]byte, 2<<20)}, done)
		require.ErrorContains(f.t, f.Close(), "2 callbacks panicked")
	})
}

type panickingOffsets struct{ inNext bool }

func (o panickingOffsets) Next(context.Context, string, []samsa.StoredPartition) ([]samsa.Offset, error) {
	if o.inNext {
		panic("boom")
	}
	return []samsa.Offset{-1}, nil
}

func (panickingOffsets) Begin(context.Context, string, samsa.StoredPartition, samsa.Offset) (samsa.Offset, error) {
	panic("boom")
}

func TestConsumerCallbackPanicEndsTheLoopAndFreesThePartitions(t *testing.T) {
	boom := func([]samsa.TopicPartition) { panic("boom") }
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"OnAssigned":            {OnAssigned: boom},
		"OnRevoked":             {OnRevoked: boom, Topics: []string{"a"}},
		"OnLost":                {OnLost: boom},
		"ExternalOffsets.Next":  {ExternalOffsets: panickingOffsets{inNext: true}},
		"ExternalOffsets.Begin": {ExternalOffsets: panickingOffsets{}},
	} {
		t.Run(name, func(t *testing.T) {
			withTransactions(t, func(f *transactionFixture) {
				next := f.consumer("1")
				cfg.Group, cfg.Topics, cfg.Manual = "g", append(cfg.Topics, "in"), true
				c, err := f.NewConsumer(cfg)
				require.NoError(f.t, err)
				switch name {
				case "OnRevoked":
					f.poll(c)
					require.NoError(f.t, f.DeleteTopic(f.ctx, "a"))
				case "OnLost":
					f.poll(c)
					info, err := f.Group("g").Info(f.ctx)
					require.NoError(f.t, err)
					require.NoError(f.t, f.Group("g").Evict(f.ctx, info.Members[0].ID))
				}
				for range 2 {
					_, err = c.Poll(f.ctx, 1)
					require.ErrorContains(f.t, err, "panic in "+name+": boom")
					require.NotErrorIs(f.t, err, samsa.ErrClosed, "programs take that for a clean stop")
				}
				began := time.Now()
				require.Equal(f.t, "1", f.poll(next))
				require.Less(f.t, time.Since(began), 10*time.Second)
				require.NoError(f.t, c.Close())
			})
		})
	}
}

func TestConsumerCloseReturnsThePanicOfOnRevoked(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		next := f.consumer("1", "2")
		c, err := f.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}, OnRevoked: func([]samsa.TopicPartition) { panic("boom") }})
		require.NoError(f.t, err)
		f.poll(c)
		f.poll(c)
		require.ErrorContains(f.t, c.Close(), "panic in OnRevoked: boom")
		require.Equal(f.t, "2", f.poll(next))
	})
}

func TestAuthorizePanicDeniesTheRequest(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		require.NoError(f.t, f.broker.Close())
		var logged strings.Builder
		f.brokerCfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
		f.brokerCfg.Authorize = func(r samsa.Request) error {
			if r.Topic == "a" {
				panic("secret")
			}
			return nil
		}
		f.openBroker()
		for range 3 {
			err := f.DeleteTopic(f.ctx, "a")
			require.ErrorIs(f.t, err, samsa.ErrDenied)
			require.NotContains(f.t, err.Error(), "secret")
		}
		require.NoError(f.t, f.DeleteTopic(f.ctx, "b"))
		synctest.Wait()
		require.Equal(f.t, 1, strings.Count(logged.String(), "panic in Config.Authorize: secret"))
	})
}
