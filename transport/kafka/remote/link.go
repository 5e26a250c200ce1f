package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refreshEvery is how often a link asks Kafka for its metadata. It asks at once after an answer
// that shows the metadata to be old, but leaves Kafka the time of restAfter between two requests.
const (
	refreshEvery = 5 * time.Second
	restAfter    = 50 * time.Millisecond
)

// A link is the connections to one Kafka cluster, and what is known of it.
type link struct {
	client  *kgo.Client
	view    view
	trouble trouble

	mu      sync.Mutex // guards all below
	members map[string]*member
	leases  map[string]lease // by group
}

func newLink(options []kgo.Opt, xxhash64 []string) (*link, error) {
	l := &link{members: make(map[string]*member), leases: make(map[string]lease)}
	var err error
	l.client, err = kgo.NewClient(append(slices.Clone(options), kgo.WithHooks(&l.trouble))...) // it connects at the first request
	if err != nil {
		return nil, err
	}
	l.view.begin(l.client, slices.Clone(xxhash64))
	return l, nil
}

// A trouble is why the newest connection failed, such as a wrong password. Requests do not say it, because
// franz-go tries again until their time is over.
type trouble struct {
	mu  sync.Mutex
	err error // nil if the newest connection works
}

var _ kgo.HookBrokerConnect = (*trouble)(nil)

// OnBrokerConnect implements [kgo.HookBrokerConnect].
func (t *trouble) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if errors.Is(err, context.Canceled) {
		return // the request was given up, and not the connection
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil || !errors.Is(err, context.DeadlineExceeded) { // which says less than the one before
		t.err = err
	}
}

// explain returns why a request ran out of time.
func (t *trouble) explain(cause error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil || !errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return fmt.Errorf("%w; the newest connection to Kafka failed: %w", cause, t.err)
}

func (l *link) close() {
	l.view.end()
	l.client.Close()
}

// A view is the newest image of the metadata. All clients of a [Kafka] share it.
type view struct {
	client   *kgo.Client
	xxhash64 []string
	stop     context.CancelFunc
	kick     chan struct{} // the metadata are old
	ended    sync.WaitGroup

	asking  chan struct{} // a lock whose wait can be cancelled; held by the one request for metadata
	checked bool          // Kafka is new enough; guarded by asking, as is refused
	refused refusal

	mu       sync.Mutex // guards all below
	seeds    []string
	image    partition.Image // its Topics never change
	nodes    map[transport.Addr]int32
	names    map[partition.UUID]string
	expiries map[string]time.Duration // by topic; see expired
	changed  chan struct{}            // closed at the next image
	err      error                    // of the newest request for metadata
}

// A refusal says that Kafka is too old. It holds for refreshEvery, so that the calls of a client
// that tries again end at once, and show the reason.
type refusal struct {
	err error
	at  time.Time
}

func (v *view) begin(client *kgo.Client, xxhash64 []string) {
	v.client, v.xxhash64 = client, xxhash64
	v.changed, v.kick, v.asking = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(context.Background())
	v.stop = cancel
	v.ended.Go(func() { v.follow(ctx) })
}

func (v *view) end() {
	v.stop()
	v.ended.Wait()
}

// follow keeps the image new until ctx ends. It asks nothing before a client has.
func (v *view) follow(ctx context.Context) {
	timer := time.NewTicker(refreshEvery)
	defer timer.Stop()
	rest := time.NewTimer(0)
	defer rest.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.kick:
		case <-timer.C:
		}
		if known, _ := v.now(); known.Offset == 0 {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, 2*refreshEvery)
		_ = v.refresh(asking) // clients get the error with their next request
		cancel()
		rest.Reset(restAfter)
		select {
		case <-rest.C:
		case <-ctx.Done():
		}
	}
}

// old says that an answer has shown the metadata to be old.
func (v *view) old() {
	select {
	case v.kick <- struct{}{}:
	default:
	}
}

// now returns the newest image, and a channel that is closed at the next one.
func (v *view) now() (partition.Image, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.image, v.changed
}

// refresh asks Kafka for its metadata.
func (v *view) refresh(ctx context.Context) error {
	select {
	case v.asking <- struct{}{}:
		defer func() { <-v.asking }()
	case <-ctx.Done():
		return ctx.Err()
	}
	image, err := v.fetch(ctx)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.err = err; err != nil {
		return err
	}
	if image.Offset = v.image.Offset; image.Offset > 0 && same(&image, &v.image) {
		return nil
	}
	image.Offset++
	v.image = image
	v.nodes, v.names = make(map[transport.Addr]int32), make(map[partition.UUID]string)
	for _, b := range image.Brokers {
		v.nodes[transport.Addr(b.Addr)] = int32(b.ID) - 1
	}
	for _, t := range image.Topics {
		v.names[t.ID] = t.Config.Name
	}
	close(v.changed)
	v.changed = make(chan struct{})
	return nil
}

