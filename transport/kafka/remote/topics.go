package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

const useKafkaTools = "this is a cluster of Kafka; use Kafka's own tools"

// serveAdminRequest handles topic admin requests and pings. It rejects Samsa's other admin requests
// as unsupported.
func (l *clusterConn) serveAdminRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.CreateTopic.Kind:
		return decodeAndServeRequest(ctx, f, protocol.CreateTopic, l.createTopic)
	case protocol.DeleteTopic.Kind:
		return decodeAndServeRequest(ctx, f, protocol.DeleteTopic, l.deleteTopic)
	case protocol.AddPartitions.Kind:
		return decodeAndServeRequest(ctx, f, protocol.AddPartitions, l.addPartitions)
	case protocol.AlterTopic.Kind:
		return decodeAndServeRequest(ctx, f, protocol.AlterTopic, l.alterTopic)
	case protocol.ReplaceTopicConfig.Kind:
		return decodeAndServeRequest(ctx, f, protocol.ReplaceTopicConfig, l.replaceTopicConfig)
	case protocol.Reassign.Kind, protocol.TransferLeader.Kind, protocol.ElectUnclean.Kind, protocol.ChangeVoters.Kind,
		protocol.Resize.Kind, protocol.RemoveBroker.Kind:
		resp := partition.ChangeResponse{Code: partition.Unsupported, Text: useKafkaTools}
		return protocol.Reassign.ResponseFrame(resp, nil), nil
	case protocol.ShareGroup.Kind:
		return protocol.ShareGroup.ResponseFrame(share.Response{Code: partition.Unsupported}, nil), nil
	case protocol.Ping.Kind:
		return transport.Frame{}, nil
	default:
		return transport.Frame{}, transport.ErrUnknownKind
	}
}

// createTopic creates a topic and waits until it appears in the metadata. It also succeeds if the
// topic already exists with a matching configuration.
func (l *clusterConn) createTopic(ctx context.Context, r partition.CreateTopicRequest) (partition.CreateTopicResponse, error) {
	r.Config = truncateToMillis(r.Config)
	if result, found := l.checkExistingTopic(r.Config); found {
		return result, nil
	}
	image, _ := l.metadata.currentImage()
	cfg := r.Config.WithDefaults(len(image.Brokers), false)
	if err := cfg.Validate(); err != nil {
		return invalidTopicResponse(err), nil
	}
	switch listed := slices.Contains(l.metadata.xxhash64Topics, cfg.Name); {
	case cfg.KeyHash == partition.Murmur2 && listed:
		return invalidTopicResponse(errors.New("KeyHash is murmur2, and Kafka.XXHash64 names the topic")), nil
	case cfg.KeyHash == partition.XXHash64 && !listed:
		return invalidTopicResponse(errors.New("KeyHash is xxhash64, which Kafka cannot store; list the topic in Kafka.XXHash64")), nil
	}
	if cfg.Replicas > len(image.Brokers) {
		l.metadata.markStale() // more brokers may have joined by the time the client retries
		text := fmt.Sprintf("%d replicas wanted, and Kafka has %d brokers now", cfg.Replicas, len(image.Brokers))
		return partition.CreateTopicResponse{Code: partition.InvalidReplicas, Text: text}, nil
	}
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = cfg.Name, int32(cfg.Partitions), int16(cfg.Replicas)
	for name, value := range toKafkaTopicConfigs(cfg) {
		if name == topicconfig.SegmentBytes && r.Config.SegmentBytes == 0 || name == topicconfig.MaxMessageBytes && r.Config.MaxBatchBytes == 0 {
			continue // use Kafka's default
		}
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, &value
		t.Configs = append(t.Configs, c)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return partition.CreateTopicResponse{}, err
	}
	if len(resp.Topics) != 1 {
		return partition.CreateTopicResponse{}, errMismatchedResponse
	}
	got := resp.Topics[0]
	if c := toSamsaErrorCode(got.ErrorCode); isErrorExcept(c, partition.TopicExists) {
		return partition.CreateTopicResponse{Code: c, Text: errorText(got.ErrorCode, got.ErrorMessage)}, nil
	}
	// Check the configuration again, because another client may have created the topic first.
	var result partition.CreateTopicResponse
	err = l.refreshMetadataUntil(ctx, func() (found bool) {
		result, found = l.checkExistingTopic(r.Config)
		return found
	})
	return result, err
}

