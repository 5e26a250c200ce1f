package sharetest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/samsatest"
)

func TestDefaultRetentionWaitsForStoppedShareGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, samsatest.Config{
			Brokers: 1, Topics: []samsa.TopicConfig{{Name: "jobs", Partitions: 1}},
			Broker: samsa.Config{HeartbeatInterval: 10 * time.Minute, SessionTimeout: time.Hour},
		})
		f.start("a", 1).leave()
		f.produce("x")
		time.Sleep(10 * 24 * time.Hour)

		w := f.join("b", 1)
		w.mark(share.Accept, w.expect("x1")...).flush()
		w.leave()
		time.Sleep(2 * time.Minute)
		start, _, err := f.Client().Topic("jobs").Partition(0).Bounds(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, start)
	})
}
