package sharetest

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestDropKeepsJobIDWhileKafkaClientsReadTheTopic(t *testing.T) {
	for name, tt := range map[string]struct {
		other func(*fixture)
		want  error
	}{
		"nobody":      {func(*fixture) {}, nil},
		"share group": {func(f *fixture) { f.start("a", 1) }, service.ErrRepeatedJob},
		"stopped share group": {func(f *fixture) {
			w := f.start("a", 1)
			f.produce("x")
			w.expect("x1")
			w.leave()
		}, service.ErrRepeatedJob},
		"classic member without a commit": {func(f *fixture) {
			subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"jobs"}}
			join := kmsg.JoinGroupRequest{
				Group: "billing", ProtocolType: "consumer", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, InstanceID: new("a"),
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
			}
			resp, err := f.connect("billing", 1).call(&join)
			require.NoError(f.t, err)
			require.Zero(f.t, resp.(*kmsg.JoinGroupResponse).ErrorCode)
		}, service.ErrRepeatedJob},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(t *testing.T, f *fixture) {
				app, err := service.Open(t.Context(), service.Config{Client: f.Client(), Logger: slog.New(slog.DiscardHandler)})
				require.NoError(t, err)
				defer app.Close()
				tt.other(f)
				send := func() error {
					return service.JSON[string]("jobs", nil).Send(t.Context(), app, "job", service.ID("a"), service.RejectRepeat())
				}
				require.NoError(t, send())
				require.NoError(t, f.Client().CreateTopic(t.Context(), topics.DeadLetters.Settings("audit.dead")))
				for rec, err := range f.Client().Topic("jobs").Partition(0).Range(t.Context(), 0, -1) {
					require.NoError(t, err)
					require.NoError(t, handle.Drop(t.Context(), f.Client(), "audit", handle.Letter{Record: rec}))
				}
				require.ErrorIs(t, send(), tt.want)
			})
		})
	}
}
