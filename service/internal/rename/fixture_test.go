package rename

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// A fixture has the handlers of group "post", whose topic "orders" has five records.
type fixture struct {
	Handlers
	t       *testing.T
	cluster *samsatest.Cluster
	reads   atomic.Int32 // the requests that needed OpRead
}

func withFixture(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		f.cluster = samsatest.SetupConfig(t, samsatest.Config{
			Brokers: 1,
			Broker:  samsa.Config{Authorize: f.countReads},
			Topics:  []samsa.TopicConfig{{Name: "orders"}, {Name: "refunds"}, {Name: "mail.again"}, {Name: "post.again"}},
		})
		f.Handlers = Handlers{Client: f.cluster.Client(), Group: "post", Topics: []string{"orders"}}
		f.cluster.Seed(t, "orders", make([]samsatest.Record, 5)...)
		test(t, f)
	})
}

func (f *fixture) countReads(r samsa.Request) error {
	if r.Operation == samsa.OpRead {
		f.reads.Add(1)
	}
	return nil
}

func at(topic string, offset samsa.Offset) samsa.Position {
	return samsa.Position{Topic: topic, Offset: offset}
}

func (f *fixture) commit(group string, positions ...samsa.Position) {
	f.t.Helper()
	require.NoError(f.t, f.Client.Group(group).Commit(f.t.Context(), positions...))
}
