package scenario

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func eventsOf(values ...string) (recs []samsa.Record) {
	for _, v := range values {
		recs = append(recs, samsa.Record{Key: []byte("account"), Value: []byte(v)})
	}
	return recs
}

func ordersEnd(ctx context.Context, t *testing.T, client *samsa.Client) samsa.PartitionEnd {
	t.Helper()
	_, end, err := client.Topic(ordersTopic).Partition(0).Bounds(ctx)
	require.NoError(t, err)
	return end
}

// storedOrders returns the values in partition 0 of the orders topic.
func storedOrders(ctx context.Context, t *testing.T, client *samsa.Client) (values []string) {
	t.Helper()
	part := client.Topic(ordersTopic).Partition(0)
	start, end, err := part.Bounds(ctx)
	require.NoError(t, err)
	for rec, err := range part.Range(ctx, start, end.Offset) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	return values
}

func mustSendIf(ctx context.Context, t *testing.T, p *samsa.Producer, end samsa.PartitionEnd, values ...string) []samsa.Record {
	t.Helper()
	sent, err := p.SendIf(ctx, end, eventsOf(values...))
	require.NoError(t, err)
	for i, rec := range sent {
		require.Equal(t, end.Offset+samsa.Offset(i), rec.Offset)
	}
	return sent
}

func requireConflict(t *testing.T, err error, actual samsa.Offset) {
	t.Helper()
	var conflict *samsa.ConflictError
	require.ErrorAs(t, err, &conflict)
	require.ErrorIs(t, err, samsa.ErrConflict)
	require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
	require.Equal(t, actual, conflict.End.Offset)
}

// sendIfInBackground starts a conditional send, and returns a channel for its error.
func sendIfInBackground(ctx context.Context, p *samsa.Producer, end samsa.PartitionEnd, values ...string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := p.SendIf(ctx, end, eventsOf(values...))
		result <- err
	}()
	return result
}

// An unreliableBroker is one broker behind a transport that interferes with conditional appends.
type unreliableBroker struct {
	transport.Transport
	loseRequests, loseResponses, oldRelease atomic.Bool
	losePlainRequests                       atomic.Bool // of unconditional appends
}

func (b *unreliableBroker) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	return b.Transport.Join(addr, func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
		switch {
		case f.Kind == protocol.Produce.Kind && b.losePlainRequests.Load():
			return transport.Frame{}, transport.ErrBroken
		case f.Kind != protocol.ProduceIf.Kind:
			return handler(ctx, from, f)
		case b.oldRelease.Load():
			return transport.Frame{}, transport.ErrUnknownKind
		case b.loseRequests.Load():
			return transport.Frame{}, transport.ErrBroken
		}
		resp, err := handler(ctx, from, f)
		if b.loseResponses.Load() {
			return transport.Frame{}, transport.ErrBroken
		}
		return resp, err
	})
}

// withUnreliableBroker runs a test in a synctest bubble, with a dialed client and an orders topic
// that has the given configuration.
func withUnreliableBroker(t *testing.T, cfg samsa.TopicConfig, run func(context.Context, *testing.T, *unreliableBroker, *samsa.Client, *samsa.Producer)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		link := &unreliableBroker{Transport: transport.NewNetwork()}
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: link})
		require.NoError(t, err)
		defer broker.Close()
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: link.Transport})
		require.NoError(t, err)
		defer client.Close()
		cfg.Name = ordersTopic
		require.NoError(t, client.CreateTopic(ctx, cfg))
		producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: time.Second})
		require.NoError(t, err)
		run(ctx, t, link, client, producer)
	})
}

func TestSendIfStoresRecordsOnlyAtExpectedEnd(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, _ *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		end := ordersEnd(ctx, t, client)
		sent := mustSendIf(ctx, t, p, end, "a", "b")
		require.Equal(t, ordersTopic, sent[1].Topic)
		require.Equal(t, end.TopicID, sent[1].StoredPartition().TopicID)
		for _, end.Offset = range []samsa.Offset{0, 1, 3} {
			_, err := p.SendIf(ctx, end, eventsOf("a", "b"))
			requireConflict(t, err, 2)
		}

		// Plain and conditional sends of one producer keep their order.
		p.SendAsync(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("c")}, nil)
		mustSendIf(ctx, t, p, end, "d")
		_, err := p.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("e")})
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c", "d", "e"}, storedOrders(ctx, t, client))

		stats := client.Stats().Sent.Topics[0]
		require.EqualValues(t, 5, stats.Records)
		require.EqualValues(t, 6, stats.Failed)
	})
}

