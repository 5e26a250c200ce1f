package kafka

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestConfigRequestsKeepKeyHistoryAndItsRetention(t *testing.T) {
	withConfigFixture(t, 1, samsa.TopicConfig{KeyHistory: true}, func(t *testing.T, f configFixture) {
		want := f.topic("t").Config
		require.Contains(t, f.described("t", true), "retention.ms=-1")
		require.Equal(t, want, f.change("t", true, 0), "AlterConfigs omits the retention")
		require.Equal(t, time.Hour, f.alter("t", "retention.ms=3600000").Retention)
		require.Equal(t, want, f.alter("t", "retention.ms"))
		require.Contains(t, f.described("t", false), "retention.ms=-1")
		for _, policy := range []string{"compact", "compact,delete"} {
			require.Equal(t, want, f.change("t", false, errcode.InvalidConfig, "cleanup.policy="+policy))
		}
		for _, validateOnly := range []bool{true, false} {
			code, text := f.conn.addPartitions(t.Context(), &kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: 2}, validateOnly)
			require.Equal(t, errcode.InvalidPartitions, code)
			require.Contains(t, *text, "KeyHistory")
		}
	})
}

func TestProduceResponseNamesRecordsThatKeyHistoryRejects(t *testing.T) {
	cfg := samsa.TopicConfig{Partitions: 2, KeyHistory: true, KeyHash: samsa.Murmur2}
	withRecordsFixture(t, cfg, func(ctx context.Context, t *testing.T, f recordsFixture) {
		keyOf := make(map[partition.PartitionID][]byte)
		for key := byte(0); len(keyOf) < 2; key++ {
			p, _ := cfg.KeyHash.Partition([]byte{key}, 2)
			keyOf[p] = []byte{key}
		}
		topic, _ := f.listener.router.View.Topic("a")
		for _, tt := range []struct {
			key    []byte
			code   partition.Code
			remedy string
		}{
			{nil, partition.MissingKey, "KeyHistory needs a key"},
			{keyOf[0], partition.MissingKey, "Murmur2"},
		} {
			var b log.Builder
			b.Append(time.Now().UnixMilli(), keyOf[1], nil, nil)
			b.Append(time.Now().UnixMilli(), tt.key, nil, nil)
			resp := &kmsg.ProduceResponseTopicPartition{Partition: 1}
			f.listener.reportRejection(ctx, &partitionWrite{topic: &topic, resp: resp, maxRecordErrors: 2}, b.Build(), tt.code)

			require.Equal(t, errcode.InvalidRecord, resp.ErrorCode)
			require.Contains(t, *resp.ErrorMessage, tt.remedy)
			require.Len(t, resp.ErrorRecords, 1)
			require.EqualValues(t, 1, resp.ErrorRecords[0].RelativeOffset)
			require.Equal(t, resp.ErrorMessage, resp.ErrorRecords[0].ErrorMessage)
		}
	})
}

func TestRejectedKeysAreLoggedOnceWithTheirRemedy(t *testing.T) {
	for name, tt := range map[string]struct {
		topic  samsa.TopicConfig
		hasKey bool
		remedy string
	}{
		"murmur2":         {samsa.TopicConfig{KeyHistory: true, KeyHash: samsa.Murmur2}, true, "partitioner=murmur2_random"},
		"xxhash64":        {samsa.TopicConfig{KeyHistory: true, KeyHash: samsa.XXHash64}, true, "create the topic with KeyHash Murmur2"},
		"history, no key": {samsa.TopicConfig{KeyHistory: true}, false, "needs a key"},
		"compact, no key": {samsa.TopicConfig{Compact: true}, false, partition.MissingKey.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			withWireFixture(t, 1, func(t *testing.T, w *wireFixture) {
				var logged strings.Builder
				w.connect(Config{Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))}, memoryBudgetBytes)
				tt.topic.Name, tt.topic.Partitions = "events", 2
				require.NoError(t, w.Client().CreateTopic(t.Context(), tt.topic))
				produce := func(key []byte, n partition.PartitionID) kmsg.ProduceResponseTopicPartition {
					var b log.Builder
					b.Append(time.Now().UnixMilli(), key, nil, nil)
					req := produceRequest(-1, int32(n), b.Build())
					req.Topics[0].Topic = "events"
					w.send(req)
					return w.receiveProduce()
				}
				key := []byte("ann")
				home, _ := cmp.Or(tt.topic.KeyHash, samsa.Murmur2).Partition(key, 2)
				require.Zero(t, produce(key, home).ErrorCode)
				require.Empty(t, logged.String())

				if !tt.hasKey {
					key = nil
				}
				for range 3 {
					resp := produce(key, 1-home)
					require.Equal(t, errcode.InvalidRecord, resp.ErrorCode)
					require.Contains(t, *resp.ErrorMessage, tt.remedy)
					require.NotContains(t, *resp.ErrorMessage, "default partitioner")
				}
				require.Equal(t, 1, strings.Count(logged.String(), "\n"))
				require.Contains(t, logged.String(), "topic=events")
				require.Contains(t, logged.String(), tt.remedy)
			})
		})
	}
}
