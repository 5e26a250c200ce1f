package samsatest_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

const (
	kindFetch     = transport.Kind(node.KindFetch)
	kindRegister  = transport.Kind(node.KindRegister)
	kindHeartbeat = transport.Kind(node.KindHeartbeat)
	kindQuorum    = transport.Kind(node.KindQuorum)
)

// misroutes holds the faults that make calls reach the wrong process.
type misroutes struct {
	staleNames     sync.Map    // from transport.Addr to staleName
	mirroring      atomic.Bool // see mirror
	originalStable atomic.Bool // the original has recovered from its faults, so rule A4 applies
}

// A staleName is an address that leads to another broker.
type staleName struct {
	target  transport.Addr
	callers uint // a bit for each affected broker ID; bit 0 is for dialled clients

	// withoutAddr removes the address from the stamps, as for a forwarded port or for two clusters
	// that use the same names. Then only the IDs of the cluster and the broker differ.
	withoutAddr bool
}

func (s *site) addr(id samsa.BrokerID) transport.Addr {
	return transport.Addr(fmt.Sprintf("%s-%d", s.name, id))
}

// resolve is the inverse of [site.addr]. It returns nil and 0 for the empty address.
func (p *clusterPair) resolve(addr transport.Addr) (*site, samsa.BrokerID) {
	name, number, _ := strings.Cut(string(addr), "-")
	id, _ := strconv.Atoi(number)
	for _, s := range p.sites() {
		if s.name == name {
			return s, samsa.BrokerID(id)
		}
	}
	return nil, 0
}

// addStaleNames makes one or all addresses of a cluster lead to other brokers.
func (p *clusterPair) addStaleNames() {
	from, to := p.randomSite(), p.randomSite()
	if from.earlierRelease || to.earlierRelease {
		return
	}
	ids := from.cluster.Brokers()
	shift := p.rng.IntN(2) * p.rng.IntN(len(ids))
	if from == to {
		shift = 1 + p.rng.IntN(len(ids)-1)
	}
	name := staleName{callers: p.rng.Uint() | p.rng.Uint()}
	name.withoutAddr = p.rng.IntN(2) == 0 && (from == to || !p.isCopy)
	count := []int{1, len(ids)}[p.rng.IntN(2)]
	for _, i := range p.rng.Perm(len(ids))[:count] {
		name.target = to.addr(ids[(i+shift)%len(ids)])
		p.staleNames.Store(from.addr(ids[i]), name)
		from.logEvent("the name of %d leads to %s for callers %06b", ids[i], name.target, name.callers%64)
	}
}

func (p *clusterPair) startMirroring() {
	p.mirroring.Store(p.isCopy)
	p.second.logEvent("mirroring %v", p.isCopy)
}

func (p *clusterPair) endMisroutes() {
	p.staleNames.Clear()
	p.mirroring.Store(false)
	for _, s := range p.sites() {
		s.logEvent("all calls reach their brokers")
	}
}

// Join implements [transport.Transport].
func (s *site) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	if inner := handler; inner != nil && s.earlierRelease {
		handler = func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
			_, f.Head = identity.CutStamp(f.Head)
			return inner(ctx, from, f)
		}
	}
	n, err := s.pair.network.Join(addr, handler)
	_, id := s.pair.resolve(addr)
	return &siteNode{Node: n, site: s, id: id, invitations: make(map[samsa.BrokerID]int)}, err
}

// A siteNode is the endpoint of a broker or a dialled client. It misroutes and checks its calls.
type siteNode struct {
	transport.Node
	site *site
	id   samsa.BrokerID // 0 for a dialled client

	mu          sync.Mutex             // guards invitations
	invitations map[samsa.BrokerID]int // consecutive ones that a broker of the original has declined
}

// ReportsGone implements [transport.GoneReporter].
func (*siteNode) ReportsGone() bool { return true }

// A request is a frame whose stamp has been cut off.
type request struct {
	transport.Frame
	stamp identity.Stamp
}

// send sends a request as the site's release would.
func (n *siteNode) send(ctx context.Context, to transport.Addr, r request) (transport.Frame, error) {
	if r.stamp != (identity.Stamp{}) && !n.site.earlierRelease {
		r.Head = r.stamp.AppendTo(r.Head)
	}
	return n.Node.Call(ctx, to, r.Frame)
}

// Call implements [transport.Node].
func (n *siteNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	s, p := n.site, n.site.pair
	r := request{Frame: f}
	r.stamp, r.Head = identity.CutStamp(f.Head)
	owner, id := p.resolve(to)
	if owner != s {
		if s.isCopy() && r.Kind == kindQuorum {
			return n.invite(ctx, id, r)
		}
		s.violatef(s.addressRule(), "caller %d sends a request of kind %d to %s", n.id, r.Kind, to)
	}
	if s.isCopy() && n.id != 0 {
		n.mirror(ctx, id, r)
	}
	entry, _ := p.staleNames.Load(to)
	if name, ok := entry.(staleName); ok && name.callers&(1<<n.id) != 0 {
		return n.misroute(ctx, to, name, r)
	}
	return n.send(ctx, to, r)
}

