package remote

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// testHandlersKeepWaitingRecords moves a queue and a scheduled record to a wait topic, and deletes
// their originals. A batch handler that subscribes to a pattern must then finish them.
func testHandlersKeepWaitingRecords(ctx context.Context, t *testing.T, client *samsa.Client) {
	const queued, topic = 400, "tasks.eu"
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	defer producer.Close()
	_, err = producer.Send(ctx, samsa.Record{Topic: topic, Headers: []samsa.Header{samsa.NotBefore(time.Now().AddDate(0, 1, 0))}})
	require.ErrorIs(t, err, samsa.ErrInvalidTimestamp, "it would expire first")
	due := time.Now().Add(3 * time.Second)
	recs := []samsa.Record{
		{Topic: topic, Key: []byte("soon"), Value: []byte("0"), Headers: []samsa.Header{samsa.NotBefore(due)}},
		{Topic: topic, Key: []byte("tomorrow"), Value: []byte("0"), Headers: []samsa.Header{samsa.NotBefore(due.AddDate(0, 0, 1))}},
	}
	want := map[string][]string{"soon": {"0"}}
	for i := range queued {
		key, value := fmt.Sprint("queue-", i%8), strconv.Itoa(i)
		recs, want[key] = append(recs, samsa.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}), append(want[key], value)
	}
	_, err = producer.SendAll(ctx, recs)
	require.NoError(t, err)

	cfg := handle.Config{Group: "tasks", Topics: []string{"tasks.**"}, Rate: 1000, Consumer: samsa.ConsumerConfig{CommitInterval: 100 * time.Millisecond}}
	committed := func(ok func(samsa.GroupPartition) bool) func() bool {
		return func() bool {
			info, _ := client.Group("tasks").Info(ctx)
			for _, p := range info.Partitions {
				if p.Topic == topic {
					return ok(p)
				}
			}
			return false
		}
	}
	stop := startHandlers(ctx, t, client, cfg, func(context.Context, samsa.Record) error { return handle.Later(time.Second, nil) })
	pollUntilTrue(t, committed(func(p samsa.GroupPartition) bool {
		c := window.ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}).Checkpoint
		return c != nil && c.StoredBefore >= queued/2
	}))
	stop()
	require.Contains(t, unexported.KnownTopics(client), topics.WaitTopic("tasks", topic))
	_, err = client.Topic(topic).Partition(0).DeleteBefore(ctx, queued/2)
	require.NoError(t, err)

	var mu sync.Mutex
	got := make(map[string][]string)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		assert.NoError(t, handle.RunBatch(ctx, client, cfg, func(_ context.Context, recs []samsa.Record) error {
			mu.Lock()
			defer mu.Unlock()
			for _, rec := range recs {
				assert.False(t, string(rec.Key) == "soon" && time.Now().Before(due), "a scheduled record is early")
				got[string(rec.Key)] = append(got[string(rec.Key)], string(rec.Value))
			}
			return nil
		}))
	})
	defer running.Wait()
	defer cancel()
	pollUntilTrue(t, committed(func(p samsa.GroupPartition) bool {
		_, lag := window.Lag(p)
		scheduled, _ := window.Scheduled(p)
		return lag == 0 && scheduled == 1
	}))
	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, want, got)
}

func TestHandlersKeepWaitingRecordsOnFakeKafka(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, fake *virtualKafka) {
		testHandlersKeepWaitingRecords(ctx, t, fake.dial())
	})
}

func TestHandlersKeepWaitingRecordsThroughSamsaListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(kfake.VirtualNetwork)
		port, err := network.Listen("tcp", "127.0.0.1:9092")
		require.NoError(t, err)
		listener, err := kafka.Listen(kafka.Config{Client: openSamsaBroker(t, samsa.Config{}).Client(), Listener: port, Plain: true})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, listener.Close()) })
		tr := &Kafka{AcceptWeaker: true, Options: []kgo.Opt{kgo.Dialer(network.DialContext)}}
		testHandlersKeepWaitingRecords(testContext(t), t, dialTransport(t, []string{listener.Addr()}, tr))
	})
}
