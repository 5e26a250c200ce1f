package cluster

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

// newRouterWithHungBrokers returns a router for one partition of the topic "t", which broker 1
// leads. Each call hangs until it is canceled, and then sends the cause to causes.
func newRouterWithHungBrokers(t *testing.T) (r *Router, setLeader func(partition.BrokerID), causes chan error) {
	t.Helper()
	v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
	setLeader = func(leader partition.BrokerID) {
		both := []partition.BrokerID{1, 2}
		state := &partition.State{Leader: leader, Epoch: log.Epoch(leader), Replicas: both, ISR: both}
		_, err := v.applyMetadata(partition.Image{
			Cluster: partition.UUID{9}, Offset: log.Offset(leader), Brokers: []partition.Broker{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}},
			Topics: []partition.Topic{{ID: partition.UUID{1}, Config: partition.TopicConfig{Name: "t"}, Partitions: []*partition.State{state}}},
		}, nil)
		require.NoError(t, err)
	}
	setLeader(1)
	causes = make(chan error, 2)
	r = New(v, func(ctx context.Context, _ partition.Broker, _ transport.Frame) (transport.Frame, error) {
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return transport.Frame{}, ctx.Err()
	}, v.logger)
	t.Cleanup(r.Close)
	return r, setLeader, causes
}

func TestLeaderChangeCancelsProducersCallAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, setLeader, causes := newRouterWithHungBrokers(t)
		p, err := produce.New(produce.Config{}, r)
		require.NoError(t, err)
		p.Send(t.Context(), &produce.Record{Topic: "t", Timestamp: produce.Now}, nil)
		synctest.Wait()

		setLeader(2)
		require.Equal(t, errLeaderChanged, <-causes)
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, 1, r.CallsInFlight(), "the retry must have a context that is not canceled")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, p.Close(ended), context.Canceled)
		require.Zero(t, r.CallsInFlight())
	})
}

func TestLeaderChangeAndCloseCancelConsumersFetchAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, setLeader, causes := newRouterWithHungBrokers(t)
		c, err := consume.New(consume.Config{Partitions: []consume.TopicPartition{{Topic: "t"}}, Start: consume.At}, r)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err = consume.Poll(ctx, c, 1, func(r *consume.Record) consume.Record { return *r }) // starts the consumer
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, 1, r.CallsInFlight())
		require.Empty(t, causes)

		setLeader(2)
		synctest.Wait()
		require.Len(t, causes, 1)
		time.Sleep(100 * time.Millisecond)
		require.Len(t, causes, 1, "the next fetch must have a context that is not canceled")
		r.Close()
		synctest.Wait()
		require.Zero(t, r.CallsInFlight())
		require.NoError(t, c.Close(t.Context()))
	})
}
