package requests

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/transport"
)

// A updateSite is a cluster of three brokers.
type updateSite struct {
	t       *testing.T
	network *transport.Network
	configs []samsa.Config
	brokers []*samsa.Broker
	admin   *samsa.Client // of the last broker, which keeps running
}

func startUpdateSite(t *testing.T) *updateSite {
	s := &updateSite{t: t, network: transport.NewNetwork(), brokers: make([]*samsa.Broker, 3)}
	voters := []samsa.Voter{{ID: 1, Addr: "1"}, {ID: 2, Addr: "2"}, {ID: 3, Addr: "3"}}
	for i, v := range voters {
		s.configs = append(s.configs, samsa.Config{
			ID: v.ID, Addr: v.Addr, Voters: voters, Dir: "data", FS: log.NewMemFS(), Transport: s.network,
			OpenFiles: 20_000, MaxPartitions: -1, // the defaults depend on the machine
		})
		s.open(i)
	}
	for _, b := range s.brokers {
		require.NoError(t, b.InSync(t.Context()))
	}
	s.admin = s.brokers[2].Client()
	return s
}

func (s *updateSite) open(i int) {
	b, err := samsa.Open(s.t.Context(), s.configs[i])
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = b.Close() })
	s.brokers[i] = b
}

func (s *updateSite) restart(i int) {
	require.NoError(s.t, s.brokers[i].Close())
	s.open(i)
	require.NoError(s.t, s.brokers[i].InSync(s.t.Context()))
}

// createTopics creates the topics PREFIX0 to PREFIX(n-1).
func (s *updateSite) createTopics(prefix string, n int) {
	var creations sync.WaitGroup
	for i := range n {
		creations.Go(func() {
			if err := s.admin.CreateTopic(s.t.Context(), samsa.TopicConfig{Name: fmt.Sprint(prefix, i)}); err != nil {
				s.t.Error(err)
			}
		})
		if i%100 == 99 {
			creations.Wait()
		}
	}
	creations.Wait()
}

func (s *updateSite) changeACLs(change acl.Change) {
	require.NoError(s.t, unexported.Router(s.admin).ACLs().Change(s.t.Context(), change))
}

// A meteredClient counts the bytes of its responses.
type meteredClient struct {
	*samsa.Client
	received atomic.Int64
}

func (s *updateSite) dial() *meteredClient {
	c := new(meteredClient)
	var err error
	c.Client, err = samsa.Dial(s.t.Context(), samsa.DialConfig{
		Addrs:     []string{"1", "2", "3"},
		Transport: meteredTransport{s.network, &c.received},
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

type meteredTransport struct {
	transport.Transport
	received *atomic.Int64
}

func (m meteredTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	node, err := m.Transport.Join(addr, h)
	return meteredNode{node, m}, err
}

type meteredNode struct {
	transport.Node
	meter meteredTransport
}

func (n meteredNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	resp, err := n.Node.Call(ctx, to, f)
	n.meter.received.Add(int64(len(resp.Head)))
	for _, data := range resp.Data {
		n.meter.received.Add(int64(len(data)))
	}
	return resp, err
}

// measure returns the bytes that a client receives for a change, and those that a new client receives afterwards.
// It requires that their views are equal.
func (s *updateSite) measure(name string, current *meteredClient, change func()) (changeBytes, allBytes int64) {
	time.Sleep(time.Second)
	current.received.Store(0)
	change()
	time.Sleep(time.Second)
	fresh := s.dial()
	defer fresh.Close()
	synctest.Wait()
	require.Equal(s.t, encodedImage(fresh), encodedImage(current), name)
	changeBytes, allBytes = current.received.Load(), fresh.received.Load()
	s.t.Logf("%s: %d bytes, and %d for a new client", name, changeBytes, allBytes)
	return changeBytes, allBytes
}

func encodedImage(c *meteredClient) []byte {
	image := unexported.Router(c.Client).Image()
	image.Age, image.ReportsAge = 0, false // these depend on the time of the response
	return protocol.Metadata.ResponseFrame(image, nil).Head
}

func TestClientReceivesOnlyTheChanges(t *testing.T) {
	topics := sample.Of(3000)
	synctest.Test(t, func(t *testing.T) {
		s := startUpdateSite(t)
		s.createTopics("tenant-", topics)
		current := s.dial()

		got, all := s.measure("new topic", current, func() { s.createTopics("new-", 1) })
		require.Less(t, got, int64(1000))
		require.Greater(t, all, int64(100*topics))

		got, _ = s.measure("deleted topic", current, func() { require.NoError(t, s.admin.DeleteTopic(t.Context(), "new-0")) })
		require.Less(t, got, int64(1000))

		// The client polls the first broker, so it must continue its view at another. Each partition
		// changes two to four times, and a state has about 70 bytes.
		got, _ = s.measure("restart", current, func() { s.restart(0) })
		require.Less(t, got, int64(10_000+4*70*topics))
	})
}

func TestOnlyOwnPermissionsMakeClientStartOver(t *testing.T) {
	const topics = 100
	grant := func(principal, prefix string) []acl.Entry {
		resource := acl.Resource{Type: acl.Topic, Name: prefix}
		return []acl.Entry{{Principal: principal, Host: acl.Wildcard, Resource: resource, Prefixed: true, Operation: acl.Describe}}
	}
	synctest.Test(t, func(t *testing.T) {
		s := startUpdateSite(t)
		s.createTopics("own-", topics)
		s.createTopics("other-", 1)
		current := s.dial()
		router := unexported.Router(current.Client)
		other, _ := router.View.Topic("other-0")

		s.measure("enforcement", current, func() {
			s.changeACLs(acl.Change{Create: grant(acl.Anonymous, "own-"), AddSuperUsers: []string{"User:root"}, Enforce: new(true)})
		})
		require.Len(t, unexported.KnownTopics(current.Client), topics)

		got, _ := s.measure("new tenant", current, func() {
			s.changeACLs(acl.Change{Create: grant("User:next", "next-")})
			s.createTopics("next-", 1)
		})
		require.Less(t, got, int64(1500))
		require.Len(t, unexported.KnownTopics(current.Client), topics)
		_, isRetained := router.View.TopicByID(other.ID)
		require.True(t, isRetained && router.IsHidden(other.ID), "a hidden topic must not pass for a deleted one")

		s.measure("hidden deletion", current, func() { require.NoError(t, s.admin.DeleteTopic(t.Context(), "other-0")) })
		_, isRetained = router.View.TopicByID(other.ID)
		require.False(t, isRetained || router.IsHidden(other.ID))

		s.measure("grant", current, func() { s.changeACLs(acl.Change{Create: grant(acl.Anonymous, "next-")}) })
		require.Contains(t, unexported.KnownTopics(current.Client), "next-0")
	})
}

func TestImageWithTopicOmitsOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startUpdateSite(t)
		s.createTopics("tenant-", 2)
		require.NoError(t, s.admin.CreateTopic(t.Context(), samsa.TopicConfig{Name: "prices", Partitions: 2, Compact: true}))
		time.Sleep(time.Second)
		for _, c := range []*samsa.Client{s.admin, s.dial().Client} {
			router := unexported.Router(c)
			prices, _ := router.View.Topic("prices")
			image := router.ImageWithTopic("prices")
			require.Equal(t, []partition.Topic{prices}, image.Topics)
			require.Equal(t, []int32{2}, image.PartitionCounts[prices.ID])
			require.Equal(t, router.View.Cluster(), image.Cluster)
			require.Empty(t, router.ImageWithTopic("missing").Topics)
		}
	})
}