func TestSendIfKeepsItsPlaceAmongPipelinedBatches(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, link *unreliableBroker, client *samsa.Client, _ *samsa.Producer) {
		p := ordersProducer(t, client, samsa.ProducerConfig{BatchBytes: 1}) // every batch is full
		plain := samsa.Record{Topic: ordersTopic, Value: []byte("plain")}
		mustSendIf(ctx, t, p, ordersEnd(ctx, t, client), "enables pipelining")
		for _, delayed := range []*atomic.Bool{&link.losePlainRequests, &link.loseRequests} {
			end := ordersEnd(ctx, t, client)
			end.Offset++
			delayed.Store(true)
			p.SendAsync(ctx, plain, nil)
			result := sendIfInBackground(ctx, p, end, "conditional")
			synctest.Wait()
			p.SendAsync(ctx, plain, nil)
			synctest.Wait()
			delayed.Store(false)
			require.NoError(t, <-result)
			require.NoError(t, p.Flush(ctx))
		}
	})
}

func TestSendIfRejectsBadInputAtOnce(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{Compact: true}, func(ctx context.Context, t *testing.T, _ *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		end, began := ordersEnd(ctx, t, client), time.Now()
		try := func(end samsa.PartitionEnd, recs ...samsa.Record) error {
			_, err := p.SendIf(ctx, end, recs)
			require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
			return err
		}
		rec := eventsOf("a")[0]
		require.ErrorContains(t, try(end), "no records")
		require.ErrorContains(t, try(end, rec, samsa.Record{Topic: "other"}), `record 1 is for the topic "other"`)
		require.ErrorIs(t, try(end, rec, samsa.Record{}), samsa.ErrMissingKey)
		require.ErrorIs(t, try(end, samsa.Record{Key: rec.Key, Value: make([]byte, 1<<20)}), samsa.ErrTooLarge)
		require.ErrorIs(t, try(samsa.PartitionEnd{}, rec), samsa.ErrInvalidTopic)
		require.ErrorIs(t, try(samsa.PartitionEnd{Topic: "__consumer_offsets"}, rec), samsa.ErrInvalidTopic)
		require.ErrorIs(t, try(samsa.PartitionEnd{Topic: "missing"}, rec), samsa.ErrUnknownTopic)
		require.ErrorIs(t, try(samsa.PartitionEnd{Topic: ordersTopic, Partition: 1}, rec), samsa.ErrUnknownPartition)
		require.ErrorIs(t, try(samsa.PartitionEnd{Topic: ordersTopic, Offset: -1}, rec), samsa.ErrOutOfRange)
		require.NoError(t, p.Close())
		require.ErrorIs(t, try(end, rec), samsa.ErrClosed)
		for _, cfg := range []samsa.ProducerConfig{{Acks: samsa.AcksLeader}, {AllowDuplicates: true}} {
			p = ordersProducer(t, client, cfg)
			require.ErrorContains(t, try(end, rec), "needs a producer with AcksAll")
		}
		require.Less(t, time.Since(began), 100*time.Millisecond)
		require.Empty(t, storedOrders(ctx, t, client))
	})
}

func TestSendIfHasOneWinnerAmongRivalsWithEqualRecords(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, _ *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		end, producers := ordersEnd(ctx, t, client), []*samsa.Producer{p, ordersProducer(t, client, samsa.ProducerConfig{})}
		began := time.Now()
		var results []<-chan error
		for i := range 10 {
			results = append(results, sendIfInBackground(ctx, producers[i%2], end, "withdraw"))
		}
		winners := 0
		for _, result := range results {
			if err := <-result; err != nil {
				requireConflict(t, err, 1)
			} else {
				winners++
			}
		}
		require.Equal(t, 1, winners)
		require.Zero(t, time.Since(began), "a loser must not wait for a timeout")
	})
}

func TestSendIfIsUnsupportedByOlderLeader(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, link *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		end, began := ordersEnd(ctx, t, client), time.Now()
		link.oldRelease.Store(true)
		_, err := p.SendIf(ctx, end, eventsOf("a"))
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)
		require.Zero(t, time.Since(began))
		link.oldRelease.Store(false)
		mustSendIf(ctx, t, p, end, "b")
	})
}

