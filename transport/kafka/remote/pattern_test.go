package remote

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// drainValues returns the sorted values that c delivers within 30 s of virtual time.
func drainValues(ctx context.Context, t *testing.T, c *samsa.Consumer) (values []string) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for rec, err := range c.Records(ctx) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	slices.Sort(values)
	return values
}

func TestPatternGroupReadsLaterTopicsFromTheirStart(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		admin := kafka.dial()
		create := func(topic, value string) {
			require.NoError(t, admin.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 2}))
			sendValues(ctx, t, admin, topic, value)
		}
		subscribe := func(pattern string) *samsa.Consumer {
			c, err := kafka.dial().NewConsumer(samsa.ConsumerConfig{Group: "of-" + pattern[:5], Topics: []string{pattern}, Start: samsa.StartLatest})
			require.NoError(t, err)
			return c
		}
		create("orders.eu", "old")
		orders, users, items := subscribe("orders.*"), subscribe("users.*"), subscribe("items.*")
		require.Empty(t, drainValues(ctx, t, items))
		require.NoError(t, items.Close())
		require.Empty(t, drainValues(ctx, t, orders))
		require.Empty(t, drainValues(ctx, t, users))

		create("orders.us", "while up")
		create("users.us", "first match")
		require.Equal(t, []string{"while up"}, drainValues(ctx, t, orders))
		require.Equal(t, []string{"first match"}, drainValues(ctx, t, users))
		require.NoError(t, orders.Close())

		create("orders.asia", "while down")
		require.Equal(t, []string{"while down"}, drainValues(ctx, t, subscribe("orders.*")))
		create("items.asia", "first match while down")
		require.Equal(t, []string{"first match while down"}, drainValues(ctx, t, subscribe("items.*")))
	})
}

func TestPatternGroupSurvivesTopicThatKafkaForbids(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		sendValues(ctx, t, client, "busy", "allowed")
		sendValues(ctx, t, client, "quiet", "secret")
		secret := kafka.TopicInfo("quiet").TopicID
		kafka.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			kafka.KeepControl()
			req := r.(*kmsg.FetchRequest)
			if !slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == secret }) {
				return nil, nil, false
			}
			resp := req.ResponseKind().(*kmsg.FetchResponse)
			resp.Topics = []kmsg.FetchResponseTopic{{TopicID: secret, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
			return resp, nil, true
		})
		c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"*"}})
		require.NoError(t, err)
		require.Equal(t, []string{"allowed"}, drainValues(ctx, t, c))
		require.Equal(t, []samsa.TopicPartition{{Topic: "busy"}}, c.Assigned())

		var rejected atomic.Bool
		kafka.ControlKey(kmsg.ConsumerGroupHeartbeat.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
			resp.ErrorCode = kerr.TopicAuthorizationFailed.Code
			rejected.Store(true)
			return resp, nil, true
		})
		require.Empty(t, drainValues(ctx, t, c))
		require.True(t, rejected.Load())
	})
}

// testPatternGroupReadsFirstMatch joins with an empty subscription, which Kafka must accept.
func testPatternGroupReadsFirstMatch(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "pattern", Topics: []string{"pattern.*"}, Start: samsa.StartLatest})
	require.NoError(t, err)
	defer c.Close()
	for joined := false; !joined; {
		brief, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		_, err := c.Poll(brief, 1)
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, ctx.Err())
		info, _ := client.Group("pattern").Info(ctx)
		joined = len(info.Members) > 0
	}
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "pattern.eu"}))
	sendValues(ctx, t, client, "pattern.eu", "first")
	recs, err := c.Poll(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "first", string(recs[0].Value))
}
