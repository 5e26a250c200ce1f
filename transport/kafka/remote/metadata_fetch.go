package remote

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// Each Kafka broker applies metadata changes at its own pace, and franz-go sends each request to any
// broker. A response may therefore be older than the previous one. A Samsa client would take a topic
// that disappears for deleted, and fail its records.

// confirmDeletionTimeout limits the wait for the brokers to confirm that a topic is gone.
const confirmDeletionTimeout = time.Second

// fetchMetadata returns the metadata of all topics. A topic or partition of the current image is
// dropped only if no responding broker has it.
func (mc *metadataCache) fetchMetadata(ctx context.Context) (*kmsg.MetadataResponse, error) {
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, mc.client)
	if err != nil {
		return nil, err
	}
	image, _ := mc.currentImage()
	missing := missingTopics(image.Topics, meta)
	if len(missing) == 0 {
		return meta, nil
	}
	confirmCtx, cancel := context.WithTimeout(ctx, confirmDeletionTimeout)
	defer cancel()
	others := make([]*kmsg.MetadataResponse, len(meta.Brokers))
	var requests errgroup.Group
	for i, b := range meta.Brokers {
		requests.Go(func() (err error) {
			others[i], err = sendRequest[*kmsg.MetadataResponse](confirmCtx, mc.client.Broker(int(b.NodeID)), kmsg.NewPtrMetadataRequest())
			return err
		})
	}
	if err := requests.Wait(); err != nil && ctx.Err() != nil {
		return nil, err
	}
	for _, other := range others {
		if other == nil {
			continue
		}
		for _, t := range other.Topics {
			if partitions, wanted := missing[t.TopicID]; wanted && t.ErrorCode == 0 && len(t.Partitions) >= partitions {
				meta.Topics = slices.DeleteFunc(meta.Topics, func(u kmsg.MetadataResponseTopic) bool { return stringOrEmpty(u.Topic) == stringOrEmpty(t.Topic) })
				meta.Topics = append(meta.Topics, t)
				delete(missing, t.TopicID)
			}
		}
	}
	return meta, nil
}

// missingTopics returns the partition counts of the known topics that meta lacks, or lists with
// fewer partitions.
func missingTopics(known []partition.Topic, meta *kmsg.MetadataResponse) map[partition.UUID]int {
	missing := make(map[partition.UUID]int, len(known))
	for _, t := range known {
		missing[t.ID] = len(t.Partitions)
	}
	delete(missing, offsetsTopicID)
	for _, t := range meta.Topics {
		if t.ErrorCode == 0 && len(t.Partitions) >= missing[t.TopicID] {
			delete(missing, t.TopicID)
		}
	}
	return missing
}

// fetchConfigs returns the configs of the topics in meta, by topic name. It omits the topics whose
// configs this client may not read.
//
// If the responding broker does not know a topic, its previous configs remain. A new topic has
// none, so it is removed from meta until a later refresh. The caller must hold refreshLock.
func (mc *metadataCache) fetchConfigs(ctx context.Context, meta *kmsg.MetadataResponse) (map[string]map[string]string, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range meta.Topics {
		if t.ErrorCode != 0 || t.IsInternal {
			continue
		}
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, stringOrEmpty(t.Topic)
		r.ConfigNames = translatedConfigs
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
	tooNew := make(map[string]bool)
	for _, r := range resp.Resources {
		name, c := r.ResourceName, toSamsaErrorCode(r.ErrorCode)
		switch _, known := mc.topicByName(name); {
		case c == partition.OK:
			all[name] = configValues(r)
		case c == partition.UnknownTopic && !known:
			tooNew[name] = true
			mc.markStale()
		case c != partition.Denied && mc.configs[name] != nil:
			all[name] = mc.configs[name]
		}
	}
	meta.Topics = slices.DeleteFunc(meta.Topics, func(t kmsg.MetadataResponseTopic) bool { return tooNew[stringOrEmpty(t.Topic)] })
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