// invalidTopicResponse converts a validation error to a response. The code is InvalidTopic unless
// err carries its own.
func invalidTopicResponse(err error) partition.CreateTopicResponse {
	result := partition.CreateTopicResponse{Code: partition.InvalidTopic, Text: err.Error()}
	if e, ok := errors.AsType[*partition.Error](err); ok {
		result.Code, result.Text = e.Code, e.Text
	}
	return result
}

// checkExistingTopic reports whether the cached metadata contains the topic. If so, it returns the
// response to a create request: success if the configuration matches want, and TopicExists
// otherwise. Settings that this client may not read are not compared.
func (l *clusterConn) checkExistingTopic(want partition.TopicConfig) (partition.CreateTopicResponse, bool) {
	t, found := l.metadata.topicByName(want.Name)
	if !found {
		return partition.CreateTopicResponse{}, false
	}
	image, _ := l.metadata.currentImage()
	result := partition.CreateTopicResponse{Topic: t.ID, Offset: image.Offset}
	if !configsAreKnown(t.Config) {
		want = partition.TopicConfig{Partitions: want.Partitions, Replicas: want.Replicas, KeyHash: want.KeyHash}
	}
	if want.Durability == partition.Unsynced {
		want.Durability = t.Config.Durability // every durability level satisfies Unsynced
	}
	if err := t.Config.Mismatch(want); err != nil {
		result.Code, result.Text = partition.TopicExists, invalidTopicResponse(err).Text
	}
	return result, true
}

