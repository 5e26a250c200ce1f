package delta

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// The model has two clusters and a copy of one, whose brokers lag, restart and take snapshots. Clients
// poll any of them, change their identity and lose responses. It checks these rules:
//
//	EQUAL    a view equals the complete metadata of its last response, filtered by the ACLs of that time
//	SECRET   a response has no ID of a topic that the client may not describe, and does not reveal
//	         that a hidden topic has changed
//	FROZEN   an update does not modify the previous view
//	BOUNDED  a change log stays within its limit
func TestModelViewEqualsCompleteMetadata(t *testing.T) {
	partials := 0
	started := sample.Seeds(t, 1, sample.Of(100), func(t *testing.T, seed uint64) {
		m := newModel(t, seed)
		for range 400 {
			m.step()
		}
		partials += m.partials
	})
	if !t.Failed() {
		require.GreaterOrEqual(t, partials, 10*started, "too few updates were partial")
	}
}

type model struct {
	t        *testing.T
	rng      *rand.Rand
	sites    [][]*modelBroker
	clients  []*modelClient
	partials int
}

type modelBroker struct {
	id           partition.BrokerID
	log          *modelLog
	table        *partition.Table
	changeLog    *ChangeLog
	requiresACLs bool
}

type modelClient struct {
	view   *View
	log    *modelLog // from which the view has come
	caller acl.Caller
	site   int
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	m.sites = append(m.sites, m.startSite(newModelLog(m.rng)), m.startSite(newModelLog(m.rng)))
	m.sites = append(m.sites, m.startSite(m.sites[0][0].log.fork()))
	for range 3 {
		m.clients = append(m.clients, &modelClient{view: NewView(), caller: m.randomCaller()})
	}
	return m
}

func (m *model) randomCaller() acl.Caller {
	return acl.Caller{Principal: acl.User(pick(m.rng, tenants)), Host: pick(m.rng, []string{"10.0.0.1", "10.0.0.2"})}
}

func (m *model) startSite(l *modelLog) (brokers []*modelBroker) {
	snapshot := l.table.Snapshot()
	for _, id := range allBrokers {
		b := &modelBroker{id: id, log: l}
		m.start(b, snapshot)
		brokers = append(brokers, b)
	}
	return brokers
}

func (m *model) start(b *modelBroker, snapshot []byte) {
	incarnation := randomID(m.rng)
	b.changeLog = NewChangeLog(incarnation, pick(m.rng, []int{4, 40, DefaultLimit, DefaultLimit}))
	b.requiresACLs = m.rng.IntN(3) == 0
	b.restore(snapshot)
	b.log.register(b.id, incarnation)
}

func (b *modelBroker) restore(snapshot []byte) {
	b.table = must(partition.DecodeSnapshot(snapshot))
	b.changeLog.Reset(b.table)
}

// catchUp applies up to n entries.
func (m *model) catchUp(b *modelBroker, n int) {
	for ; n > 0 && b.table.Offset() < b.log.table.Offset(); n-- {
		b.changeLog.Apply(b.table, b.table.Offset()+1, b.log.entryAfter(b.table.Offset()))
	}
	size := 0
	for _, e := range b.changeLog.entries {
		size += e.size()
	}
	require.LessOrEqual(m.t, size, b.changeLog.limit, "violates BOUNDED:")
}

func (m *model) step() {
	c := pick(m.rng, m.clients)
	b := pick(m.rng, m.sites[c.site])
	switch n := m.rng.IntN(100); {
	case n < 35:
		for _, site := range m.sites { // so that their offsets often coincide
			site[0].log.appendRandomEntry()
		}
	case n < 36:
		m.start(b, pick(m.rng, [][]byte{b.log.base, b.table.Snapshot()}))
	case n < 38:
		b.restore(b.log.table.Snapshot())
	case n < 39:
		m.sites[2] = m.startSite(m.sites[0][0].log.fork())
	case n < 42:
		c.caller = m.randomCaller()
	case n < 46:
		c.site = pick(m.rng, []int{0, 0, 1, 2, 2})
	default:
		m.catchUp(b, pick(m.rng, []int{0, 1, 1000, 1000}))
		m.poll(c, b)
	}
}

// An exchange is a response, with the metadata and the viewer that the broker has read last.
type exchange struct {
	response []byte
	complete partition.Image
	viewer   Viewer
}

