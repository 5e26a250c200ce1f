package remote

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestDropFreesJobIDOnKafkaOnlyForTheOnlyReader(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(context.Context, *testing.T, *virtualKafka)
		want    error
	}{
		"only reader": {func(context.Context, *testing.T, *virtualKafka) {}, nil},
		"other group": {func(ctx context.Context, t *testing.T, v *virtualKafka) {
			require.NoError(t, v.dial().Group("billing").Reset(ctx, samsa.StartLatest, "jobs"))
		}, service.ErrRepeatedJob},
		"cluster is hidden": {func(_ context.Context, _ *testing.T, v *virtualKafka) {
			v.ControlKey(int16(kmsg.DescribeCluster), func(r kmsg.Request) (kmsg.Response, error, bool) {
				v.KeepControl()
				resp := r.ResponseKind().(*kmsg.DescribeClusterResponse)
				resp.ClusterAuthorizedOperations = 0
				return resp, nil, true
			})
		}, service.ErrRepeatedJob},
		"other groups are hidden": {func(_ context.Context, _ *testing.T, v *virtualKafka) {
			v.ControlKey(int16(kmsg.ConsumerGroupDescribe), func(r kmsg.Request) (kmsg.Response, error, bool) {
				v.KeepControl()
				name := r.(*kmsg.ConsumerGroupDescribeRequest).Groups[0]
				resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
				resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: name, ErrorCode: kerr.GroupAuthorizationFailed.Code}}
				return resp, nil, name != "mail"
			})
		}, service.ErrRepeatedJob},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, v *virtualKafka) {
				client, jobs := v.dial(), service.JSON[int]("jobs", nil).With(samsa.TopicConfig{Partitions: 1})
				app, err := service.Open(ctx, service.Config{Client: client, Logger: slog.New(slog.DiscardHandler)})
				require.NoError(t, err)
				defer app.Close()
				require.NoError(t, jobs.Send(ctx, app, 1, service.ID("a")))
				running, stop := context.WithTimeout(ctx, 20*time.Second)
				defer stop()
				require.NoError(t, handle.Run(running, client, handle.Config{Group: "mail", Topics: []string{"jobs"}},
					func(context.Context, samsa.Record) error { return handle.Permanent(errors.New("no")) }))
				tt.prepare(ctx, t, v)
				for letter, err := range handle.Letters(ctx, client, "mail") {
					require.NoError(t, err)
					require.NoError(t, handle.Drop(ctx, client, "mail", letter))
				}
				require.ErrorIs(t, jobs.Send(ctx, app, 1, service.ID("a"), service.RejectRepeat()), tt.want)
			})
		})
	}
}
