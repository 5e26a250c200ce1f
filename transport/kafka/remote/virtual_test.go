package remote

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A virtualKafka is a kfake cluster in virtual time, on an in-memory network.
type virtualKafka struct {
	*kfake.Cluster
	t      *testing.T
	ctx    context.Context // ends after an hour, so that a call that hangs fails the test
	dialer kgo.Opt
}

// inVirtualTime runs test in a synctest bubble, with a cluster that has the topics "busy" and
// "quiet". Each has one partition.
func inVirtualTime(t *testing.T, brokers int, test func(context.Context, *testing.T, *virtualKafka)) {
	synctest.Test(t, func(t *testing.T) {
		network := new(kfake.VirtualNetwork)
		c, _ := startFakeKafka(t, kfake.Ports([]int{9092, 9093, 9094}[:brokers]...), kfake.ListenFn(network.Listen), kfake.SeedTopics(1, "busy", "quiet"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		test(ctx, t, &virtualKafka{c, t, ctx, kgo.Dialer(network.DialContext)})
	})
}

func (v *virtualKafka) transport(options ...kgo.Opt) *Kafka {
	return &Kafka{AcceptWeaker: true, Options: append(options, v.dialer)}
}

func (v *virtualKafka) dial(options ...kgo.Opt) *samsa.Client {
	return v.dialWith(v.transport(options...))
}

func (v *virtualKafka) dialWith(tr transport.Transport) *samsa.Client {
	client, err := samsa.Dial(v.ctx, samsa.DialConfig{Addrs: v.ListenAddrs(), Transport: tr})
	require.NoError(v.t, err)
	v.t.Cleanup(func() { require.NoError(v.t, client.Close()) })
	return client
}

// startIdleConsumers starts n consumers that wait for a record of topic until the test ends.
func startIdleConsumers(t testing.TB, client *samsa.Client, topic string, n int) {
	var polls sync.WaitGroup
	t.Cleanup(polls.Wait)
	for range n {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{topic}, AllPartitions: true})
		require.NoError(t, err)
		polls.Go(func() {
			_, _ = consumer.Poll(t.Context(), 1)
			_ = consumer.Close()
		})
	}
}
