package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata is refreshed every metadataRefreshInterval, and immediately when a response shows that
// it is stale. Background refreshes are at least minMetadataRefreshInterval apart.
const (
	metadataRefreshInterval    = 5 * time.Second
	minMetadataRefreshInterval = 50 * time.Millisecond
)

// metadataCache holds the latest metadata image and refreshes it in the background. All clients of
// one [Kafka] share it.
type metadataCache struct {
	client           *kgo.Client
	xxhash64Topics   []string
	cancel           context.CancelFunc
	refreshRequested chan struct{} // requests an early refresh
	wg               sync.WaitGroup

	refreshLock           chan struct{} // cancelable mutex that serializes refreshes
	kafkaVersionSupported bool          // Kafka supports KIP-848; guarded by refreshLock, like the next two fields
	failedVersionCheck    failedVersionCheck
	configs               map[string]map[string]string // the latest result of fetchConfigs

	mu               sync.Mutex // guards the fields below
	seedBrokers      []string
	image            partition.Image // replaced as a whole; its Topics are never modified
	nodeIDs          map[transport.Addr]int32
	topicNames       map[partition.UUID]string
	retentionByTopic map[string]time.Duration // by topic name; see isBatchExpired
	imageChanged     chan struct{}            // closed when the image is replaced
	lastRefreshErr   error                    // result of the latest refresh
}

// failedVersionCheck records that Kafka was found to be too old. It is cached for
// metadataRefreshInterval, so that a client's retries fail immediately and report the reason.
type failedVersionCheck struct {
	err       error
	checkedAt time.Time
}

func (mc *metadataCache) start(client *kgo.Client, xxhash64 []string) {
	mc.client, mc.xxhash64Topics = client, xxhash64
	mc.imageChanged, mc.refreshRequested, mc.refreshLock = make(chan struct{}), make(chan struct{}, 1), make(chan struct{}, 1)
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
	ticker := time.NewTicker(metadataRefreshInterval)
	defer ticker.Stop()
	gap := time.NewTimer(0)
	defer gap.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-mc.refreshRequested:
		case <-ticker.C:
		}
		if image, _ := mc.currentImage(); image.Offset == 0 {
			continue
		}
		refreshCtx, cancel := context.WithTimeout(ctx, 2*metadataRefreshInterval)
		_ = mc.refresh(refreshCtx) // clients see the error on their next metadata request
		cancel()
		gap.Reset(minMetadataRefreshInterval)
		select {
		case <-gap.C:
		case <-ctx.Done():
		}
	}
}

// markStale requests an early refresh without waiting for it.
func (mc *metadataCache) markStale() {
	select {
	case mc.refreshRequested <- struct{}{}:
	default:
	}
}

// currentImage returns the latest image and a channel that is closed when the image is replaced.
func (mc *metadataCache) currentImage() (partition.Image, <-chan struct{}) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return mc.image, mc.imageChanged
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
	image, err := mc.fetchMetadataImage(ctx)
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.lastRefreshErr = err; err != nil {
		return err
	}
	if image.Offset = mc.image.Offset; image.Offset > 0 && equalMetadataImages(&image, &mc.image) {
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
	close(mc.imageChanged)
	mc.imageChanged = make(chan struct{})
	return nil
}

// fetchMetadataImage builds an image from Kafka's current metadata, and updates retentionByTopic. The
// caller must hold refreshLock.
func (mc *metadataCache) fetchMetadataImage(ctx context.Context) (partition.Image, error) {
	if mc.failedVersionCheck.err != nil && time.Since(mc.failedVersionCheck.checkedAt) < metadataRefreshInterval {
		return partition.Image{}, mc.failedVersionCheck.err
	}
	if !mc.kafkaVersionSupported {
		if err := mc.checkKafkaVersion(ctx); err != nil {
			if errors.Is(err, partition.Unsupported) {
				mc.failedVersionCheck = failedVersionCheck{err, time.Now()}
			}
			return partition.Image{}, err
		}
		mc.kafkaVersionSupported = true
	}
	meta, err := mc.fetchMetadata(ctx)
	if err != nil {
		return partition.Image{}, err
	}
	configs, err := mc.fetchConfigs(ctx, meta)
	if err != nil {
		return partition.Image{}, err
	}
	mc.configs = configs
	mc.mu.Lock()
	mc.retentionByTopic = timestampRetentionByTopic(configs)
	mc.mu.Unlock()
	return buildMetadataImage(meta, configs, mc.xxhash64Topics), nil
}