// refreshMetadataUntil refreshes the metadata until done returns true. Polling is necessary because
// changes reach Kafka's brokers asynchronously.
func (l *clusterConn) refreshMetadataUntil(ctx context.Context, done func() bool) error {
	for {
		if err := l.metadata.refresh(ctx); err != nil {
			return err
		}
		if done() {
			return nil
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// awaitMetadataChange builds the response to an admin request from Kafka's error code and message.
// If Kafka accepted the request, it first waits until done reports that the metadata reflects the
// change.
func (l *clusterConn) awaitMetadataChange(ctx context.Context, errorCode int16, message *string, done func() bool) (partition.ChangeResponse, error) {
	if c := toSamsaErrorCode(errorCode); c != partition.OK {
		l.refreshMetadataIfStale(c)
		return partition.ChangeResponse{Code: c, Text: errorText(errorCode, message)}, nil
	}
	return l.metadata.adminChangeResponse(l.refreshMetadataUntil(ctx, done))
}

func (l *clusterConn) deleteTopic(ctx context.Context, r partition.DeleteTopicRequest) (partition.ChangeResponse, error) {
	if _, found := l.metadata.topicByID(r.Topic); !found {
		return l.metadata.adminChangeResponse(nil) // already deleted, for example by an earlier attempt
	}
	t := kmsg.NewDeleteTopicsRequestTopic()
	t.TopicID = r.Topic
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics, req.TopicNames = append(req.Topics, t), []string{r.Name}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return partition.ChangeResponse{}, err
	}
	if len(resp.Topics) != 1 {
		return partition.ChangeResponse{}, errMismatchedResponse
	}
	errorCode := resp.Topics[0].ErrorCode
	if toSamsaErrorCode(errorCode) == partition.UnknownTopic {
		errorCode = 0
	}
	return l.awaitMetadataChange(ctx, errorCode, resp.Topics[0].ErrorMessage, func() bool {
		_, exists := l.metadata.topicByID(r.Topic)
		return !exists
	})
}

func (l *clusterConn) addPartitions(ctx context.Context, r partition.AddPartitionsRequest) (partition.ChangeResponse, error) {
	topic, found := l.metadata.topicByID(r.Topic)
	switch {
	case !found:
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	case r.Total == len(topic.Partitions):
		return l.metadata.adminChangeResponse(nil)
	case r.Total < len(topic.Partitions):
		return partition.ChangeResponse{Code: partition.InvalidTopic, Text: fmt.Sprintf("it has %d partitions, and they cannot be taken away", len(topic.Partitions))}, nil
	}
	t := kmsg.NewCreatePartitionsRequestTopic()
	t.Topic, t.Count = topic.Config.Name, int32(r.Total)
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return partition.ChangeResponse{}, err
	}
	if len(resp.Topics) != 1 {
		return partition.ChangeResponse{}, errMismatchedResponse
	}
	return l.awaitMetadataChange(ctx, resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage, func() bool {
		t, exists := l.metadata.topicByID(r.Topic)
		return !exists || len(t.Partitions) >= r.Total
	})
}

// alterTopic applies the non-zero fields of r.Config.
func (l *clusterConn) alterTopic(ctx context.Context, r partition.AlterTopicRequest) (partition.ChangeResponse, error) {
	topic, found := l.metadata.topicByID(r.Topic)
	if !found {
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	}
	r.Config = truncateToMillis(r.Config)
	next, err := topic.Config.With(r.Config)
	if err == nil {
		err = validateOptionalDurations(r.Config)
	}
	if err != nil {
		result := invalidTopicResponse(err)
		return partition.ChangeResponse{Code: result.Code, Text: result.Text}, nil
	}
	return l.changeConfigs(ctx, topic, next, func(c partition.TopicConfig) bool { return c.Matches(r.Config) })
}

// replaceTopicConfig serves a Kafka listener, which can make changes that alterTopic rejects, such as
// lowering MaxBatchBytes or turning compaction off. Kafka has no conditional update, so the expected
// configuration is compared with the cached one.
func (l *clusterConn) replaceTopicConfig(ctx context.Context, r partition.ReplaceTopicConfigRequest) (partition.ChangeResponse, error) {
	topic, found := l.metadata.topicByID(r.Change.Topic)
	switch {
	case !found:
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	case !configsAreKnown(topic.Config):
		return partition.ChangeResponse{Code: partition.Denied, Text: "this client may not read the topic's configs in Kafka"}, nil
	case topic.Config != r.Change.Expect:
		return partition.ChangeResponse{Code: partition.NotAttempted}, nil
	}
	next := truncateToMillis(r.Change.Config.WithDefaults(topic.Config.Replicas, false)).WithoutChoices()
	if next == topic.Config && r.Change.KafkaConfigs != "" { // the change has no field in TopicConfig
		return partition.ChangeResponse{Code: partition.Unsupported, Text: useKafkaTools}, nil
	}
	// A config that is reset gets the value that Kafka's brokers have, which may be its current one.
	return l.changeConfigs(ctx, topic, next, func(c partition.TopicConfig) bool {
		return c != topic.Config || c.Matches(next) && c.Compact == next.Compact
	})
}

// changeConfigs sets the Kafka configs in which next differs from the topic's configuration, and
// resets those that next leaves to Kafka. It then waits until applied reports that the metadata
// reflects the change. If the topic's configs are unknown, they are zero, and next has only the
// fields to change.
func (l *clusterConn) changeConfigs(
	ctx context.Context, topic partition.Topic, next partition.TopicConfig, applied func(partition.TopicConfig) bool,
) (partition.ChangeResponse, error) {
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeTopic, topic.Config.Name
	add := func(name string, op kmsg.IncrementalAlterConfigOp, value *string) {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op, c.Value = name, op, value
		res.Configs = append(res.Configs, c)
	}
	current := toKafkaTopicConfigs(topic.Config)
	if keepsAllRecords(topic.Config) && !keepsAllRecords(next) {
		// The reason may be an empty policy, behind which Kafka has other limits than the reported ones.
		current[topicconfig.CleanupPolicy], current[topicconfig.RetentionMs], current[topicconfig.RetentionBytes] = "", "", ""
	}
	for name, value := range toKafkaTopicConfigs(next) {
		if current[name] != value {
			add(name, kmsg.IncrementalAlterConfigOpSet, &value)
		}
		delete(current, name)
	}
	for name := range current {
		add(name, kmsg.IncrementalAlterConfigOpDelete, nil)
	}
	if len(res.Configs) == 0 {
		return l.metadata.adminChangeResponse(nil)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, res)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return partition.ChangeResponse{}, err
	}
	if len(resp.Resources) != 1 {
		return partition.ChangeResponse{}, errMismatchedResponse
	}
	return l.awaitMetadataChange(ctx, resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage, func() bool {
		t, exists := l.metadata.topicByID(topic.ID)
		return !exists || !configsAreKnown(t.Config) || applied(t.Config)
	})
}

func keepsAllRecords(c partition.TopicConfig) bool {
	return c.Retention == -1 && c.RetentionBytes == -1 && !c.Compact
}
