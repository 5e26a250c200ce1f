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
)

var (
	_ message.Subscriber           = (*Subscriber)(nil)
	_ message.SubscribeInitializer = (*Subscriber)(nil)
)

// A SubscriberConfig says what a subscriber receives. The zero value receives all messages.
type SubscriberConfig struct {
	// Group is the name of the consumer group. All subscriptions with the same group and topic
	// share the messages, and go on where the group has acknowledged.
	//
	// Empty means that each subscription receives all messages, from Consumer.Start on.
	Group string

	// Consumer has other settings of the consumers, such as Start. The subscriber sets Group,
	// Topics and Manual itself. Each subscription is a member of the group, so all but one get
	// an InstanceID with a suffix.
	//
	// Zero means the defaults of a consumer.
	Consumer samsa.ConsumerConfig

	// Topic is the configuration with which SubscribeInitialize creates a topic. Leave out Name.
	//
	// Zero means the defaults of a topic.
	Topic samsa.TopicConfig

	// ResendDelay is the time from a Nack until the message comes again.
	//
	// Zero means 100 ms.
	ResendDelay time.Duration

	// Grace is how long a subscription that ends waits for the Ack of its last message. Then the
	// context of the message ends. A router closes its subscribers while handlers still run.
	//
	// Zero means 10 s.
	Grace time.Duration

	// Logger receives the errors that end a subscription.
	//
	// Nil means silence.
	Logger *slog.Logger
}

// A Subscriber receives messages. It implements [message.Subscriber], and its methods may be called
// at any time, from any goroutine.
type Subscriber struct {
	client *samsa.Client
	cfg    SubscriberConfig
	closed context.Context // ends with Close
	close  context.CancelFunc

	mu            sync.Mutex      // orders Subscribe before or after Close, and guards instances
	instances     map[string]bool // the instance IDs of running subscriptions
	subscriptions sync.WaitGroup
}

// NewSubscriber returns a subscriber. Close it when you no longer need it.
func NewSubscriber(client *samsa.Client, cfg SubscriberConfig) (*Subscriber, error) {
	if err := cfg.check(); err != nil {
		return nil, fmt.Errorf("watermill: bad SubscriberConfig: %w", err)
	}
	cfg.ResendDelay = cmp.Or(cfg.ResendDelay, 100*time.Millisecond)
	cfg.Grace = cmp.Or(cfg.Grace, 10*time.Second)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Subscriber{client: client, cfg: cfg, instances: make(map[string]bool)}
	s.closed, s.close = context.WithCancel(context.Background())
	return s, nil
}

