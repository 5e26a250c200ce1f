package kafka_test

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Admin clients ask every broker for its groups and concatenate the responses. kafka_exporter fails
// if a group appears twice.
func TestEachGroupIsListedOnceByItsCoordinator(t *testing.T) {
	cluster := samsatest.Start(t, 3)
	ctx := contextWithTimeout(t, time.Minute)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	var names []string
	for i := range 20 {
		names = append(names, fmt.Sprint("group-", i))
		require.NoError(t, cluster.Client().Group(names[i]).Reset(ctx, samsa.Start{}, "a"))
	}

	for _, c := range []struct {
		name                 string
		open                 []samsa.BrokerID
		dialed, withoutPeers bool
	}{
		{name: "a listener per broker", open: []samsa.BrokerID{1, 2, 3}},
		{name: "one listener is closed", open: []samsa.BrokerID{1, 3}},
		{name: "without peers", open: []samsa.BrokerID{2}, withoutPeers: true},
		{name: "dialed clients", open: []samsa.BrokerID{1, 2, 3}, dialed: true},
		{name: "dialed client without peers", open: []samsa.BrokerID{1}, dialed: true, withoutPeers: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			peers, ports := make(map[samsa.BrokerID]string), make(map[samsa.BrokerID]net.Listener)
			for _, id := range cluster.Brokers() {
				port, err := net.Listen("tcp", "127.0.0.1:0")
				require.NoError(t, err)
				t.Cleanup(func() { _ = port.Close() })
				peers[id], ports[id] = port.Addr().String(), port
			}
			for _, id := range c.open {
				cfg := kafka.Config{Client: cluster.Broker(id).Client(), Listener: ports[id], Peers: peers}
				if c.dialed {
					cfg.Client = cluster.Client()
				}
				if c.withoutPeers {
					cfg.Peers = nil
				}
				l, err := kafka.Listen(cfg)
				require.NoError(t, err)
				t.Cleanup(func() { _ = l.Close() })
			}
			var seeds []*kgo.Broker
			for _, id := range c.open {
				seeds = append(seeds, newKafkaClient(t, peers[id]).SeedBrokers()[0])
			}

			// The listeners agree once each has seen the offsets topic and polled its peers.
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				listedBy := make(map[string][]string)
				for i, seed := range seeds {
					meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
					require.NoError(t, err)
					require.Len(t, meta.Brokers, len(c.open))
					listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, seed)
					require.NoError(t, err)
					for _, g := range listed.Groups {
						listedBy[g.Group] = append(listedBy[g.Group], peers[c.open[i]])
					}
				}
				for _, seed := range seeds {
					found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: names}).RequestWith(ctx, seed)
					require.NoError(t, err)
					require.Len(t, found.Coordinators, len(names))
					for _, n := range found.Coordinators {
						require.Equal(t, []string{fmt.Sprint(n.Host, ":", n.Port)}, listedBy[n.Key], n.Key)
					}
				}
			}, 30*time.Second, 10*time.Millisecond)
		})
	}
}