func (m *model) serve(b *modelBroker, request []byte, caller acl.Caller) (x exchange) {
	source := func(req partition.MetadataRequest, lineage uint64) (partition.Image, Extent) {
		if req.Cluster != b.log.cluster {
			req.After = -1
		}
		m.catchUp(b, m.rng.IntN(2)) // while the poll waits
		image, extent := b.changeLog.Since(b.table, req.After, lineage)
		image.Cluster = b.log.cluster
		x.complete = b.table.Image(b.log.cluster, partition.NoBroker, nil)
		x.complete.PartitionCounts = b.table.PartitionCounts()
		m.catchUp(b, m.rng.IntN(2)) // before the response is filtered
		return image, extent
	}
	currentViewer := func() Viewer {
		policy := b.table.ACLs()
		if b.requiresACLs {
			policy = policy.Apply(acl.Change{Enforce: new(true)})
		}
		x.viewer = Viewer{}
		if policy.Enforced() {
			x.viewer = Viewer{policy, caller}
		}
		return x.viewer
	}
	x.response = encoded(new(Respond(must(wire.Decode[Poll](request)), source, currentViewer)))
	return x
}

func encoded(message interface{ Layout(c *wire.Codec) }) []byte {
	var w wire.Writer
	message.Layout(w.Codec())
	return w.Bytes()
}

func (m *model) poll(c *modelClient, b *modelBroker) {
	x := m.serve(b, encoded(new(c.view.Poll(0))), c.caller)
	for id, names := range b.log.names {
		if bytes.Contains(x.response, id[:]) {
			require.True(m.t, slices.ContainsFunc(names, x.mayDescribe), "violates SECRET: %v sees the ID of %v", c.caller, names)
		}
	}
	if m.rng.IntN(8) == 0 {
		return // the response is lost
	}
	update := must(wire.Decode[Update](x.response))
	previous := c.view
	before := contentOf(previous)
	next, err := previous.Apply(update)
	require.NoError(m.t, err, "violates EQUAL:")
	require.Equal(m.t, before, contentOf(previous), "violates FROZEN:")
	if update.Partial {
		m.partials++
		for digest := range update.Hidden {
			require.True(m.t, !previous.Hidden[digest] || update.DeletedHidden[digest], "violates SECRET: a hidden topic is named again")
		}
	}
	if next.Supersedes(previous) {
		c.view = next
	}

	isSameCluster := x.complete.Cluster == previous.Head.Cluster
	isSameOffset := isSameCluster && x.complete.Offset == previous.Head.Offset
	lineageIsUnknown := previous.Version.Lineage == 0 || !b.wasRegisteredIn(x.complete)
	switch {
	case isSameCluster && x.complete.Offset < previous.Head.Offset:
		require.Same(m.t, previous, c.view, "violates EQUAL: older metadata has replaced the view")
	case isSameOffset && c.view == previous && c.log != b.log && lineageIsUnknown:
		// The broker cannot tell that the view differs, until the next entry.
	default:
		c.log = b.log
		m.requireEqual(c.view, x)
	}
}

func (b *modelBroker) wasRegisteredIn(image partition.Image) bool {
	return slices.ContainsFunc(image.Brokers, func(r partition.Broker) bool { return r.Incarnation == b.changeLog.incarnation })
}

func (x *exchange) mayDescribe(topic string) bool {
	return x.viewer.ACLs.Allows(x.viewer.Caller, acl.Describe, acl.Resource{Type: acl.Topic, Name: topic})
}

type content struct {
	image  []byte
	hidden HiddenTopics
}

func contentOf(v *View) content {
	image := v.Head
	image.Topics = v.Topics()
	return content{wire.Encode(&image), maps.Clone(v.Hidden)}
}

// requireEqual compares a view with the response that a new client would have got, and its lookups
// with those of a table.
func (m *model) requireEqual(v *View, x exchange) {
	filtered := x.viewer.filter(x.complete, Extent{kind: complete})
	want, hidden := filtered.Image, filtered.Hidden
	if got := contentOf(v); !bytes.Equal(wire.Encode(&want), got.image) {
		require.Equal(m.t, want, must(wire.Decode[partition.Image](got.image)), "violates EQUAL:")
	}
	require.Equal(m.t, hidden, v.Hidden, "violates EQUAL:")
	table := must(partition.Restore(want))
	for _, topic := range x.complete.Topics {
		byName, hasName := v.Topic(topic.Config.Name)
		byID, hasID := v.TopicByID(topic.ID)
		isVisible := x.mayDescribe(topic.Config.Name)
		require.True(m.t, hasName == isVisible && hasID == isVisible && byName.ID == byID.ID, "violates EQUAL: %s", topic.Config.Name)
		require.Equal(m.t, !isVisible, v.Hidden.Contains(topic.ID), "violates EQUAL:")
	}
	for id, state := range table.All() {
		got, ok := v.Partition(id)
		require.True(m.t, ok && got.PartitionEpoch == state.PartitionEpoch, "violates EQUAL: state of %v", id)
		require.True(m.t, table.PinnedLeader(id) == v.PinnedLeader(id), "violates EQUAL: pin of %v", id)
		require.True(m.t, table.MinISRWaived(id) == v.MinISRWaived(id), "violates EQUAL: waiver of %v", id)
	}
}
