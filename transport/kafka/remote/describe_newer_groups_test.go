package remote

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// alterShareOffset sets the offset of a share group in partition 0, and creates the group if necessary.
func alterShareOffset(ctx context.Context, client *kgo.Client, group, topic string, offset int64) error {
	req := kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}},
	}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// withShareGroup runs test with three records in the topic "busy", of which the stopped share group
// "workers" has finished one.
func withShareGroup(t *testing.T, test func(context.Context, *testing.T, *virtualKafka)) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		raw, err := kgo.NewClient(v.dialer, kgo.SeedBrokers(v.ListenAddrs()...), kgo.DefaultProduceTopic("busy"))
		require.NoError(t, err)
		defer raw.Close()
		require.NoError(t, raw.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr())
		require.NoError(t, alterShareOffset(ctx, raw, "workers", "busy", 1))
		test(ctx, t, v)
	})
}

func TestShareGroupIsDescribedButNotDeleted(t *testing.T) {
	withShareGroup(t, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		client := v.dial()
		require.ErrorIs(t, client.Group("workers").Delete(ctx), samsa.ErrUnsupported)
		info, err := client.Group("workers").Info(ctx)
		require.NoError(t, err)
		require.Len(t, info.Partitions, 1)
		require.EqualValues(t, 1, info.Partitions[0].Committed)
		require.EqualValues(t, 2, info.Partitions[0].Lag)
	})
}

func TestHealthChecksRunningShareGroup(t *testing.T) {
	withShareGroup(t, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		member, err := kgo.NewClient(v.dialer, kgo.SeedBrokers(v.ListenAddrs()...), kgo.ShareGroup("workers"), kgo.ConsumeTopics("busy"))
		require.NoError(t, err)
		defer member.Close()
		time.Sleep(30 * time.Minute)
		report := health.Check(ctx, health.Config{Client: v.dial()})
		require.Len(t, report.Groups, 1)
		for _, p := range report.Problems {
			require.NotContains(t, p.Message, transport.ErrUnknownKind.Error())
		}
	})
}

func TestImportLeavesOutShareGroups(t *testing.T) {
	withShareGroup(t, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		store := storetest.Memory()
		_, err := backup.Once(ctx, v.dial(), store, backup.Config{Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		target, err := samsa.Open(ctx, samsa.Config{InMemory: true})
		require.NoError(t, err)
		defer target.Close()
		_, err = backup.Restore(ctx, target.Client(), store, backup.RestoreConfig{Gap: backup.NoGap})
		require.NoError(t, err)
		groups, err := target.Client().Groups(ctx)
		require.NoError(t, err)
		require.Empty(t, groups)
	})
}

func TestSharePartitionWithoutOffsetIsUnstartedUnlessItHasAnError(t *testing.T) {
	withShareGroup(t, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		router := unexported.Router(v.dial())
		topic, err := router.Find(ctx, "busy")
		require.NoError(t, err)
		respond := func(errorCode int16) {
			v.ControlKey(kmsg.DescribeShareGroupOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				resp := r.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
				resp.Groups = []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: "workers", Topics: []kmsg.DescribeShareGroupOffsetsResponseGroupTopic{
					{TopicID: topic.ID, Partitions: []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{{StartOffset: -1, ErrorCode: errorCode}}},
				}}}
				return resp, nil, true
			})
		}
		respond(0)
		info, err := router.Groups().Describe(ctx, "workers")
		require.NoError(t, err)
		require.Empty(t, info.Commits)
		require.Equal(t, partitionIDs(topic.ID, []int32{0}), info.Unstarted)

		respond(kerr.TopicAuthorizationFailed.Code)
		_, err = router.Groups().DescribeReader(ctx, "workers")
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

func TestGroupIsUnknownWithoutTheNewerRequestsOnlyIfItIsNotListed(t *testing.T) {
	withShareGroup(t, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.ShareGroupDescribe.Int16(), -1)
		client := v.dial(kgo.MaxVersions(versions))
		_, err := client.Group("missing").Info(ctx)
		require.ErrorIs(t, err, samsa.ErrUnknownGroup)

		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		_, err = client.Group("workers").Info(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, samsa.ErrUnknownGroup)
	})
}

func TestGroupIsUnknownIfShareGroupsAreDisabled(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		v.ControlKey(kmsg.ShareGroupDescribe.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
			resp.Groups = []kmsg.ShareGroupDescribeResponseGroup{{GroupID: "missing", ErrorCode: kerr.UnsupportedVersion.Code}}
			return resp, nil, true
		})
		_, err := v.dial().Group("missing").Info(ctx)
		require.ErrorIs(t, err, samsa.ErrUnknownGroup)
	})
}

func TestGroupWithTooLongANameMayBeAReader(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, v *virtualKafka) {
		router := unexported.Router(v.dial())
		_, err := router.Groups().DescribeReader(ctx, strings.Repeat("g", 249))
		require.ErrorIs(t, err, samsa.ErrUnknownGroup)
		_, err = router.Groups().DescribeReader(ctx, strings.Repeat("g", 250))
		require.ErrorIs(t, err, samsa.ErrUnsupported)
	})
}
