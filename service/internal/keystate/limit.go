package keystate

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// maxIndexedKeys stands in for the default limit while keys take no memory. No state reaches it. It is reported
// as a limit because health checks of all releases omit the usage of a member without one, and is small enough
// for their arithmetic.
const maxIndexedKeys = 1e15

// keysInProcess counts the keys in all stores without an index, which may belong to different clients.
var keysInProcess atomic.Int64

// A part is a state or a table that counts toward the limits of a client's handlers. Its functions must not
// block.
type part struct {
	state   string // empty for a table
	tableOf string // the state whose values a table holds; empty if it holds only offsets
	keys    func() int64
	grown   func() // any state of the client is about to get a key
	changed func() // the client's total has changed
}

// parts has the parts of one client.
type parts struct {
	mu  sync.RWMutex
	all []*part // replaced on each change
}

func partsOf(client *samsa.Client) []*part {
	registry := unexported.Router(client).Value[parts]()
	registry.mu.RLock()
	defer registry.mu.RUnlock()
	return registry.all
}

func register(client *samsa.Client, p *part) (unregister func()) {
	registry := unexported.Router(client).Value[parts]()
	registry.mu.Lock()
	defer registry.mu.Unlock()
	registry.all = append(slices.Clip(registry.all), p)
	return func() {
		registry.mu.Lock()
		rest := slices.DeleteFunc(slices.Clone(registry.all), func(other *part) bool { return other == p })
		registry.all = rest
		registry.mu.Unlock()
		for _, other := range rest {
			other.changed()
		}
	}
}

// CountTable counts the memory of a state's table toward the limits of a client's handlers, until stop is called.
func CountTable(client *samsa.Client, state string, bytes func() int64) (stop func()) {
	stop = register(client, &part{tableOf: state, keys: func() int64 { return bytes() / limits.StateKeyBytes }, grown: func() {}, changed: func() {}})
	for _, p := range partsOf(client) { // the state may have a lower limit now
		p.changed()
	}
	return stop
}

// CheckTableFits returns an error if a state has outgrown the default limit, which only the index permits. Its
// table would then need about all the memory of the process, even for the smallest values.
func CheckTableFits(ctx context.Context, client *samsa.Client, state string) error {
	return checkKeyCount(ctx, client, state, limits.StateKeys.Resolve(0, sysmem.Available()))
}

func checkKeyCount(ctx context.Context, client *samsa.Client, state string, maxKeys int64) (err error) {
	b := &Binding{State: state, router: unexported.Router(client)}
	if b.state, err = b.router.Find(ctx, state); err != nil || !b.router.Keys().HasIndex() || !b.state.Config.Compact {
		return err
	}
	numbers := parallel.Numbers[samsa.PartitionID](len(b.state.Partitions))
	counts, err := parallel.Map(ctx, numbers, func(ctx context.Context, p samsa.PartitionID) (int64, error) {
		counted, err := b.lookUp(ctx, p, cluster.KeyQuery{CountKeys: true})
		return counted.LiveKeys, err
	})
	if err != nil {
		return err
	}
	var keys int64
	for _, n := range counts {
		keys += n
	}
	if keys <= maxKeys {
		return nil
	}
	return limits.Exceeded(fmt.Sprintf("a table of its %d keys does not fit in memory, which allows for %d; read single keys with Get, give this instance more memory, or set its %s",
		keys, maxKeys, limits.StateKeys.Setting))
}

// A Limit decides whether a member may add a key to its state. Any member can inherit all partitions, so
// each counts the keys of the whole state, together with the other states and tables of its client. A key is
// added only while all members have space. A Limit is safe for concurrent use.
//
// The default limit stands for memory. With the index, it therefore applies only while the client has a table of
// the state, and ignores the keys of other states.
type Limit struct {
	state      string
	client     *samsa.Client
	cache      *Cache
	partitions int64 // of the state
	max        int64
	isDefault  bool // max stands for the memory, so it covers the whole process
	indexed    bool // the keys of stores take no memory

	peers    atomic.Pointer[[]diagnostics.KeyUsage]
	reported atomic.Int64 // the latest total that Report has returned
}

