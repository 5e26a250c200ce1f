package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

// A namedNetwork connects several clusters, and resolves each address as DNS would.
type namedNetwork struct {
	*transport.Network
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	names    map[string]string // the names that lead to another address
	calls    map[namedCall]int
	redialed map[string]bool
	unstamp  map[string]bool // the sites whose calls, in either direction, lose their stamps
}

// A namedCall is a request that the brokers and clients of a site have sent.
type namedCall struct {
	site, to string
	quorum   bool
}

func withNamedNetwork(t *testing.T, run func(t *testing.T, n *namedNetwork)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		run(t, &namedNetwork{
			Network: transport.NewNetwork(), t: t, ctx: ctx,
			names: map[string]string{}, calls: map[namedCall]int{}, redialed: map[string]bool{}, unstamp: map[string]bool{},
		})
	})
}

func (n *namedNetwork) update(edit func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	edit()
}

func (n *namedNetwork) point(name, to string) { n.update(func() { n.names[name] = to }) }

// callsBetween returns the requests of one site to the addresses of another.
func (n *namedNetwork) callsBetween(from, to *site) (calls []namedCall) {
	n.update(func() {
		for c := range n.calls {
			if c.site == from.name && strings.HasPrefix(c.to, to.name) {
				calls = append(calls, c)
			}
		}
	})
	return calls
}

// A site is one cluster on a namedNetwork, and the transport of its brokers and clients. The address
// of a broker is NAME-ID.
type site struct {
	*namedNetwork
	name    string
	voters  func(self samsa.BrokerID) []samsa.Voter
	disks   map[samsa.BrokerID]*logtest.Disk
	brokers map[samsa.BrokerID]*samsa.Broker
	logs    lockedBuffer
}

func (n *namedNetwork) newSite(name string, voters int) *site {
	s := &site{namedNetwork: n, name: name, disks: map[samsa.BrokerID]*logtest.Disk{}, brokers: map[samsa.BrokerID]*samsa.Broker{}}
	s.voters = func(samsa.BrokerID) (list []samsa.Voter) {
		for id := samsa.BrokerID(1); int(id) <= voters; id++ {
			list = append(list, samsa.Voter{ID: id, Addr: s.addr(id)})
		}
		return list
	}
	n.t.Cleanup(func() { s.stop(1, 2, 3, 4) })
	return s
}

// startSite starts a cluster with the topic "orders", which has a partition for each broker.
func (n *namedNetwork) startSite(name string, voters int, ids ...samsa.BrokerID) *site {
	s := n.newSite(name, voters)
	s.start(ids...)
	require.NoError(n.t, s.client(1).CreateTopic(n.ctx, samsa.TopicConfig{Name: "orders", Partitions: len(ids)}))
	s.mustSend(s.client(1), name)
	time.Sleep(time.Second)
	return s
}

// copyAs returns a site that has snapshots of the disks, and lists only its own addresses.
func (s *site) copyAs(name string) *site {
	twin := s.newSite(name, len(s.voters(1)))
	synctest.Wait()
	for id, disk := range s.disks {
		snapshot, err := disk.Clone("data", log.NewMemFS())
		require.NoError(s.t, err)
		twin.disks[id] = snapshot
	}
	return twin
}

func (s *site) addr(id samsa.BrokerID) string { return fmt.Sprint(s.name, "-", id) }

func (s *site) client(id samsa.BrokerID) *samsa.Client { return s.brokers[id].Client() }

func (s *site) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(&s.logs, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (s *site) open(ids ...samsa.BrokerID) {
	for _, id := range ids {
		if s.disks[id] == nil {
			s.disks[id] = logtest.NewDisk(log.NewMemFS())
		}
		b, err := samsa.Open(s.ctx, samsa.Config{ID: id, Dir: "data", FS: s.disks[id], Addr: s.addr(id), Transport: s, Voters: s.voters(id), Logger: s.logger()})
		require.NoError(s.t, err)
		s.brokers[id] = b
	}
}

func (s *site) start(ids ...samsa.BrokerID) {
	s.open(ids...)
	for _, id := range ids {
		require.NoError(s.t, s.brokers[id].InSync(s.ctx))
	}
}

func (s *site) stop(ids ...samsa.BrokerID) {
	for _, id := range ids {
		if b := s.brokers[id]; b != nil {
			_ = b.Close()
		}
	}
}

func (s *site) dial(seeds ...string) *samsa.Client {
	client, err := samsa.Dial(s.ctx, samsa.DialConfig{Addrs: seeds, Transport: s, Logger: s.logger()})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

// send sends a value to each partition of "orders".
func (s *site) send(client *samsa.Client, value string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: timeout})
	require.NoError(s.t, err)
	defer producer.Close()
	records := make([]samsa.Record, len(unexported.KnownPartitions(client, "orders")))
	require.NotEmpty(s.t, records)
	for i := range records {
		records[i] = samsa.Record{Topic: "orders", Partition: samsa.PartitionID(i), Value: []byte(value)}
	}
	_, err = producer.SendAll(ctx, records)
	return err
}

func (s *site) mustSend(client *samsa.Client, value string) {
	s.t.Helper()
	require.NoError(s.t, s.send(client, value, 20*time.Second))
}

// requireValues checks the values in each partition of "orders", as a broker reads them.
func (s *site) requireValues(via samsa.BrokerID, want ...string) {
	s.t.Helper()
	partitions := unexported.KnownPartitions(s.client(via), "orders")
	require.NotEmpty(s.t, partitions)
	for _, p := range partitions {
		var got []string
		for rec, err := range p.Range(s.ctx, 0, -1) {
			require.NoError(s.t, err)
			got = append(got, string(rec.Value))
		}
		require.Equal(s.t, want, got)
	}
}

func addrsOf(client *samsa.Client) (addrs []string) {
	for _, b := range routerView(client).Brokers() {
		addrs = append(addrs, b.Addr)
	}
	return addrs
}

func (s *site) hasTopic(via samsa.BrokerID, name string) bool {
	return slices.Contains(unexported.KnownTopics(s.client(via)), name)
}

// Join implements [transport.Transport].
func (s *site) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := s.Network.Join(addr, h)
	return siteNode{n, s}, err
}

type siteNode struct {
	transport.Node
	site *site
}

func (n siteNode) ReportsGone() bool { return true }

func (n siteNode) Redial(to transport.Addr) {
	n.site.update(func() { n.site.redialed[string(to)] = true })
}

func (n siteNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	s := n.site
	if stamp, _ := identity.CutStamp(f.Head); f.Kind != transport.Kind(node.KindQuorum) && f.Kind != protocol.Metadata.Kind {
		// Otherwise a copy could register in its original, before it has seen its controller's address.
		assert.Equal(s.t, identity.DigestOf(string(to)), stamp.ToAddr, "a request of kind %d must name its address", f.Kind)
	}
	s.update(func() {
		s.calls[namedCall{s.name, string(to), f.Kind == transport.Kind(node.KindQuorum)}]++
		if other, ok := s.names[string(to)]; ok {
			to = transport.Addr(other)
		}
		target, _, _ := strings.Cut(string(to), "-")
		if s.unstamp[s.name] || s.unstamp[target] {
			_, f.Head = identity.CutStamp(f.Head)
		}
	})
	return n.Node.Call(ctx, to, f)
}