// checkKafkaVersion returns an error that matches [partition.Unsupported] if Kafka lacks KIP-848
// groups.
func (mc *metadataCache) checkKafkaVersion(ctx context.Context) error {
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
	if err := mc.addSeedBroker(to); err != nil {
		return partition.Image{}, err
	}
	image, changed := mc.currentImage()
	if image.Offset == 0 {
		if err := mc.refresh(ctx); err != nil {
			return image, err
		}
		image, changed = mc.currentImage()
	}
	if r.After >= image.Offset && image.Cluster == r.Cluster {
		select {
		case <-changed:
		case <-time.After(time.Duration(r.MaxWaitMs) * time.Millisecond):
		case <-ctx.Done():
			return image, ctx.Err()
		}
		image, _ = mc.currentImage()
	}
	mc.mu.Lock()
	failed := mc.lastRefreshErr != nil
	mc.mu.Unlock()
	if failed { // retry now, because Kafka may have recovered
		if err := mc.refresh(ctx); err != nil {
			return image, err
		}
		image, _ = mc.currentImage()
	}
	if r.After == image.Offset && r.Cluster == image.Cluster {
		image.Brokers, image.Topics = nil, nil // the client is up to date
	}
	return image, nil
}

// addSeedBroker adds addr to franz-go's seed brokers, unless it is already a seed or a known broker.
func (mc *metadataCache) addSeedBroker(addr transport.Addr) error {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if _, known := mc.nodeIDs[addr]; known || slices.Contains(mc.seedBrokers, string(addr)) {
		return nil
	}
	seeds := append(slices.Clone(mc.seedBrokers), string(addr))
	if err := mc.client.UpdateSeedBrokers(seeds...); err != nil {
		return fmt.Errorf("%w: address %q: %w", transport.ErrRefused, addr, err)
	}
	mc.seedBrokers = seeds
	return nil
}

// adminChangeResponse returns the response to a successful admin request, and passes err through. The
// current image must already contain the change, because the client waits for that image's offset.
func (mc *metadataCache) adminChangeResponse(err error) (partition.ChangeResponse, error) {
	image, _ := mc.currentImage()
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
	image, _ := mc.currentImage()
	for _, t := range image.Topics {
		if t.ID == id.Topic && int(id.Partition) < len(t.Partitions) {
			return *t.Partitions[id.Partition]
		}
	}
	return partition.State{}
}

// brokerAddr returns the address of a broker in the latest image, or "".
func (mc *metadataCache) brokerAddr(id partition.BrokerID) transport.Addr {
	image, _ := mc.currentImage()
	for _, b := range image.Brokers {
		if b.ID == id {
			return transport.Addr(b.Addr)
		}
	}
	return ""
}

// topicByID looks up a topic in the latest image.
func (mc *metadataCache) topicByID(id partition.UUID) (partition.Topic, bool) {
	image, _ := mc.currentImage()
	for _, t := range image.Topics {
		if t.ID == id {
			return t, true
		}
	}
	return partition.Topic{}, false
}

// topicByName looks up a topic in the latest image.
func (mc *metadataCache) topicByName(name string) (partition.Topic, bool) {
	image, _ := mc.currentImage()
	i, found := slices.BinarySearchFunc(image.Topics, name, func(t partition.Topic, name string) int { return strings.Compare(t.Config.Name, name) })
	if !found {
		return partition.Topic{}, false
	}
	return image.Topics[i], true
}
