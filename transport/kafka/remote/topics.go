package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// administer serves what changes topics. Samsa's other changes have no counterpart in Kafka.
func (l *link) administer(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.CreateTopic.Kind, protocol.CreateHashed.Kind, protocol.CreateExtended.Kind:
		return answer(ctx, f, protocol.CreateTopic, l.create)
	case protocol.DeleteTopic.Kind:
		return answer(ctx, f, protocol.DeleteTopic, l.delete)
	case protocol.AddPartitions.Kind:
		return answer(ctx, f, protocol.AddPartitions, l.addPartitions)
	case protocol.AlterTopic.Kind, protocol.AlterExtended.Kind:
		return answer(ctx, f, protocol.AlterTopic, l.alter)
	case protocol.Reassign.Kind, protocol.Transfer.Kind, protocol.Elect.Kind, protocol.Voter.Kind:
		resp := partition.ChangeResponse{Code: partition.Unsupported, Text: "this is a cluster of Kafka; use Kafka's own tools"}
		return protocol.Reassign.ResponseFrame(resp, nil), nil
	case protocol.Ping.Kind:
		return transport.Frame{}, nil
	default:
		return transport.Frame{}, transport.ErrUnknownKind
	}
}

func (l *link) create(ctx context.Context, r partition.CreateTopicRequest) (partition.CreateTopicResponse, error) {
	r.Config = inMillis(r.Config)
	if a, found := l.exists(r.Config); found {
		return a, nil
	}
	known, _ := l.view.now()
	cfg := r.Config.WithDefaults(len(known.Brokers), false)
	if err := cfg.Validate(); err != nil {
		return refused(err), nil
	}
	if cfg.KeyHash == partition.Murmur2 && slices.Contains(l.view.xxhash64, cfg.Name) {
		return refused(&partition.Error{Code: partition.InvalidTopic, Text: "KeyHash is murmur2, and Kafka.XXHash64 names the topic"}), nil
	}
	if cfg.Replicas > len(known.Brokers) {
		l.view.old() // the client asks again, and others may have joined
		text := fmt.Sprintf("%d replicas wanted, and Kafka has %d brokers now", cfg.Replicas, len(known.Brokers))
		return partition.CreateTopicResponse{Code: partition.InvalidReplicas, Text: text}, nil
	}
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = cfg.Name, int32(cfg.Partitions), int16(cfg.Replicas)
	for name, value := range kafkaConfig(cfg) {
		if name == segmentSize && r.Config.SegmentBytes == 0 || name == batchSize && r.Config.MaxBatchBytes == 0 {
			continue // Kafka's own defaults do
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
		return partition.CreateTopicResponse{}, errMisfit
	}
	got := resp.Topics[0]
	if c := code(got.ErrorCode); refuses(c, partition.TopicExists) {
		return partition.CreateTopicResponse{Code: c, Text: text(got.ErrorCode, got.ErrorMessage)}, nil
	}
	// Another client may have created it with another configuration.
	var a partition.CreateTopicResponse
	err = l.until(ctx, func() (found bool) {
		a, found = l.exists(r.Config)
		return found
	})
	return a, err
}

func refused(err error) partition.CreateTopicResponse {
	a := partition.CreateTopicResponse{Code: partition.InvalidTopic, Text: err.Error()}
	if e, ok := errors.AsType[*partition.Error](err); ok {
		a.Code, a.Text = e.Code, e.Text
	}
	return a
}

// exists answers if the topic exists.
func (l *link) exists(want partition.TopicConfig) (partition.CreateTopicResponse, bool) {
	known, _ := l.view.now()
	for _, t := range known.Topics {
		if t.Config.Name != want.Name {
			continue
		}
		a := partition.CreateTopicResponse{Topic: t.ID, Offset: known.Offset}
		if want.Durability == partition.Unsynced {
			want.Durability = t.Config.Durability // which is no weaker
		}
		if err := t.Config.Mismatch(want); err != nil {
			a.Code, a.Text = partition.TopicExists, refused(err).Text
		}
		return a, true
	}
	return partition.CreateTopicResponse{}, false
}

// until asks for new metadata until done returns true. Kafka's brokers learn of a change one after
// another.
func (l *link) until(ctx context.Context, done func() bool) error {
	for {
		if err := l.view.refresh(ctx); err != nil {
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

// topic returns a topic as the newest image has it.
func (v *view) topic(id partition.UUID) (partition.Topic, bool) {
	known, _ := v.now()
	for _, t := range known.Topics {
		if t.ID == id {
			return t, true
		}
	}
	return partition.Topic{}, false
}

// changed answers once the view shows a change that Kafka has accepted.
func (l *link) changed(ctx context.Context, number int16, message *string, done func() bool) (partition.ChangeResponse, error) {
	if c := code(number); c != partition.OK {
		l.stale(c)
		return partition.ChangeResponse{Code: c, Text: text(number, message)}, nil
	}
	return l.view.offset(l.until(ctx, done))
}

func (l *link) delete(ctx context.Context, r partition.DeleteTopicRequest) (partition.ChangeResponse, error) {
	if _, found := l.view.topic(r.Topic); !found {
		return l.view.offset(nil) // an earlier sending of this request has deleted it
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
		return partition.ChangeResponse{}, errMisfit
	}
	number := resp.Topics[0].ErrorCode
	if code(number) == partition.UnknownTopic {
		number = 0
	}
	return l.changed(ctx, number, resp.Topics[0].ErrorMessage, func() bool {
		_, there := l.view.topic(r.Topic)
		return !there
	})
}

func (l *link) addPartitions(ctx context.Context, r partition.AddPartitionsRequest) (partition.ChangeResponse, error) {
	topic, found := l.view.topic(r.Topic)
	switch {
	case !found:
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	case r.Total == len(topic.Partitions):
		return l.view.offset(nil)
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
		return partition.ChangeResponse{}, errMisfit
	}
	return l.changed(ctx, resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage, func() bool {
		t, there := l.view.topic(r.Topic)
		return !there || len(t.Partitions) >= r.Total
	})
}

func (l *link) alter(ctx context.Context, r partition.AlterTopicRequest) (partition.ChangeResponse, error) {
	topic, found := l.view.topic(r.Topic)
	if !found {
		return partition.ChangeResponse{Code: partition.TopicDeleted}, nil
	}
	r.Config = inMillis(r.Config)
	next, err := topic.Config.With(r.Config)
	if err == nil {
		err = validLifecycle(r.Config)
	}
	if err != nil {
		a := refused(err)
		return partition.ChangeResponse{Code: a.Code, Text: a.Text}, nil
	}
	now := kafkaConfig(topic.Config)
	res := kmsg.NewIncrementalAlterConfigsRequestResource()
	res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeTopic, topic.Config.Name
	for name, value := range kafkaConfig(next) {
		if now[name] == value {
			continue
		}
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op, c.Value = name, kmsg.IncrementalAlterConfigOpSet, &value
		res.Configs = append(res.Configs, c)
	}
	if len(res.Configs) == 0 {
		return l.view.offset(nil)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, res)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return partition.ChangeResponse{}, err
	}
	if len(resp.Resources) != 1 {
		return partition.ChangeResponse{}, errMisfit
	}
	return l.changed(ctx, resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage, func() bool {
		t, there := l.view.topic(r.Topic)
		return !there || t.Config.Matches(r.Config)
	})
}

// kafkaConfig translates a complete configuration of Samsa.
func kafkaConfig(c partition.TopicConfig) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	all := map[string]string{
		cleanupPolicy: "delete",
		retentionTime: "-1",
		retentionSize: number(c.RetentionBytes),
		segmentSize:   number(c.SegmentBytes),
		batchSize:     strconv.Itoa(c.MaxBatchBytes),
		minISR:        strconv.Itoa(c.MinISR),
	}
	if c.Compact {
		all[cleanupPolicy] = "compact"
	}
	if c.Retention >= 0 {
		all[retentionTime] = number(c.Retention.Milliseconds())
	}
	writeLifecycle(all, c)
	return all
}
