package kafka

import (
	"context"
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
	cfg := samsa.TopicConfig{Partitions: 2, KeyHistory: true}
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
