package kafka

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A recordsFixture is a connection without a socket to a cluster of three brokers with a topic "a".
type recordsFixture struct {
	*conn
	*samsatest.Cluster
	t *testing.T
}

func withRecordsFixture(t *testing.T, topic samsa.TopicConfig, run func(context.Context, *testing.T, recordsFixture)) {
	synctest.Test(t, func(t *testing.T) {
		brokers, err := samsatest.New(t.Context(), samsatest.Config{Brokers: 3})
		require.NoError(t, err)
		defer func() { require.NoError(t, brokers.Close()) }()
		topic.Name = "a"
		require.NoError(t, brokers.Client().CreateTopic(t.Context(), topic))
		l := &Listener{
			cfg: Config{Client: brokers.Client(), Logger: slog.New(slog.DiscardHandler)}, router: unexported.Router(brokers.Client()),
			memory: newMemoryBudget(memoryBudgetBytes), decompressionBudget: log.NewMemory(0),
			fetchSessions: fetchSessionCache{maxPartitions: maxFetchSessionPartitions}, loggedWarnings: make(map[string]bool),
		}
		run(t.Context(), t, recordsFixture{&conn{listener: l}, brokers, t})
	})
}

// produce writes a batch with a keyless record for each timestamp.
func (f recordsFixture) produce(n int32, timestamps ...int64) kmsg.ProduceResponseTopicPartition {
	var b log.Builder
	for _, timestamp := range timestamps {
		b.Append(timestamp, nil, nil, nil)
	}
	resp := f.handleProduce(f.t.Context(), &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "a", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: n, Records: b.Build()}}},
	}})
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// fetch sends req, and advances its session if it has one.
func (f recordsFixture) fetch(req *kmsg.FetchRequest) []kmsg.FetchResponseTopicPartition {
	resp := f.handleFetch(f.t.Context(), req).(*kmsg.FetchResponse)
	if req.SessionEpoch != sessionlessEpoch {
		req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, req.SessionEpoch+1, nil
	}
	require.Len(f.t, resp.Topics, 1)
	return resp.Topics[0].Partitions
}

func (f recordsFixture) killLeader() {
	leader, err := f.Leader(f.t.Context(), "a", 0)
	require.NoError(f.t, err)
	require.NoError(f.t, f.Kill(leader))
}

func newFetchOfTopicA(sessionEpoch int32, partitions ...kmsg.FetchRequestTopicPartition) *kmsg.FetchRequest {
	return &kmsg.FetchRequest{Version: 12, MaxBytes: 1 << 20, SessionEpoch: sessionEpoch, Topics: []kmsg.FetchRequestTopic{{Topic: "a", Partitions: partitions}}}
}

func TestDeletedRecordsStayHiddenAfterFailoverAndPowerFailure(t *testing.T) {
	withRecordsFixture(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, f recordsFixture) {
		require.Zero(t, f.produce(0, 90, 10, 20, 40, 30).ErrorCode)
		deleted := f.handleDeleteRecords(ctx, &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "a", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}},
		}})
		require.EqualValues(t, 2, deleted.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].LowWatermark)
		check := func() {
			for timestamp, want := range map[int64]listedOffset{earliestTimestamp: {2, -1, 0}, maxTimestamp: {3, 40, 0}, 0: {2, 20, 0}, 50: noListedOffset} {
				got, err := f.lookUpOffset(ctx, "a", 0, timestamp, true)
				require.NoError(t, err)
				require.Equal(t, want, got, "timestamp %d", timestamp)
			}
			got := f.fetch(newFetchOfTopicA(sessionlessEpoch, kmsg.FetchRequestTopicPartition{FetchOffset: 1, CurrentLeaderEpoch: -1}))
			require.Equal(t, errcode.OffsetOutOfRange, got[0].ErrorCode)
		}
		check()
		f.killLeader()
		check()
		require.NoError(t, f.PowerFailAll())
		for _, id := range f.Brokers() {
			require.NoError(t, f.Restart(ctx, id))
		}
		check()
	})
}

// The client must not get records of the new epoch before it has verified its position.
func TestWaitingFetchIsFencedByLeaderChange(t *testing.T) {
	for _, sessionEpoch := range []int32{sessionlessEpoch, initialSessionEpoch} {
		withRecordsFixture(t, samsa.TopicConfig{}, func(ctx context.Context, t *testing.T, f recordsFixture) {
			req := newFetchOfTopicA(sessionEpoch, kmsg.FetchRequestTopicPartition{CurrentLeaderEpoch: 0})
			require.Zero(t, f.fetch(req)[0].ErrorCode)
			leader, err := f.Leader(ctx, "a", 0)
			require.NoError(t, err)
			moved := make(chan error)
			time.AfterFunc(10*time.Millisecond, func() { moved <- f.Client().TransferLeader(ctx, "a", 0, leader%3+1) })
			req.MinBytes, req.MaxWaitMillis = 1, 500
			began := time.Now()
			require.Equal(t, errcode.FencedLeaderEpoch, f.fetch(req)[0].ErrorCode)
			require.Less(t, time.Since(began), maxFetchWait)
			require.NoError(t, <-moved)
		})
	}
}

// Each of the three leaders returns a batch, but the response has space for only one.
func TestFetchSessionServesPartitionsInTurnWithinMaxBytes(t *testing.T) {
	withRecordsFixture(t, samsa.TopicConfig{Partitions: 3}, func(_ context.Context, t *testing.T, f recordsFixture) {
		req := newFetchOfTopicA(initialSessionEpoch)
		for n := range int32(3) {
			require.Zero(t, f.produce(n, 1).ErrorCode)
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: n, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20})
		}
		req.MaxBytes = 100
		f.fetch(req)
		var served []int32
		for range 3 {
			for _, p := range f.fetch(req) {
				if len(p.RecordBatches) > 0 {
					served = append(served, p.Partition)
				}
			}
		}
		require.ElementsMatch(t, []int32{0, 1, 2}, served)
	})
}

func TestProduceResponseNamesLimitedNumberOfInvalidRecords(t *testing.T) {
	withRecordsFixture(t, samsa.TopicConfig{Compact: true}, func(_ context.Context, t *testing.T, f recordsFixture) {
		got := f.produce(0, make([]int64, maxRecordErrors+5)...)
		require.Equal(t, errcode.InvalidRecord, got.ErrorCode)
		require.Len(t, got.ErrorRecords, maxRecordErrors)
	})
}