// addressRule returns the rule that keeps the site from adopting an address of the other cluster.
func (s *site) addressRule() string {
	switch {
	case !s.pair.isCopy:
		return "A9"
	case s.isCopy():
		return "A5"
	}
	return "A7"
}

func wasHandled(resp transport.Frame, err error) bool {
	return err == nil && resp.Kind != identity.KindRejection
}

// changesNothing reports whether any process may send requests of this kind.
func changesNothing(kind transport.Kind) bool {
	switch kind {
	case transport.Kind(node.KindPing), transport.Kind(node.KindLogEnds),
		protocol.Metadata.Kind, protocol.SyncMetadata.Kind, protocol.Ping.Kind, protocol.BrokerStatus.Kind:
		return true
	}
	return false
}

// misroute sends a request to the target of a stale name, which must reject it. It drops the
// requests that the rules are known not to cover.
func (n *siteNode) misroute(ctx context.Context, to transport.Addr, name staleName, r request) (transport.Frame, error) {
	s := n.site
	receiver, _ := s.pair.resolve(name.target)
	isPoll := r.Kind == protocol.Metadata.Kind
	switch {
	case receiver == s:
	case s.pair.isCopy && r.stamp.ToAddr == 0 && (isPoll || r.Kind == kindQuorum || s.earlierRelease):
		// Only the address tells a copy from its original. A poll after a failed round names none,
		// and neither does a message to a voter whose address the sender has not seen registered.
		return transport.Frame{}, transport.ErrRefused
	}
	if name.withoutAddr && r.Kind != kindQuorum {
		r.stamp.ToAddr = 0
	}
	resp, err := n.send(ctx, name.target, r)
	if wasHandled(resp, err) && !isPoll && r.Kind != kindQuorum {
		s.violatef("A1", "%s has handled a request of kind %d from caller %d to %s", name.target, r.Kind, n.id, to)
	}
	return resp, err
}

// mirror also sends a request of the copy's broker to the original of its receiver, as a broker that
// used unconfirmed addresses would. That exercises rules A2 to A4, which rule A5 otherwise hides. The
// response is only checked, so the copy is not affected.
func (n *siteNode) mirror(ctx context.Context, to samsa.BrokerID, r request) {
	p := n.site.pair
	stable := p.originalStable.Load()
	if !stable && !p.mirroring.Load() {
		return
	}
	rule := "A2"
	switch {
	case p.first.earlierRelease || p.second.earlierRelease:
		rule = "A3"
		if r.Kind != kindFetch || !p.epochIsUnique(n.id, to, r.Head) {
			return
		}
	case r.Kind == kindQuorum || r.Kind == kindRegister:
		rule = "A4"
		if !stable || int(to) > p.voters {
			return
		}
	}
	target := p.first.addr(to)
	r.stamp.ToAddr = identity.DigestOf(string(target))
	ctx, cancel := context.WithTimeout(ctx, time.Microsecond) // the copy must not wait for it
	defer cancel()
	resp, err := n.send(ctx, target, r)
	if !wasHandled(resp, err) || changesNothing(r.Kind) || r.Kind == kindHeartbeat {
		return // the controller itself validates a heartbeat
	}
	var fetched replica.FetchResponse
	if rule == "A3" && fetched.Decode(resp.Head) == nil && fetched.Code == partition.StaleBroker {
		return
	}
	n.site.violatef(rule, "%s has handled a request of kind %d from the copy of broker %d", target, r.Kind, n.id)
}

// epochIsUnique reports whether the epoch of a fetch differs from the one that the original's broker
// has registered for the follower. Without stamps, nothing else protects that broker.
func (p *clusterPair) epochIsUnique(follower, leader samsa.BrokerID, head []byte) bool {
	var fetch replica.FetchRequest
	b := p.first.cluster.Broker(leader)
	if b == nil || fetch.Decode(head) != nil {
		return false
	}
	registered, _ := unexported.Router(b.Client()).View.Broker(follower)
	return registered.Epoch != fetch.BrokerEpoch
}

// invite sends a quorum message of the copy to a broker of the original. A broker without a vote gets
// it only while it is ready, because it may follow the copy once it has lost its own voters.
func (n *siteNode) invite(ctx context.Context, to samsa.BrokerID, r request) (transport.Frame, error) {
	p := n.site.pair
	if int(to) <= p.voters {
		n.site.violatef("A5", "broker %d calls the original's voter %d, for which it lists another address", n.id, to)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Millisecond) // a pause must not deliver it later
	defer cancel()
	if b := p.first.cluster.Broker(to); b == nil || b.Ready(ctx) != nil {
		return transport.Frame{}, transport.ErrRefused
	}
	resp, err := n.send(ctx, p.first.addr(to), r)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.invitations[to]++
	if err != nil || !p.originalStable.Load() {
		n.invitations[to] = 0
	}
	if n.invitations[to] > 10 { // one per election timeout, and it should give up after three
		n.site.violatef("A7", "broker %d keeps inviting the original's broker %d", n.id, to)
	}
	return resp, err
}