// fetch gets an image from Kafka. The caller holds asking.
func (v *view) fetch(ctx context.Context) (partition.Image, error) {
	if v.refused.err != nil && time.Since(v.refused.at) < refreshEvery {
		return partition.Image{}, v.refused.err
	}
	if !v.checked {
		if err := v.check(ctx); err != nil {
			if errors.Is(err, partition.Unsupported) {
				v.refused = refusal{err, time.Now()}
			}
			return partition.Image{}, err
		}
		v.checked = true
	}
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, v.client) // all topics
	if err != nil {
		return partition.Image{}, err
	}
	configs, err := v.configs(ctx, meta)
	if err != nil {
		return partition.Image{}, err
	}
	v.mu.Lock()
	v.expiries = expiries(configs)
	v.mu.Unlock()
	return imageOf(meta, configs, v.xxhash64), nil
}

// check returns an error if Kafka is too old.
func (v *view) check(ctx context.Context) error {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, v.client)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == kmsg.ConsumerGroupHeartbeat.Int16()
	}) {
		return fmt.Errorf("%w: this Kafka has no consumer groups of KIP-848; package remote needs Kafka 4.0 or later", partition.Unsupported)
	}
	return nil
}

// ask answers a client that follows the metadata.
func (v *view) ask(ctx context.Context, to transport.Addr, r partition.MetadataRequest) (partition.Image, error) {
	if err := v.seed(to); err != nil {
		return partition.Image{}, err
	}
	known, changed := v.now()
	if known.Offset == 0 {
		if err := v.refresh(ctx); err != nil {
			return known, err
		}
		known, changed = v.now()
	}
	if r.After >= known.Offset && known.Cluster == r.Cluster {
		timer := time.NewTimer(time.Duration(r.MaxWaitMs) * time.Millisecond)
		defer timer.Stop()
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
			return known, ctx.Err()
		}
		known, _ = v.now()
	}
	v.mu.Lock()
	failed := v.err != nil
	v.mu.Unlock()
	if failed { // Kafka may be back
		if err := v.refresh(ctx); err != nil {
			return known, err
		}
		known, _ = v.now()
	}
	if r.After == known.Offset && r.Cluster == known.Cluster {
		known.Brokers, known.Topics = nil, nil // nothing new
	}
	return known, nil
}

// seed notes an address at which the cluster may be found.
func (v *view) seed(addr transport.Addr) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if _, known := v.nodes[addr]; known || slices.Contains(v.seeds, string(addr)) {
		return nil
	}
	seeds := append(slices.Clone(v.seeds), string(addr))
	if err := v.client.UpdateSeedBrokers(seeds...); err != nil {
		return fmt.Errorf("%w: address %q: %w", transport.ErrRefused, addr, err)
	}
	v.seeds = seeds
	return nil
}

// offset returns the answer to a client that has changed something: the change is in the image
// that the view has now.
func (v *view) offset(err error) (partition.ChangeResponse, error) {
	known, _ := v.now()
	return partition.ChangeResponse{Offset: known.Offset, Controller: known.Controller}, err
}

// name returns the name of a topic. Requests of some versions need it.
func (v *view) name(id partition.UUID) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.names[id]
}

// state returns the state of a partition.
func (v *view) state(id partition.ID) partition.State {
	known, _ := v.now()
	for _, t := range known.Topics {
		if t.ID == id.Topic && int(id.Partition) < len(t.Partitions) {
			return *t.Partitions[id.Partition]
		}
	}
	return partition.State{}
}

// at returns the broker with an address.
func (l *link) at(addr transport.Addr) (*kgo.Broker, error) {
	l.view.mu.Lock()
	defer l.view.mu.Unlock()
	id, known := l.view.nodes[addr]
	if !known {
		return nil, fmt.Errorf("%w: Kafka has no broker at %s now", transport.ErrRefused, addr)
	}
	return l.client.Broker(int(id)), nil
}

// request sends a request to one broker.
func request[R kmsg.Response](ctx context.Context, b *kgo.Broker, req kmsg.Request) (R, error) {
	resp, err := b.Request(ctx, req)
	if err != nil {
		var none R
		return none, err
	}
	return resp.(R), nil
}
