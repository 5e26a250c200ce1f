package watermill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

var (
	_ message.Subscriber           = (*Subscriber)(nil)
	_ message.SubscribeInitializer = (*Subscriber)(nil)
)

// SubscriberConfig configures a [Subscriber]. With the zero value, every subscription receives all
// messages of its topic.
type SubscriberConfig struct {
	// Group is the name of the consumer group. Subscriptions with the same group and topic share
	// the partitions and resume after the last acknowledged message.
	//
	// Empty means that each subscription receives all messages, starting at Consumer.Start.
	Group string

	// Consumer holds further consumer settings, such as Start. Leave its Group, Topics, Partitions
	// and Manual unset. Each subscription is a separate group member, so if InstanceID is set, at
	// most one subscription uses it as is and the others add a suffix.
	//
	// The zero value means the consumer's defaults.
	Consumer samsa.ConsumerConfig

	// Topic is the configuration with which SubscribeInitialize creates topics. Leave its Name
	// empty.
	//
	// The zero value means the default topic settings.
	Topic samsa.TopicConfig

	// ResendDelay is the delay between a Nack and the redelivery of the message.
	//
	// Zero means 100 ms.
	ResendDelay time.Duration

	// Grace is how long a subscription that is shutting down waits for the Ack of its last message
	// before it cancels that message's context. It is needed because a router closes its
	// subscribers while handlers are still running.
	//
	// Zero means 10 s.
	Grace time.Duration

	// Logger receives the errors that terminate a subscription.
	//
	// Nil means the client's logger.
	Logger *slog.Logger
}

// A Subscriber receives messages from Samsa topics. It implements [message.Subscriber] and
// [message.SubscribeInitializer], and is safe for concurrent use.
type Subscriber struct {
	client *samsa.Client
	cfg    SubscriberConfig
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc

	mu               sync.Mutex      // serializes Subscribe with Close, and guards instanceIDsInUse
	instanceIDsInUse map[string]bool // instance IDs of the active subscriptions
	subscriptions    sync.WaitGroup
}

// NewSubscriber returns a Subscriber that receives through client, or an error if cfg is invalid.
// Close it when it is no longer needed.
func NewSubscriber(client *samsa.Client, cfg SubscriberConfig) (*Subscriber, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("watermill: bad SubscriberConfig: %w", err)
	}
	cfg.ResendDelay = cmp.Or(cfg.ResendDelay, 100*time.Millisecond)
	cfg.Grace = cmp.Or(cfg.Grace, 10*time.Second)
	if cfg.Logger == nil && client != nil {
		cfg.Logger = unexported.Router(client).Logger
	}
	s := &Subscriber{client: client, cfg: cfg, instanceIDsInUse: make(map[string]bool)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// validate returns an error that lists every invalid setting, or nil.
func (c SubscriberConfig) validate() error {
	var errs []error
	check := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	consumer := c.Consumer
	check(len(c.Group) > maxNameBytes, "Group has %d bytes; the limit is %d", len(c.Group), maxNameBytes)
	check(len(consumer.InstanceID) > maxNameBytes, "Consumer.InstanceID has %d bytes; the limit is %d", len(consumer.InstanceID), maxNameBytes)
	check(consumer.Group != "", "Consumer has Group; set it in SubscriberConfig itself")
	check(len(consumer.Topics) > 0 || len(consumer.Partitions) > 0, "Consumer has Topics or Partitions; give the topic to Subscribe")
	check(consumer.Manual, "Consumer.Manual: %w; an Ack commits", samsa.ErrUnsupported)
	check(consumer.ExternalOffsets != nil && c.Group == "", "Consumer.ExternalOffsets needs Group")
	check(c.Topic.Name != "", "Topic has Name; give it to SubscribeInitialize")
	check(c.ResendDelay < 0, "ResendDelay is %v; give a positive time, or 0 for 100 ms", c.ResendDelay)
	check(c.Grace < 0, "Grace is %v; give a positive time, or 0 for 10 s", c.Grace)
	return errors.Join(errs...)
}

// SubscribeInitialize creates the topic with the settings in [SubscriberConfig].Topic if it does
// not exist. Like [samsa.Client.EnsureTopic], it raises the limits of an existing one.
func (s *Subscriber) SubscribeInitialize(topic string) error {
	cfg := s.cfg.Topic
	cfg.Name = topic
	if err := s.client.EnsureTopic(s.ctx, cfg); err != nil {
		return fmt.Errorf("watermill: %w", err)
	}
	return nil
}

// Subscribe returns a channel that delivers the messages of a topic. Each message is delivered only
// after the previous one has been acknowledged. If the topic does not exist, the subscription waits
// for it to be created.
//
// With [samsa.StartLatest], Subscribe blocks until the group has committed its start offsets, so
// every message published after it returns is received.
//
// If a message is neither acked nor nacked within Consumer.RebalanceTimeout, the group may also
// deliver it to another subscription.
//
// The channel is closed when ctx is done or Close is called, after waiting up to Grace for the
// current message. It is also closed when the client is closed, and after a non-retriable error,
// which is reported to the Logger.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(s.ctx, func() { cancel(samsa.ErrClosed) })
	cfg := s.consumerConfig(topic)
	instance, release := s.claimInstanceID(ctx, topic)
	cfg.InstanceID = instance
	cleanup := func(cause error) {
		release()
		detach()
		cancel(cause)
	}
	out, err := s.startSubscription(ctx, cfg, cleanup)
	if err != nil {
		cleanup(err)
		return nil, err
	}
	if cfg.Start == samsa.StartLatest {
		if err := s.awaitStartOffsets(ctx, cfg.Group, topic); err != nil {
			cancel(err)
			return nil, fmt.Errorf("watermill: find the end of topic %q: %w", topic, context.Cause(ctx))
		}
	}
	return out, nil
}

