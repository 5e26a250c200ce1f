package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata is refreshed every refreshInterval, and immediately when a response shows that it is
// stale. Background refreshes are at least minRefreshGap apart.
const (
	refreshInterval = 5 * time.Second
	minRefreshGap   = 50 * time.Millisecond
)

// metadataCache holds the latest metadata image and refreshes it in the background. All clients of
// one [Kafka] share it.
type metadataCache struct {
	client   *kgo.Client
	xxhash64 []string
	cancel   context.CancelFunc
	stale    chan struct{} // requests an early refresh
	wg       sync.WaitGroup

	refreshLock    chan struct{} // cancelable mutex that serializes refreshes
	versionOK      bool          // Kafka supports KIP-848; guarded by refreshLock, like versionFailure
	versionFailure versionFailure

	mu                 sync.Mutex // guards the fields below
	seeds              []string
	image              partition.Image // replaced as a whole; its Topics are never modified
	nodeIDs            map[transport.Addr]int32
	topicNames         map[partition.UUID]string
	timestampRetention map[string]time.Duration // by topic name; see isBatchExpired
	changed            chan struct{}            // closed when the image is replaced
	err                error                    // result of the latest refresh
}

// versionFailure records that Kafka was found to be too old. It is cached for refreshInterval, so
// that a client's retries fail immediately and report the reason.
type versionFailure struct {
	err       error
	checkedAt time.Time
}

func (mc *metadataCache) start(client *kgo.Client, xxhash64 []string) {
	mc.client, mc.xxhash64 = client, xxhash64
	mc.changed, mc.stale, mc.refreshLock = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(context.Background())
	mc.cancel = cancel
	mc.wg.Go(func() { mc.refreshLoop(ctx) })
}

func (mc *metadataCache) close() {
	mc.cancel()
	mc.wg.Wait()
}

// refreshLoop refreshes the image until ctx ends. It sends no requests until a client has loaded
// the first image.
func (mc *metadataCache) refreshLoop(ctx context.Context) {
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	gap := time.NewTimer(0)
	defer gap.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-mc.stale:
		case <-ticker.C:
		}
		if image, _ := mc.current(); image.Offset == 0 {
			continue
		}
		refreshCtx, cancel := context.WithTimeout(ctx, 2*refreshInterval)
		_ = mc.refresh(refreshCtx) // clients see the error on their next metadata request
		cancel()
		gap.Reset(minRefreshGap)
		select {
		case <-gap.C:
		case <-ctx.Done():
		}
	}
}

// markStale requests an early refresh without waiting for it.
func (mc *metadataCache) markStale() {
	select {
	case mc.stale <- struct{}{}:
	default:
	}
}

// current returns the latest image and a channel that is closed when the image is replaced.
func (mc *metadataCache) current() (partition.Image, <-chan struct{}) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.image, mc.changed
}

// refresh loads the metadata from Kafka. If anything has changed, it publishes a new image with the
// next offset.
func (mc *metadataCache) refresh(ctx context.Context) error {
	select {
	case mc.refreshLock <- struct{}{}:
		defer func() { <-mc.refreshLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	image, err := mc.fetchImage(ctx)
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.err = err; err != nil {
		return err
	}
	if image.Offset = mc.image.Offset; image.Offset > 0 && equalImages(&image, &mc.image) {
		return nil
	}
	image.Offset++
	mc.image = image
	mc.nodeIDs, mc.topicNames = make(map[transport.Addr]int32), make(map[partition.UUID]string)
	for _, b := range image.Brokers {
		mc.nodeIDs[transport.Addr(b.Addr)] = int32(b.ID) - 1
	}
	for _, t := range image.Topics {
		mc.topicNames[t.ID] = t.Config.Name
	}
	close(mc.changed)
	mc.changed = make(chan struct{})
	return nil
}

// fetchImage builds an image from Kafka's current metadata, and updates timestampRetention. The
// caller must hold refreshLock.
func (mc *metadataCache) fetchImage(ctx context.Context) (partition.Image, error) {
	if mc.versionFailure.err != nil && time.Since(mc.versionFailure.checkedAt) < refreshInterval {
		return partition.Image{}, mc.versionFailure.err
	}
	if !mc.versionOK {
		if err := mc.checkVersion(ctx); err != nil {
			if errors.Is(err, partition.Unsupported) {
				mc.versionFailure = versionFailure{err, time.Now()}
			}
			return partition.Image{}, err
		}
		mc.versionOK = true
	}
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, mc.client) // requests all topics
	if err != nil {
		return partition.Image{}, err
	}
	configs, err := mc.fetchConfigs(ctx, meta)
	if err != nil {
		return partition.Image{}, err
	}
	mc.mu.Lock()
	mc.timestampRetention = timestampRetentions(configs)
	mc.mu.Unlock()
	return buildImage(meta, configs, mc.xxhash64), nil
}

// checkVersion returns an error that matches [partition.Unsupported] if Kafka lacks KIP-848 groups.
func (mc *metadataCache) checkVersion(ctx context.Context) error {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, mc.client)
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

// serveMetadata handles a client's long poll for metadata. If the client already has the latest
// image, it waits up to r.MaxWaitMs for a newer one.
func (mc *metadataCache) serveMetadata(ctx context.Context, to transport.Addr, r partition.MetadataRequest) (partition.Image, error) {
	if err := mc.addSeed(to); err != nil {
		return partition.Image{}, err
	}
	image, changed := mc.current()
	if image.Offset == 0 {
		if err := mc.refresh(ctx); err != nil {
			return image, err
		}
		image, changed = mc.current()
	}
	if r.After >= image.Offset && image.Cluster == r.Cluster {
		timer := time.NewTimer(time.Duration(r.MaxWaitMs) * time.Millisecond)
		defer timer.Stop()
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
			return image, ctx.Err()
		}
		image, _ = mc.current()
	}
	mc.mu.Lock()
	failed := mc.err != nil
	mc.mu.Unlock()
	if failed { // retry now, because Kafka may have recovered
		if err := mc.refresh(ctx); err != nil {
			return image, err
		}
		image, _ = mc.current()
	}
	if r.After == image.Offset && r.Cluster == image.Cluster {
		image.Brokers, image.Topics = nil, nil // the client is up to date
	}
	return image, nil
}