func TestRepeatedSendIfResolvesUnknownOutcome(t *testing.T) {
	for _, logAppendTime := range []bool{false, true} {
		withUnreliableBroker(t, samsa.TopicConfig{LogAppendTime: logAppendTime}, func(ctx context.Context, t *testing.T, link *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
			sendWithUnknownOutcome := func(fault *atomic.Bool, value string) samsa.PartitionEnd {
				end := ordersEnd(ctx, t, client)
				fault.Store(true)
				defer fault.Store(false)
				_, err := p.SendIf(ctx, end, eventsOf(value))
				require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
				return end
			}
			began := time.Now()
			end := sendWithUnknownOutcome(&link.loseResponses, "stored")
			mustSendIf(ctx, t, p, ordersEnd(ctx, t, client), "later")
			_, err := p.SendIf(ctx, end, eventsOf("different"))
			requireConflict(t, err, 2)
			canceled, cancel := context.WithCancel(ctx)
			cancel()
			_, err = p.SendIf(canceled, end, eventsOf("stored"))
			require.ErrorIs(t, err, samsa.ErrOutcomeUnknown, "a failed repetition says nothing about the first call")
			require.WithinDuration(t, began, mustSendIf(ctx, t, p, end, "stored")[0].Time, time.Millisecond)

			end = sendWithUnknownOutcome(&link.loseRequests, "repeated")
			mustSendIf(ctx, t, p, end, "repeated")

			end = sendWithUnknownOutcome(&link.loseRequests, "withdraw")
			mustSendIf(ctx, t, ordersProducer(t, client, samsa.ProducerConfig{}), end, "withdraw")
			_, err = p.SendIf(ctx, end, eventsOf("withdraw"))
			requireConflict(t, err, 4)
			require.Equal(t, []string{"stored", "later", "repeated", "withdraw"}, storedOrders(ctx, t, client))

			deleteAll := func() {
				_, err := client.Topic(ordersTopic).Partition(0).DeleteBefore(ctx, -1)
				require.NoError(t, err)
			}
			end = sendWithUnknownOutcome(&link.loseResponses, "deleted")
			deleteAll()
			mustSendIf(ctx, t, p, end, "deleted")

			end = sendWithUnknownOutcome(&link.loseResponses, "untraceable")
			mustSendIf(ctx, t, p, ordersEnd(ctx, t, client), "replaces the producer's state")
			deleteAll()
			for range 2 {
				_, err = p.SendIf(ctx, end, eventsOf("untraceable"))
				require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
				require.ErrorIs(t, err, samsa.ErrOutOfRange)
			}
		})
	}
}

func TestRepeatedSendIfOutlastsMaxTimestampAge(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{MaxTimestampAge: time.Minute}, func(ctx context.Context, t *testing.T, link *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		end := ordersEnd(ctx, t, client)
		link.loseResponses.Store(true)
		for range 2 {
			time.Sleep(2 * time.Minute)
			_, err := p.SendIf(ctx, end, eventsOf("a"))
			require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
		}
		link.loseResponses.Store(false)
		mustSendIf(ctx, t, p, end, "a")
		require.Equal(t, []string{"a"}, storedOrders(ctx, t, client))
	})
}

func TestBoundsGivesEndAfterAllRecordsAreRemoved(t *testing.T) {
	for name, cfg := range map[string]samsa.TopicConfig{
		"retention":  {Retention: time.Minute},
		"compaction": {Compact: true, MaxCompactionLag: time.Minute, TombstoneRetention: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withUnreliableBroker(t, cfg, func(ctx context.Context, t *testing.T, _ *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
				stale := ordersEnd(ctx, t, client)
				_, err := p.SendIf(ctx, stale, append(eventsOf("a"), samsa.Record{Key: []byte("account")}))
				require.NoError(t, err)
				time.Sleep(5 * time.Minute)
				require.Empty(t, storedOrders(ctx, t, client))
				_, err = p.SendIf(ctx, stale, eventsOf("b"))
				requireConflict(t, err, 2)
				mustSendIf(ctx, t, p, ordersEnd(ctx, t, client), "b")
			})
		})
	}
}

func TestSendIfRejectsEndOfDeletedTopic(t *testing.T) {
	withUnreliableBroker(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, _ *unreliableBroker, client *samsa.Client, p *samsa.Producer) {
		old := ordersEnd(ctx, t, client)
		mustSendIf(ctx, t, p, old, "a")
		require.NoError(t, client.DeleteTopic(ctx, ordersTopic))
		_, err := p.SendIf(ctx, old, eventsOf("b"))
		require.ErrorIs(t, err, samsa.ErrUnknownTopic)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic}))
		_, err = p.SendIf(ctx, old, eventsOf("b"))
		require.ErrorIs(t, err, samsa.ErrUnknownTopic, "the new topic ends at the same offset")
		mustSendIf(ctx, t, p, ordersEnd(ctx, t, client), "c")
		require.NoError(t, client.AddPartitions(ctx, ordersTopic, 2))
		mustSendIf(ctx, t, p, samsa.PartitionEnd{Topic: ordersTopic, Partition: 1}, "d")
		require.Equal(t, []string{"c"}, storedOrders(ctx, t, client))
	})
}

