package linearizability

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

const voters = 3

var quiet = slog.New(slog.DiscardHandler)

// A site is a cluster in which each broker has its own zone. A zone's clients are cut off with its broker.
type site struct {
	t       *testing.T
	network *transport.Network
	config  samsa.Config    // the part that all brokers share
	brokers []*samsa.Broker // the one with ID n is at n-1

	cutOff  atomic.Int32 // the broker whose zone is cut off, or 0
	stuck   atomic.Int32 // the broker that gets no metadata, or 0
	refused atomic.Int32 // the broker that refuses the calls of zone 0 and of opaque brokers, or 0

	interceptors sync.Map // by transport.Kind
}

// An interceptor precedes each request of a dialed client or an opaque broker. It may delay it, or make it fail.
type interceptor func(ctx context.Context, to transport.Addr, req transport.Frame) error

func (s *site) intercept(kind transport.Kind, i interceptor) { s.interceptors.Store(kind, i) }

func addrOf(id samsa.BrokerID) transport.Addr { return transport.Addr(fmt.Sprint("broker-", id)) }

// newSite starts the brokers. If opaque is set, they cannot tell that they share a process, as over TCP.
func newSite(t *testing.T, brokers int, opaque bool) *site {
	s := newStoppedSite(t, brokers, opaque)
	for id := samsa.BrokerID(1); int(id) <= brokers; id++ {
		s.open(id, s.config)
	}
	s.awaitReady()
	return s
}

// newStoppedSite is like newSite, but the caller opens the brokers.
func newStoppedSite(t *testing.T, brokers int, opaque bool) *site {
	s := &site{t: t, network: transport.NewNetwork(), brokers: make([]*samsa.Broker, brokers)}
	cfg := samsa.Config{Transport: s.network, Logger: quiet}
	cfg.ReplicaLag = 300 * time.Millisecond // a successor then commits while its predecessor still has a lease
	if opaque {
		cfg.Transport = zoneTransport{site: s}
	}
	for id := samsa.BrokerID(1); id <= voters; id++ {
		cfg.Voters = append(cfg.Voters, samsa.Voter{ID: id, Addr: string(addrOf(id))})
	}
	s.config = cfg
	return s
}

func (s *site) open(id samsa.BrokerID, cfg samsa.Config) {
	cfg.ID = id
	cfg.Addr = string(addrOf(id))
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(s.t.Context(), cfg)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = broker.Close() })
	s.brokers[id-1] = broker
}

func (s *site) awaitReady() {
	for _, broker := range s.brokers {
		require.NoError(s.t, broker.Ready(s.t.Context()))
	}
}

// dial returns a client that prefers the broker of its zone. Zone 0 reaches all brokers.
func (s *site) dial(zone samsa.BrokerID) *samsa.Client {
	cfg := samsa.DialConfig{Addrs: []string{string(addrOf(max(zone, 1)))}, Transport: zoneTransport{s, zone}, Logger: quiet}
	client, err := samsa.Dial(s.t.Context(), cfg)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (s *site) client(id samsa.BrokerID) *samsa.Client { return s.brokers[id-1].Client() }

// otherThan returns the broker with the next ID.
func (s *site) otherThan(id samsa.BrokerID) samsa.BrokerID {
	return id%samsa.BrokerID(len(s.brokers)) + 1
}

// A zoneTransport drops the calls of a zone's clients that cross the cut.
type zoneTransport struct {
	site *site
	zone samsa.BrokerID
}

func (z zoneTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	inner, err := z.site.network.Join(addr, handler)
	return zoneNode{inner, z}, err
}

type zoneNode struct {
	transport.Node
	zoneTransport
}

func (n zoneNode) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if n.zone == 0 && to == addrOf(samsa.BrokerID(n.site.refused.Load())) {
		return transport.Frame{}, transport.ErrRefused
	}
	if i, ok := n.site.interceptors.Load(req.Kind); ok {
		if err := i.(interceptor)(ctx, to, req); err != nil {
			return transport.Frame{}, err
		}
	}
	if !n.isSeparatedFrom(to) {
		if resp, err := n.Node.Call(ctx, to, req); !n.isSeparatedFrom(to) {
			return resp, err
		}
	}
	select {
	case <-ctx.Done():
		return transport.Frame{}, ctx.Err()
	case <-time.After(10 * time.Second):
		return transport.Frame{}, transport.ErrBroken
	}
}