// check returns what is wrong with the configuration, or nil.
func (c SubscriberConfig) check() error {
	var wrong []error
	check := func(bad bool, format string, args ...any) {
		if bad {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	in := c.Consumer
	check(len(c.Group) > maxName, "Group has %d bytes; the limit is %d", len(c.Group), maxName)
	check(len(in.InstanceID) > maxName, "Consumer.InstanceID has %d bytes; the limit is %d", len(in.InstanceID), maxName)
	check(in.Group != "", "Consumer has Group; set it in SubscriberConfig itself")
	check(len(in.Topics) > 0 || len(in.Partitions) > 0, "Consumer has Topics or Partitions; give the topic to Subscribe")
	check(in.Manual, "Consumer.Manual: %w; an Ack commits", samsa.ErrUnsupported)
	check(in.ExternalOffsets != nil && c.Group == "", "Consumer.ExternalOffsets needs Group")
	check(c.Topic.Name != "", "Topic has Name; give it to SubscribeInitialize")
	check(c.ResendDelay < 0, "ResendDelay is %v; give a positive time, or 0 for 100 ms", c.ResendDelay)
	check(c.Grace < 0, "Grace is %v; give a positive time, or 0 for 10 s", c.Grace)
	return errors.Join(wrong...)
}

// SubscribeInitialize creates the topic if it does not exist.
func (s *Subscriber) SubscribeInitialize(topic string) error {
	cfg := s.cfg.Topic
	cfg.Name = topic
	if err := s.client.EnsureTopic(s.closed, cfg); err != nil {
		return fmt.Errorf("watermill: %w", err)
	}
	return nil
}

// Subscribe returns a channel with the messages of a topic. The next message comes after the
// previous one is acknowledged. If the topic does not exist, the subscription waits for it.
//
// With [samsa.StartLatest], Subscribe waits until the group has its start positions, so that it
// receives every message that is published afterwards.
//
// If a message gets neither Ack nor Nack within Consumer.RebalanceTimeout, the group may give it to
// another subscription too.
//
// The channel is closed when ctx ends or Close is called, after Grace at most. It is also closed when
// the client is closed, and after an error that no retry can cure. The Logger receives that error.
func (s *Subscriber) Subscribe(ctx context.Context, topic string) (<-chan *message.Message, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(s.closed, func() { cancel(samsa.ErrClosed) })
	cfg := s.consumer(topic)
	instance, release := s.claimInstance(ctx, topic)
	cfg.InstanceID = instance
	cleanup := func(cause error) {
		release()
		detach()
		cancel(cause)
	}
	out, err := s.start(ctx, cfg, cleanup)
	if err != nil {
		cleanup(err)
		return nil, err
	}
	if cfg.Start == samsa.StartLatest {
		if err := s.awaitStart(ctx, cfg.Group, topic); err != nil {
			cancel(err)
			return nil, fmt.Errorf("watermill: find the end of topic %q: %w", topic, context.Cause(ctx))
		}
	}
	return out, nil
}

// start runs a subscription, which calls cleanup with the error that ends it, or nil.
func (s *Subscriber) start(ctx context.Context, cfg samsa.ConsumerConfig, cleanup func(error)) (<-chan *message.Message, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Err() != nil {
		return nil, fmt.Errorf("watermill: %w: this subscriber was closed", samsa.ErrClosed)
	}
	consumer, err := s.client.NewConsumer(cfg)
	if err != nil {
		return nil, fmt.Errorf("watermill: %w", err)
	}
	out := make(chan *message.Message)
	s.subscriptions.Go(func() {
		defer close(out)
		cleanup(s.receive(ctx, consumer, cfg.Topics[0], out))
	})
	return out, nil
}

// Close ends all subscriptions, commits what is acknowledged, and returns when all channels are
// closed. A message that is not acknowledged comes again. A second call waits for the first.
func (s *Subscriber) Close() error {
	s.mu.Lock()
	s.close()
	s.mu.Unlock()
	s.subscriptions.Wait()
	return nil
}

// consumer returns the configuration of a subscription's consumer.
func (s *Subscriber) consumer(topic string) samsa.ConsumerConfig {
	cfg := s.cfg.Consumer
	cfg.Group, cfg.Topics = s.cfg.Group, []string{topic}
	if cfg.Group == "" { // a group of its own also receives partitions that are added later
		cfg.Group = "watermill-" + watermill.NewUUID()
		cfg.CommitRetention = cmp.Or(cfg.CommitRetention, time.Hour)
	}
	return cfg
}

// receive delivers the records of a consumer until ctx ends or it fails, and closes it.
func (s *Subscriber) receive(ctx context.Context, consumer *samsa.Consumer, topic string, out chan<- *message.Message) (err error) {
	for err == nil && ctx.Err() == nil {
		err = s.deliverAll(ctx, consumer, out)
	}
	if err != nil && !errors.Is(err, samsa.ErrClosed) { // ErrClosed: the client was closed first
		s.cfg.Logger.Error("subscription ended", "topic", topic, "group", s.cfg.Group, "error", err)
	}
	if err := consumer.Close(); err != nil {
		s.cfg.Logger.Warn("consumer closed without leaving its group", "topic", topic, "group", s.cfg.Group, "error", err)
	}
	return err
}

// deliverAll delivers records until one stays unacknowledged. Asking for the next record commits the
// previous one, and leaving the loop returns the current one to the group.
func (s *Subscriber) deliverAll(ctx context.Context, consumer *samsa.Consumer, out chan<- *message.Message) error {
	for rec, err := range consumer.Records(ctx) {
		if err != nil || !s.deliver(ctx, consumer, rec, out) {
			return err
		}
	}
	return nil
}

// deliver sends a record until it is acknowledged. It returns false if ctx ends first, or if the
// partition is revoked or lost.
func (s *Subscriber) deliver(ctx context.Context, consumer *samsa.Consumer, rec samsa.Record, out chan<- *message.Message) bool {
	for !s.attempt(ctx, consumer, rec, out) {
		for resend := time.Now().Add(s.cfg.ResendDelay); ; {
			if ctx.Err() != nil || !owns(consumer, rec) {
				return false
			}
			left := time.Until(resend)
			if left <= 0 {
				break
			}
			select {
			case <-ctx.Done():
			case <-time.After(min(left, ownershipInterval)):
			}
		}
	}
	return true
}

// ownershipInterval is how often a subscription with an undelivered message checks that it still
// has the partition. The consumer's callbacks cannot say so, because they wait for the loop body.
const ownershipInterval = time.Second

func owns(consumer *samsa.Consumer, rec samsa.Record) bool {
	return slices.Contains(consumer.Assigned(), samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition})
}

// attempt sends a record once, and returns whether it was acknowledged. The context of the message
// ends with the attempt. If ctx ends, the receiver of the message still has the time of Grace.
func (s *Subscriber) attempt(ctx context.Context, consumer *samsa.Consumer, rec samsa.Record, out chan<- *message.Message) bool {
	own, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), recordKey{}, rec))
	defer cancel()
	msg := toMessage(rec)
	msg.SetContext(own)
	for sent := false; !sent; {
		select {
		case out <- msg:
			sent = true
		case <-ctx.Done():
			return false
		case <-time.After(ownershipInterval):
			if !owns(consumer, rec) {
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