// NewLimit returns the limit for a cache of stores without an index.
func NewLimit(client *samsa.Client, cache *Cache, state string, partitions, maxKeys int) *Limit {
	l := &Limit{
		state: state, client: client, cache: cache, partitions: int64(partitions),
		max: limits.StateKeys.Resolve(maxKeys, sysmem.Available()), isDefault: maxKeys == 0,
	}
	l.SetPeers(nil)
	return l
}

// NewLimit returns the limit for a cache of the binding's stores. maxKeys is handle.Config.MaxStateKeys.
func (b *Binding) NewLimit(cache *Cache, maxKeys int) *Limit {
	l := NewLimit(b.client, cache, b.State, b.Partitions, maxKeys)
	l.indexed = b.Indexed
	return l
}

// Register counts the state toward the limits of its client, until unregister is called. pollPeers requests
// a call of [Limit.SetPeers], and report one of [Limit.Report]. They must not block.
func (l *Limit) Register(pollPeers, report func()) (unregister func()) {
	return register(l.client, &part{state: l.state, keys: func() int64 { return l.stateUsage().Keys }, grown: pollPeers, changed: report})
}

// SetPeers sets the reports of the group's other members.
func (l *Limit) SetPeers(peers []diagnostics.KeyUsage) { l.peers.Store(&peers) }

// stateUsage estimates the keys of the whole state. They are spread by hash, so the member's own partitions
// are a fair sample. A member without any relies on the others.
func (l *Limit) stateUsage() diagnostics.KeyUsage {
	all, loaded, stores := l.cache.counts()
	if stores > 0 {
		return diagnostics.KeyUsage{Keys: max(all, loaded*l.partitions/stores), Sampled: true}
	}
	for _, peer := range *l.peers.Load() {
		if peer.Sampled {
			all = max(all, peer.Keys)
		}
	}
	return diagnostics.KeyUsage{Keys: all}
}

func (l *Limit) usage() diagnostics.KeyUsage {
	u := l.stateUsage()
	u.Used = u.Keys
	all := partsOf(l.client)
	onlyTablesLimited := l.isDefault && l.indexed
	hasTable := slices.ContainsFunc(all, func(p *part) bool { return p.tableOf == l.state })
	for i, p := range all {
		if p.state != "" && onlyTablesLimited && hasTable {
			continue
		}
		// Several members of one group may share the client, and each counts the whole state.
		if p.state == "" || p.state != l.state && !slices.ContainsFunc(all[:i], func(q *part) bool { return q.state == p.state }) {
			u.Used += p.keys()
		}
	}
	if l.isDefault {
		u.Used = max(u.Used, keysInProcess.Load())
	}
	switch {
	case onlyTablesLimited && !hasTable:
		u.Max = maxIndexedKeys
	case l.max != limits.Unlimited:
		u.Max = l.max
	}
	return u
}

// Report returns the usage for a heartbeat.
func (l *Limit) Report() diagnostics.KeyUsage {
	u := l.usage()
	if l.reported.Swap(u.Used) != u.Used { // the heartbeats of idle states may be parked
		for _, p := range partsOf(l.client) {
			p.changed()
		}
	}
	return u
}

// Admit returns an error if the state may not get another key. Concurrent calls can exceed the limit by one
// key each.
func (l *Limit) Admit() error {
	for _, p := range partsOf(l.client) {
		p.grown()
	}
	u := l.usage()
	keys, who := u.Keys, "this instance"
	for _, peer := range *l.peers.Load() {
		if !u.IsFull() {
			u, who = peer.WithKeys(keys), "another instance, which could inherit them all,"
		}
	}
	if !u.IsFull() {
		return nil
	}
	return limits.Exceeded(fmt.Sprintf("%s counts %d keys in its states and their tables, and has a limit of %d keys; delete keys, give it more memory, or raise its %s",
		who, u.Used, u.Max, limits.StateKeys.Setting))
}