// addSeed adds addr to franz-go's seed brokers, unless it is already a seed or a known broker.
func (mc *metadataCache) addSeed(addr transport.Addr) error {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if _, known := mc.nodeIDs[addr]; known || slices.Contains(mc.seeds, string(addr)) {
		return nil
	}
	seeds := append(slices.Clone(mc.seeds), string(addr))
	if err := mc.client.UpdateSeedBrokers(seeds...); err != nil {
		return fmt.Errorf("%w: address %q: %w", transport.ErrRefused, addr, err)
	}
	mc.seeds = seeds
	return nil
}

// changeResponse returns the response to a successful admin request, and passes err through. The
// current image must already contain the change, because the client waits for that image's offset.
func (mc *metadataCache) changeResponse(err error) (partition.ChangeResponse, error) {
	image, _ := mc.current()
	return partition.ChangeResponse{Offset: image.Offset, Controller: image.Controller}, err
}

// topicName returns the name of a topic, or "" if it is unknown. Some request versions identify
// topics by name instead of ID.
func (mc *metadataCache) topicName(id partition.UUID) string {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.topicNames[id]
}

// partitionState returns the state of a partition, or the zero State if it is unknown.
func (mc *metadataCache) partitionState(id partition.ID) partition.State {
	image, _ := mc.current()
	for _, t := range image.Topics {
		if t.ID == id.Topic && int(id.Partition) < len(t.Partitions) {
			return *t.Partitions[id.Partition]
		}
	}
	return partition.State{}
}

// topicByID looks up a topic in the latest image.
func (mc *metadataCache) topicByID(id partition.UUID) (partition.Topic, bool) {
	image, _ := mc.current()
	for _, t := range image.Topics {
		if t.ID == id {
			return t, true
		}
	}
	return partition.Topic{}, false
}

// fetchConfigs returns the configs of all topics, by topic name. It omits topics whose configs this
// client is not authorized to read.
func (mc *metadataCache) fetchConfigs(ctx context.Context, meta *kmsg.MetadataResponse) (map[string]map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range meta.Topics {
		if t.ErrorCode != 0 || t.IsInternal {
			continue
		}
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, stringOrEmpty(t.Topic)
		r.ConfigNames = []string{
			configCleanupPolicy, configRetentionMs, configRetentionBytes, configSegmentBytes, configMaxMessageBytes, configMinISR, configTimestampType,
			configSegmentMs, configMinCompactionLag, configMaxCompactionLag, configDeleteRetention,
		}
		req.Resources = append(req.Resources, r)
	}
	all := make(map[string]map[string]string)
	if len(req.Resources) == 0 {
		return all, nil
	}
	resp, err := req.RequestWith(ctx, mc.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if r.ErrorCode == 0 {
			all[r.ResourceName] = configValues(r)
		}
	}
	return all, nil
}

func configValues(r kmsg.DescribeConfigsResponseResource) map[string]string {
	byName := make(map[string]string)
	for _, c := range r.Configs {
		if c.Value != nil {
			byName[c.Name] = *c.Value
		}
	}
	return byName
}