func TestShutdownDoesNotReportConflictAsDroppedRecords(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Broker(1).Client()
		p, end := ordersProducer(t, client, samsa.ProducerConfig{}), ordersEnd(ctx, t, client)
		first, second := sendIfInBackground(ctx, p, end, "a"), sendIfInBackground(ctx, p, end, "b")
		synctest.Wait()
		require.NoError(t, c.Broker(1).Shutdown(ctx))
		requireConflict(t, errors.Join(<-first, <-second), 1)
	})
}

// withReplicatedOrders runs a test against three brokers that replicate an empty orders topic.
func withReplicatedOrders(t *testing.T, run func(ctx context.Context, t *testing.T, c *samsatest.Cluster, p *samsa.Producer, leader samsa.BrokerID)) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		p := ordersProducer(t, c.Client(), samsa.ProducerConfig{})
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
		leader, err := c.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		run(ctx, t, c, p, leader)
	})
}

func TestSendIfRecognizesOwnWriteAfterFailover(t *testing.T) {
	withReplicatedOrders(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, p *samsa.Producer, leader samsa.BrokerID) {
		end, local := ordersEnd(ctx, t, c.Client()), c.Broker(leader).Client()
		c.Cut(leader, 0)
		result := sendIfInBackground(ctx, p, end, "a", "b")
		waitUntil(ctx, t, "commit", func() bool { return ordersEnd(ctx, t, local).Offset == 2 })
		mustSendIf(ctx, t, ordersProducer(t, local, samsa.ProducerConfig{}), ordersEnd(ctx, t, local), "c")
		require.Empty(t, result)
		require.NoError(t, c.Kill(leader))
		require.NoError(t, <-result)
		require.Equal(t, []string{"a", "b", "c"}, storedOrders(ctx, t, c.Client()))
	})
}

func TestSendIfDoesNotConflictWithTailThatIsTruncated(t *testing.T) {
	withReplicatedOrders(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, p *samsa.Producer, leader samsa.BrokerID) {
		end := ordersEnd(ctx, t, c.Client())
		c.Isolate(leader)
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		_, err := p.SendIf(short, end, eventsOf("uncommitted"))
		require.ErrorIs(t, err, samsa.ErrOutcomeUnknown)
		result := sendIfInBackground(ctx, ordersProducer(t, c.Client(), samsa.ProducerConfig{}), end, "rival")
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, c.Kill(leader))
		require.NoError(t, <-result)
		_, err = p.SendIf(ctx, end, eventsOf("uncommitted"))
		requireConflict(t, err, 1)
		require.Equal(t, []string{"rival"}, storedOrders(ctx, t, c.Client()))
	})
}

func TestConflictReportsOnlyCommittedEnd(t *testing.T) {
	withReplicatedOrders(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, p *samsa.Producer, leader samsa.BrokerID) {
		stale := ordersEnd(ctx, t, c.Client())
		mustSendIf(ctx, t, p, stale, "committed")
		c.Isolate(leader)
		_, err := ordersProducer(t, c.Client(), samsa.ProducerConfig{Acks: samsa.AcksLeader}).Send(ctx, samsa.Record{Topic: ordersTopic})
		require.NoError(t, err)
		result := sendIfInBackground(ctx, p, stale, "late")
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, c.Kill(leader))
		requireConflict(t, <-result, 1)
	})
}

func TestDeposedLeaderDecidesNoConditionalAppend(t *testing.T) {
	for name, expected := range map[string]samsa.Offset{"its own end": 0, "its successor's end": 1} {
		t.Run(name, func(t *testing.T) {
			withReplicatedOrders(t, func(ctx context.Context, t *testing.T, c *samsatest.Cluster, _ *samsa.Producer, leader samsa.BrokerID) {
				stale, current := c.Broker(leader).Client(), c.Broker(leader%3+1).Client()
				staleProducer, p := ordersProducer(t, stale, samsa.ProducerConfig{}), ordersProducer(t, current, samsa.ProducerConfig{})
				end := ordersEnd(ctx, t, stale)
				c.Isolate(leader)
				mustSendIf(ctx, t, p, end, "a")
				end.Offset = expected
				result := sendIfInBackground(ctx, staleProducer, end, "b")
				time.Sleep(time.Second)
				require.Empty(t, result)
				c.Heal()
				if err := <-result; expected == 0 {
					requireConflict(t, err, 1)
				} else {
					require.NoError(t, err)
				}
				require.Equal(t, []string{"a", "b"}[:1+expected], storedOrders(ctx, t, current))
			})
		})
	}
}
