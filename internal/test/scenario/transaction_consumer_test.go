package scenario

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
)

func TestClosingConsumerLetsNoOutputCommitWithoutItsOffsets(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		err := tr.Do(f.ctx, sendBoth(f.poll(c), func() error {
			f.lose(protocol.GroupHeartbeat.Kind, true) // leaving the group takes a while
			go func() { _ = c.Close() }()
			synctest.Wait()
			return nil
		}))
		require.ErrorIs(f.t, err, samsa.ErrClosed)
		require.Empty(f.t, f.values("a"))
	})
}

func TestSeekDoesNotHideUncommittedRecordsFromATransaction(t *testing.T) {
	in := samsa.TopicPartition{Topic: "in"}
	for _, to := range []samsa.Offset{1, 3} {
		withTransactions(t, func(f *transactionFixture) {
			c := f.consumer("1", "2", "3", "4")
			tr := f.transactor(samsa.TransactorConfig{Consumer: c})
			first, _ := f.poll(c), f.poll(c)
			require.NoError(f.t, c.Seek(in, to))
			require.Error(f.t, tr.Do(f.ctx, sendBoth(first, changeMind)))
			require.Equal(f.t, first, f.poll(c), "its output was aborted")

			require.NoError(f.t, c.Seek(in, to))
			heal := f.lose(protocol.GroupHeartbeat.Kind, false)
			time.Sleep(time.Minute)
			heal()
			require.ErrorIs(f.t, tr.Do(f.ctx, sendBoth(first)), samsa.ErrAborted, "the next owner reads it again")

			require.Equal(f.t, first, f.poll(c))
			require.NoError(f.t, c.Seek(in, to))
			require.NoError(f.t, tr.Do(f.ctx, sendBoth(first)))
			require.Equal(f.t, to, f.committed())

			require.NoError(f.t, c.Seek(in, 2))
			require.Error(f.t, tr.Do(f.ctx, sendBoth(f.poll(c), changeMind)))
			require.Equal(f.t, "3", f.poll(c), "a seek between transactions stays in effect")
		})
	}
}

func TestOnRevokedCanCommitTheRecordsOfEarlierPolls(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		sendToPartition(f.ctx, f.t, f.broker.Client(), "in", 0, "1")
		var tr *samsa.Transactor
		result := errors.New("OnRevoked was not called")
		ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
		defer cancel()
		c, err := f.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"in"}, Manual: true, OnRevoked: func([]samsa.TopicPartition) {
			result = tr.Do(f.ctx, sendBoth("1"))
			cancel()
		}})
		require.NoError(f.t, err)
		tr = f.transactor(samsa.TransactorConfig{Consumer: c})
		f.poll(c)
		require.NoError(f.t, f.DeleteTopic(f.ctx, "in"))
		for ctx.Err() == nil {
			_, _ = c.Poll(ctx, 1)
		}
		require.NoError(f.t, result)
		require.Equal(f.t, "1", f.values("a"))
	})
}

func TestRetriesPassARecordThatWasDeleted(t *testing.T) {
	leaveAt := func(f *transactionFixture, c *samsa.Consumer, n int) (first string) {
		for rec, err := range c.Records(f.ctx) {
			require.NoError(f.t, err)
			first = cmp.Or(first, string(rec.Value))
			n--
			if n == 0 {
				break
			}
		}
		return first
	}
	abort := func(f *transactionFixture, tr *samsa.Transactor) {
		require.Same(f.t, errChangedMind, tr.Do(f.ctx, func(*samsa.Tx) error { return errChangedMind }))
	}
	for name, attempt := range map[string]func(*transactionFixture, *samsa.Consumer, *samsa.Transactor) string{
		"break": func(f *transactionFixture, c *samsa.Consumer, _ *samsa.Transactor) string { return leaveAt(f, c, 1) },
		"abort": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) string {
			defer abort(f, tr)
			return f.poll(c)
		},
		"both, at different offsets": func(f *transactionFixture, c *samsa.Consumer, tr *samsa.Transactor) string {
			defer abort(f, tr)
			return leaveAt(f, c, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTransactions(t, func(f *transactionFixture) {
				producer, err := f.NewProducer(samsa.ProducerConfig{})
				require.NoError(f.t, err)
				_, err = producer.SendTogether(f.ctx, []samsa.Record{
					{Topic: "in", Value: []byte("bad")}, {Topic: "in", Value: []byte("good")}, {Topic: "in"},
				})
				require.NoError(f.t, err)
				c := f.consumer()
				tr := f.transactor(samsa.TransactorConfig{Consumer: c})
				require.Equal(f.t, "bad", attempt(f, c, tr))
				_, err = f.Topic("in").Partition(0).DeleteBefore(f.ctx, 1)
				require.NoError(f.t, err)
				attempt(f, c, tr) // it may come from the buffer
				require.Equal(f.t, "good", attempt(f, c, tr))
			})
		})
	}
}
