package remote

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSendErrorTellsWhetherKafkaMayHaveTheRecord(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		producer, err := kafka.dial().NewProducer(samsa.ProducerConfig{DeliveryTimeout: 100 * time.Millisecond})
		require.NoError(t, err)
		for kafkaErr, unknown := range map[*kerr.Error]bool{
			kerr.NotLeaderForPartition: true, kerr.LeaderNotAvailable: true, kerr.FencedLeaderEpoch: true, kerr.KafkaStorageError: true,
			kerr.RequestTimedOut: true, kerr.NotEnoughReplicasAfterAppend: true, kerr.UnknownServerError: true,
			kerr.NotEnoughReplicas: false, kerr.MessageTooLarge: false, kerr.TopicAuthorizationFailed: false, kerr.InvalidTimestamp: false,
		} {
			// Only the first attempt gets the error. The retries are rejected before the append.
			faults := kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kafkaErr}, kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.MessageTooLarge, Count: -1})
			_, err = producer.Send(ctx, samsa.Record{Topic: "busy"})
			faults.Remove()
			require.Error(t, err)
			require.Equal(t, unknown, errors.Is(err, samsa.ErrOutcomeUnknown), "%v: %v", kafkaErr.Message, err)
		}
	})
}

func TestProducerConfigAloneSelectsAcks(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		var got atomic.Int32
		kafka.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			got.Store(int32(r.(*kmsg.ProduceRequest).Acks))
			return nil, nil, false
		})
		for _, option := range []kgo.Acks{kgo.AllISRAcks(), kgo.LeaderAck(), kgo.NoAck()} {
			client := kafka.dial(kgo.RequiredAcks(option), kgo.DisableIdempotentWrite())
			for acks, want := range map[samsa.Acks]int32{samsa.AcksAll: -1, samsa.AcksLeader: 1, samsa.AcksNone: 1} {
				producer, err := client.NewProducer(samsa.ProducerConfig{Acks: acks})
				require.NoError(t, err)
				got.Store(99)
				_, err = producer.Send(ctx, samsa.Record{Topic: "busy"})
				require.NoError(t, err)
				require.Equal(t, want, got.Load(), "%v with the option %v", acks, option)
			}
		}
	})
}

// A delayingTransport delays each batch with sequence number 0, so that later ones overtake it.
type delayingTransport struct{ transport.Transport }

func (d delayingTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := d.Transport.Join(addr, h)
	return delayingNode{n}, err
}

type delayingNode struct{ transport.Node }

func (n delayingNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if f.Kind == protocol.Produce.Kind && log.Batch(f.Data[0]).BaseSequence() == 0 {
		time.Sleep(time.Millisecond)
	}
	return n.Node.Call(ctx, to, f)
}

// Kafka accepts any sequence number from a producer ID of which it has no batch.
func TestFirstBatchesOfProducerIDKeepTheirOrder(t *testing.T) {
	for name, rejections := range map[string]int{"overtaken": 0, "retried": 1} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
				client := kafka.dialWith(delayingTransport{kafka.transport()})
				producer, err := client.NewProducer(samsa.ProducerConfig{BatchBytes: 1}) // every batch is full, and therefore pipelined
				require.NoError(t, err)
				_, err = producer.Send(ctx, samsa.Record{Topic: "busy", Value: []byte("0")})
				require.NoError(t, err)
				time.Sleep(11 * time.Minute) // the producer draws a new ID
				for range rejections {
					kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas})
				}
				for i := 1; i < 10; i++ {
					producer.SendAsync(ctx, samsa.Record{Topic: "busy", Value: fmt.Append(nil, i)}, func(_ samsa.Record, err error) { assert.NoError(t, err) })
					synctest.Wait()
				}
				require.NoError(t, producer.Flush(ctx))
				requireConsecutiveValues(ctx, t, client, "busy", 10)
			})
		})
	}
}

func TestDuplicateBatchKeepsTheTimesOfItsRecords(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		kafka.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			topic, resp := r.(*kmsg.ProduceRequest).Topics[0], r.ResponseKind().(*kmsg.ProduceResponse)
			p := kmsg.NewProduceResponseTopicPartition()
			p.LogAppendTime = log.Batch(topic.Partitions[0].Records).MaxTimestamp()
			resp.Topics = []kmsg.ProduceResponseTopic{{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{p}}}
			return resp, nil, true
		})
		producer, err := kafka.dial().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		earlier := time.Now().Add(-time.Minute)
		sent, err := producer.SendTogether(ctx, []samsa.Record{{Topic: "busy", Time: earlier}, {Topic: "busy"}})
		require.NoError(t, err)
		require.WithinDuration(t, earlier, sent[0].Time, 0)
	})
}
