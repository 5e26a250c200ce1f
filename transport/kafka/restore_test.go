package kafka_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
)

func TestGroupStartedDuringRestoreStartsAtRestoredCommit(t *testing.T) {
	for name, protocol := range groupProtocols {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, ctx := kafkatest.Start(t, 1), contextWithTimeout(t, time.Minute)
			require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "live"}))
			c.Seed(t, "live", samsatest.Record{})
			router := unexported.Router(c.Client())
			topic, err := router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: "restored"}, Mark: "m"})
			require.NoError(t, err)
			id := partition.ID{Topic: topic}
			var b log.Builder
			for range 5 {
				b.Append(1, nil, nil, nil)
			}
			_, err = router.Backups().Load(ctx, partition.LoadRequest{ID: id, Mark: "m", End: 1 << 32}, b.Build())
			require.NoError(t, err)

			cl := newGroupConsumer(t, c, "live", protocol, kgo.ConsumeTopics("live", "restored"),
				kgo.MetadataMinAge(10*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond), kgo.FetchMaxWait(50*time.Millisecond))
			next := func(topic string) int64 {
				for ctx.Err() == nil {
					records := cl.PollRecords(ctx, 1).Records()
					cl.AllowRebalance()
					if len(records) > 0 && records[0].Topic == topic {
						return records[0].Offset
					}
				}
				return -1
			}
			require.EqualValues(t, 0, next("live"))
			fetch := kmsg.NewPtrOffsetFetchRequest()
			fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "restored", Partitions: []int32{0}}}}}
			resp, err := fetch.RequestWith(ctx, cl.SeedBrokers()[0])
			require.NoError(t, err)
			require.Equal(t, kerr.CoordinatorLoadInProgress.Code, resp.Groups[0].ErrorCode)

			require.NoError(t, router.Backups().RestoreGroup(ctx, "g", "m", 0, []offsets.PartitionCommit{{ID: id, Offset: 3}}))
			require.NoError(t, router.Backups().FinishRestore(ctx, "m"))
			require.EqualValues(t, 3, next("restored"))
		})
	}
}