// startSubscription starts the goroutine of a subscription. When the subscription ends, it calls
// cleanup with the error that ended it, or with nil.
func (s *Subscriber) startSubscription(ctx context.Context, cfg samsa.ConsumerConfig, cleanup func(error)) (<-chan *message.Message, error) {
	consumer, err := s.client.NewConsumer(cfg) // may wait, and so must not hold mu
	if err != nil {
		return nil, fmt.Errorf("watermill: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		_ = consumer.Close() // it has not started, so this neither waits nor fails
		return nil, fmt.Errorf("watermill: %w: this subscriber was closed", samsa.ErrClosed)
	}
	out := make(chan *message.Message)
	s.subscriptions.Go(func() {
		defer close(out)
		cleanup(s.runSubscription(ctx, consumer, cfg.Topics[0], out))
	})
	return out, nil
}

// Close ends all subscriptions, commits the acknowledged messages, and returns once all channels
// are closed. Unacknowledged messages will be redelivered to the group. A concurrent call waits for
// the first one to finish.
func (s *Subscriber) Close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.subscriptions.Wait()
	return nil
}

// consumerConfig returns the consumer configuration for a subscription to topic.
func (s *Subscriber) consumerConfig(topic string) samsa.ConsumerConfig {
	cfg := s.cfg.Consumer
	cfg.Group, cfg.Topics = s.cfg.Group, []string{topic}
	if cfg.Group == "" { // use a private group, so that partitions added later are consumed too
		cfg.Group = "watermill-" + watermill.NewUUID()
		cfg.CommitRetention = cmp.Or(cfg.CommitRetention, time.Hour)
	}
	return cfg
}

// runSubscription delivers the consumer's records until ctx is done or the consumer fails, and then
// closes the consumer.
func (s *Subscriber) runSubscription(ctx context.Context, consumer *samsa.Consumer, topic string, out chan<- *message.Message) (err error) {
	for err == nil && ctx.Err() == nil {
		err = s.deliverAllRecords(ctx, consumer, out)
	}
	if err != nil && !errors.Is(err, samsa.ErrClosed) { // ErrClosed means that the client was closed first
		s.cfg.Logger.Error("subscription ended", "topic", topic, "group", s.cfg.Group, "error", err,
			"remedy", "fix the cause, and subscribe again")
	}
	if err := consumer.Close(); err != nil {
		s.cfg.Logger.Warn("consumer closed without leaving its group", "topic", topic, "group", s.cfg.Group, "error", err)
	}
	return err
}

// deliverAllRecords delivers records until one is left unacknowledged. Advancing the iterator marks
// the previous record as processed, whereas leaving the loop causes the current one to be
// redelivered.
func (s *Subscriber) deliverAllRecords(ctx context.Context, consumer *samsa.Consumer, out chan<- *message.Message) error {
	for rec, err := range consumer.Records(ctx) {
		if err != nil || !s.deliverUntilAcked(ctx, consumer, rec, out) {
			return err
		}
	}
	return nil
}

// deliverUntilAcked redelivers a record until it is acknowledged. It returns false if ctx is done
// first, or if the partition is revoked or lost.
func (s *Subscriber) deliverUntilAcked(ctx context.Context, consumer *samsa.Consumer, rec samsa.Record, out chan<- *message.Message) bool {
	for !s.deliverOnce(ctx, consumer, rec, out) {
		for resend := time.Now().Add(s.cfg.ResendDelay); ; {
			if ctx.Err() != nil || !ownsPartition(consumer, rec) {
				return false
			}
			left := time.Until(resend)
			if left <= 0 {
				break
			}
			select {
			case <-ctx.Done():
			case <-time.After(min(left, partitionOwnershipCheckInterval)):
			}
		}
	}
	return true
}

// partitionOwnershipCheckInterval is how often a subscription with an undelivered message checks
// that it still owns the partition. The consumer's rebalance callbacks cannot be used for this,
// because they wait for the loop body to finish.
const partitionOwnershipCheckInterval = time.Second

func ownsPartition(consumer *samsa.Consumer, rec samsa.Record) bool {
	return slices.Contains(consumer.Assigned(), samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition})
}

// deliverOnce delivers a record once and reports whether it was acknowledged. The message's context
// is canceled when deliverOnce returns. If ctx is done after delivery, the receiver still has Grace
// to acknowledge the message.
func (s *Subscriber) deliverOnce(ctx context.Context, consumer *samsa.Consumer, rec samsa.Record, out chan<- *message.Message) bool {
	msgCtx, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), recordContextKey{}, rec))
	defer cancel()
	msg := toMessage(rec)
	msg.SetContext(msgCtx)
	for sent := false; !sent; {
		select {
		case out <- msg:
			sent = true
		case <-ctx.Done():
			return false
		case <-time.After(partitionOwnershipCheckInterval):
			if !ownsPartition(consumer, rec) {
				return false
			}
		}
	}
	select {
	case <-msg.Acked():
		return true
	case <-msg.Nacked():
		return false
	case <-ctx.Done():
	}
	select {
	case <-msg.Acked():
		return true
	case <-msg.Nacked():
	case <-time.After(s.cfg.Grace):
	}
	return false
}
