package produce

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Each record is counted once, by its result, whichever method sent it.
func TestStatsCountRecordsByResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, counts := newFakeCluster(), new(Counts)
		require.Nil(t, Total(counts), "nothing was sent")
		p := startProducer(t, Config{Counts: counts, DeliveryTimeout: time.Minute}, f)
		ignore := ReceiverFunc(func(RecordMetadata, error) {})
		total := func() TopicStats {
			s := Total(counts)
			require.Equal(t, "t", s.Topics[len(s.Topics)-1].Topic)
			return s.Topics[len(s.Topics)-1]
		}
		for range 3 {
			p.Send(t.Context(), newRecord("a"), ignore)
		}
		_, err := p.SendSync(t.Context(), newRecord("b"))
		require.NoError(t, err)
		require.NoError(t, p.SendTogether(t.Context(), []Record{*newRecord("c"), *newRecord("d")}, ignore))
		require.NoError(t, p.Flush(t.Context()))
		got := total()
		require.Positive(t, got.Bytes)
		require.Equal(t, TopicStats{Topic: "t", Records: 6, Bytes: got.Bytes}, got)

		// These records are rejected before they are added to a batch.
		large := &Record{Topic: "t", Value: make([]byte, 2<<20)}
		p.Send(t.Context(), large, ignore)
		_, err = p.SendSync(t.Context(), large)
		require.ErrorIs(t, err, ErrTooLarge)
		require.ErrorIs(t, p.SendTogether(t.Context(), []Record{*large, *large}, nil), ErrTooLarge)
		synctest.Wait()
		require.EqualValues(t, 4, total().Failed)

		// This record is rejected by the leader.
		f.injectFault = func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{code: partition.CorruptBatch}
		}
		_, err = p.SendSync(t.Context(), newRecord("e"))
		require.ErrorIs(t, err, partition.CorruptBatch)
		require.EqualValues(t, 5, total().Failed)

		// This record gets no response before the delivery timeout.
		f.injectFault = func(context.Context, int) injectedProduceResult {
			return injectedProduceResult{err: errors.New("broken link")}
		}
		_, err = p.SendSync(t.Context(), newRecord("f"))
		require.ErrorIs(t, err, ErrOutcomeUnknown)
		f.injectFault = nil
		got = total()
		require.Equal(t, TopicStats{Topic: "t", Records: 6, Bytes: got.Bytes, Failed: 5, Unknown: 1}, got)
		require.Zero(t, p.Buffered())

		took := Total(counts).Took
		require.GreaterOrEqual(t, took.Sum, time.Minute)
		require.EqualValues(t, 1, took.Buckets[len(took.Buckets)-1], "the batch without a response")
	})
}

// The names of unknown topics are not retained in the statistics.
func TestStatsCountUnknownTopicsUnderEmptyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.topicMissing = true
		p := startProducer(t, Config{DeliveryTimeout: time.Second}, f)
		for _, name := range []string{"oders", "ordrs"} {
			_, err := p.SendSync(t.Context(), &Record{Topic: name})
			require.ErrorIs(t, err, ErrTimeout)
		}
		require.Equal(t, []TopicStats{{Failed: 2}}, Total(p.cfg.Counts).Topics)
	})
}
