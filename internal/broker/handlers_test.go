package broker_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/broker"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport"
)

// withRouter runs test against a single broker. own is the broker's own client. r belongs to a
// dialled client, and lets the test send requests that [samsa.Client] would reject itself.
func withRouter(t *testing.T, test func(t *testing.T, own *samsa.Client, r *cluster.Router)) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: network})
		require.NoError(t, err)
		defer func() { require.NoError(t, b.Close()) }()
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer func() { require.NoError(t, client.Close()) }()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		test(t, b.Client(), unexported.Router(client))
	})
}

// produceRaw sends one record to partition 0, bypassing the checks of a producer.
func produceRaw(t *testing.T, r *cluster.Router, topic string, valueBytes, headers int) (partition.ID, partition.Code) {
	t.Helper()
	id, _, _, err := r.Bounds(t.Context(), topic, 0)
	require.NoError(t, err)
	var b log.Builder
	b.Append(time.Now().UnixMilli(), []byte("key"), make([]byte, valueBytes), make([]log.Header, headers))
	resp, err := r.Produce(t.Context(), partition.ProduceRequest{ID: id}, b.Build())
	require.NoError(t, err)
	return id, resp.Code
}

func TestBrokerProtectsOffsetsTopic(t *testing.T) {
	withRouter(t, func(t *testing.T, own *samsa.Client, r *cluster.Router) {
		ctx := t.Context()
		require.ErrorIs(t, r.TopicAdmin().CreateTopic(ctx, samsa.TopicConfig{Name: "__Consumer_Offsets"}), samsa.ErrInvalidTopic)
		require.NoError(t, r.TopicAdmin().CreateTopic(ctx, samsa.TopicConfig{Name: control.OffsetsTopic, Partitions: 3, SegmentBytes: 4096}))
		topic, _ := r.View.Topic(control.OffsetsTopic)
		require.Len(t, topic.Partitions, 8)
		require.Equal(t, samsa.TopicConfig{}.WithDefaults(1, true).SegmentBytes, topic.Config.SegmentBytes)

		id, code := produceRaw(t, r, control.OffsetsTopic, 1, 0)
		require.Equal(t, partition.InvalidTopic, code)
		deleted, err := r.DeleteBefore(ctx, 1, partition.DeleteBeforeRequest{ID: id, Before: -1})
		require.NoError(t, err)
		require.Equal(t, partition.InvalidTopic, deleted.Code)
		require.NoError(t, own.Group("mail").Reset(ctx, samsa.StartEarliest, "orders"))
	})
}

func TestBrokerLimitsHeaderCountAndFetchSize(t *testing.T) {
	withRouter(t, func(t *testing.T, _ *samsa.Client, r *cluster.Router) {
		id, code := produceRaw(t, r, "orders", 0, log.MaxHeaders+1)
		require.Equal(t, partition.BatchTooLarge, code)
		for range 20 {
			_, code = produceRaw(t, r, "orders", 1_000_000, 0)
			require.Equal(t, partition.OK, code)
		}
		all := []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, MaxBytes: math.MaxInt32}}
		_, data, err := r.Fetch(t.Context(), 1, partition.ReadRequest{MaxBytes: math.MaxInt32, Partitions: all})
		require.NoError(t, err)
		require.InDelta(t, broker.MaxReadBytes, len(data[0]), 1<<20)
		_, data, err = r.Read(t.Context(), 1, partition.SessionRequest{MaxBytes: math.MaxInt32, Partitions: all})
		require.NoError(t, err)
		require.InDelta(t, broker.MaxReadBytes, len(data[0]), 1<<20)
	})
}
