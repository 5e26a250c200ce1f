package sharetest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestResetCoversNoRecordThatReusesItsOffsets(t *testing.T) {
	for name, resetToEnd := range map[string]func(*testing.T, *fixture, samsa.BrokerID){
		"Reset": func(t *testing.T, f *fixture, _ samsa.BrokerID) {
			require.NoError(t, f.Client().Group("mail").Reset(t.Context(), samsa.StartLatest))
		},
		"Commit": func(t *testing.T, f *fixture, _ samsa.BrokerID) {
			pos := samsa.Position{Topic: "jobs", Offset: 2}
			require.NoError(t, f.Client().Group("mail").Commit(t.Context(), pos))
		},
		"Kafka's tool": func(t *testing.T, f *fixture, at samsa.BrokerID) {
			resp, err := f.connect("admin", at).call(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "mail", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
				{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}}},
			}})
			require.NoError(t, err)
			require.Zero(t, resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 1, Replicas: 2, MinISR: 1}}})
				info, err := f.Client().Topic("jobs").Partition(0).Info(t.Context())
				require.NoError(t, err)
				leader, follower := info.Replicas[0], info.Replicas[1]
				third := 6 - leader - follower
				f.start("a", third).leave()
				require.NoError(t, f.Kill(follower))
				time.Sleep(time.Minute)
				f.produce("x", "y")
				resetToEnd(t, f, third)
				require.NoError(t, f.Kill(leader))
				f.restart(follower)
				time.Sleep(time.Minute)
				_, err = f.Client().ElectUnclean(t.Context(), "jobs", 0, follower)
				require.NoError(t, err)
				f.produce("p", "q", "r")
				f.join("a", follower).expect("p1 q1 r1")
			})
		})
	}
}