func (n zoneNode) isSeparatedFrom(to transport.Addr) bool {
	cut := samsa.BrokerID(n.site.cutOff.Load())
	return cut != 0 && n.zone != 0 && (n.zone == cut) != (to == addrOf(cut))
}

// isLost is the network's filter while a broker is cut off or stuck.
func (s *site) isLost(from, to transport.Addr, f transport.Frame) bool {
	involves := func(id int32) bool { return from == addrOf(samsa.BrokerID(id)) || to == addrOf(samsa.BrokerID(id)) }
	if from == "" || to == "" {
		return false
	}
	return involves(s.cutOff.Load()) || involves(s.stuck.Load()) && f.Kind == transport.Kind(node.KindQuorum)
}

func (s *site) heal() {
	s.cutOff.Store(0)
	s.stuck.Store(0)
	s.refused.Store(0)
	s.network.Lose(nil)
}

// transferAll asks the controller, through the broker via, to give a broker all partitions that it can lead.
func (s *site) transferAll(via, to samsa.BrokerID) {
	s.transfer(via, to, func(string) bool { return true })
}

// transfer is like transferAll for the selected topics.
func (s *site) transfer(via, to samsa.BrokerID, selects func(topic string) bool) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	client := s.client(via)
	for _, topic := range unexported.Router(client).View.Topics() {
		for p, state := range topic.Partitions {
			if state.Leader != to && selects(topic.Config.Name) {
				_ = client.TransferLeader(ctx, topic.Config.Name, samsa.PartitionID(p), to) // fails unless it is in the ISR
			}
		}
	}
}

// injectFault makes a broker the leader of all that it can lead, and then has it replaced without its knowledge.
func (s *site) injectFault(rng *rand.Rand, h *registerHistory) {
	victim := samsa.BrokerID(1 + rng.IntN(len(s.brokers)))
	if controller := s.client(victim).Cluster().Controller; rng.IntN(2) == 0 && controller != partition.NoBroker {
		victim = controller
	}
	other := s.otherThan(victim)
	s.transferAll(other, victim)
	if rng.IntN(2) == 0 { // some reads ask a coordinator first, and would otherwise fail there
		s.transfer(other, other, topics.IsInternal)
	}
	time.Sleep(time.Duration(3000+rng.IntN(3000)) * time.Millisecond)
	hold := time.Duration(6000+rng.IntN(4000)) * time.Millisecond
	switch rng.IntN(5) {
	case 0: // its session expires
		s.cutOff.Store(int32(victim))
		s.network.Lose(s.isLost)
		s.watchLease(victim, hold, h)
	case 1: // it still has a lease
		s.cutOff.Store(int32(victim))
		s.network.Lose(s.isLost)
		s.transferAll(other, other)
		time.Sleep(hold)
	case 2: // its heartbeats pass
		s.stuck.Store(int32(victim))
		s.network.Lose(s.isLost)
		s.transferAll(other, other)
		time.Sleep(hold)
	case 3: // its links break, so that it is fenced at once
		s.refused.Store(int32(victim))
		s.cutOff.Store(int32(victim))
		s.network.Lose(s.isLost)
		for id := range samsa.BrokerID(len(s.brokers)) {
			s.network.Break(addrOf(victim), addrOf(id+1))
		}
		time.Sleep(hold)
	case 4:
		s.network.Pause(addrOf(victim))
		time.Sleep(hold)
		s.network.Resume(addrOf(victim))
	}
	s.heal()
	time.Sleep(time.Duration(3000+rng.IntN(3000)) * time.Millisecond)
}

// watchLease records a register that changes when a broker's session has expired. The broker reads the first
// value for as long as it holds its lease.
func (s *site) watchLease(id samsa.BrokerID, d time.Duration, h *registerHistory) {
	own := unexported.Router(s.client(id)).View
	others := unexported.Router(s.client(s.otherThan(id))).View
	register := fmt.Sprint("brokerLease ", time.Now())
	fenced := false
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if b, _ := others.Broker(id); b.Fenced && !fenced {
			fenced = true
			h.write(register, 1, func() bool { return true })
		}
		h.read(register, func() (int, bool) { return 0, own.InTouch() })
	}
}
