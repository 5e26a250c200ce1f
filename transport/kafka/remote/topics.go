package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// serveAdminRequest handles topic admin requests and pings. It rejects Samsa's other admin requests
// as unsupported.
func (l *clusterConn) serveAdminRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.CreateTopic.Kind, protocol.CreateTopicWithKeyHash.Kind, protocol.CreateTopicExtended.Kind:
		return decodeAndServeRequest(ctx, f, protocol.CreateTopic, l.createTopic)
	case protocol.DeleteTopic.Kind:
		return decodeAndServeRequest(ctx, f, protocol.DeleteTopic, l.deleteTopic)
	case protocol.AddPartitions.Kind:
		return decodeAndServeRequest(ctx, f, protocol.AddPartitions, l.addPartitions)
	case protocol.AlterTopic.Kind, protocol.AlterTopicExtended.Kind:
		return decodeAndServeRequest(ctx, f, protocol.AlterTopic, l.alterTopic)
	case protocol.Reassign.Kind, protocol.TransferLeader.Kind, protocol.ElectUnclean.Kind, protocol.ChangeVoters.Kind:
		resp := partition.ChangeResponse{Code: partition.Unsupported, Text: "this is a cluster of Kafka; use Kafka's own tools"}
		return protocol.Reassign.ResponseFrame(resp, nil), nil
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
	if cfg.KeyHash == partition.Murmur2 && slices.Contains(l.metadata.xxhash64Topics, cfg.Name) {
		return invalidTopicResponse(&partition.Error{Code: partition.InvalidTopic, Text: "KeyHash is murmur2, and Kafka.XXHash64 names the topic"}), nil
	}
	if cfg.Replicas > len(image.Brokers) {
		l.metadata.markStale() // more brokers may have joined by the time the client retries
		text := fmt.Sprintf("%d replicas wanted, and Kafka has %d brokers now", cfg.Replicas, len(image.Brokers))
		return partition.CreateTopicResponse{Code: partition.InvalidReplicas, Text: text}, nil
	}
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = cfg.Name, int32(cfg.Partitions), int16(cfg.Replicas)
	for name, value := range toKafkaTopicConfigs(cfg) {
		if name == configSegmentBytes && r.Config.SegmentBytes == 0 || name == configMaxMessageBytes && r.Config.MaxBatchBytes == 0 {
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
// otherwise.
func (l *clusterConn) checkExistingTopic(want partition.TopicConfig) (partition.CreateTopicResponse, bool) {
	image, _ := l.metadata.currentImage()
	for _, t := range image.Topics {
		if t.Config.Name != want.Name {
			continue
		}
		result := partition.CreateTopicResponse{Topic: t.ID, Offset: image.Offset}
		if want.Durability == partition.Unsynced {
			want.Durability = t.Config.Durability // every durability level satisfies Unsynced
		}
		if err := t.Config.Mismatch(want); err != nil {
			result.Code, result.Text = partition.TopicExists, invalidTopicResponse(err).Text
		}
		return result, true
	}
	return partition.CreateTopicResponse{}, false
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
		timer := time.NewTimer(20 * time.Millisecond)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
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

// alterTopic sends Kafka the configs that differ from the topic's current ones, and waits until the
// metadata reflects them.
func (l *clusterConn) alterTopic(ctx context.Context, r partition.AlterTopicRequest) (partition.ChangeResponse, error) {
	topic, found := l.metadata.topicByID(r.Topic)
	if !found {
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	}
	r.Config = truncateToMillis(r.Config)
	next, err := topic.Config.With(r.Config)
	if err == nil {
		err = validateCleanupConfigs(r.Config)
	}
	if err != nil {
		result := invalidTopicResponse(err)
		return partition.ChangeResponse{Code: result.Code, Text: result.Text}, nil
	}
	current := toKafkaTopicConfigs(topic.Config)
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeTopic, topic.Config.Name
	for name, value := range toKafkaTopicConfigs(next) {
		if current[name] == value {
			continue
		}
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op, c.Value = name, kmsg.IncrementalAlterConfigOpSet, &value
		res.Configs = append(res.Configs, c)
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
		t, exists := l.metadata.topicByID(r.Topic)
		return !exists || t.Config.Matches(r.Config)
	})
}
