package watermill

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/samsalog/samsa"
)

var _ message.Publisher = (*Publisher)(nil)

// A PublisherConfig says how a publisher sends. The zero value is safe.
type PublisherConfig struct {
	// Producer has the settings of the producer.
	//
	// Zero means the defaults of a producer.
	Producer samsa.ProducerConfig

	// Key returns the key of a message's record. Messages with the same key go to one partition
	// and keep their order. Publishers call it at the same time.
	//
	// Nil means that the records have no key.
	Key func(topic string, msg *message.Message) []byte
}

// A Publisher sends messages. It implements [message.Publisher], and its methods may be called at
// any time, from any goroutine.
type Publisher struct {
	producer *samsa.Producer
	key      func(string, *message.Message) []byte
}

// NewPublisher returns a publisher. Close it when you no longer need it.
func NewPublisher(client *samsa.Client, cfg PublisherConfig) (*Publisher, error) {
	producer, err := client.NewProducer(cfg.Producer)
	if err != nil {
		return nil, fmt.Errorf("watermill: %w", err)
	}
	return &Publisher{producer: producer, key: cfg.Key}, nil
}

// Publish sends messages, and returns when all of them have a result. If a message was not
// acknowledged, the error is a [*samsa.BatchError], which has a place for each message. Other
// messages may be in the log then.
//
// The context of a message bounds its sending. If the topic does not exist, Publish waits for it.
func (p *Publisher) Publish(topic string, messages ...*message.Message) error {
	recs := make([]samsa.Record, len(messages))
	for i, msg := range messages {
		rec, err := toRecord(topic, msg)
		if err != nil {
			return err
		}
		if p.key != nil {
			rec.Key = p.key(topic, msg)
		}
		recs[i] = rec
	}
	errs := make([]error, len(recs))
	var results sync.WaitGroup
	var missing atomic.Pointer[error] // the wait for the topic has timed out
	for i, rec := range recs {
		if err := missing.Load(); err != nil {
			errs[i] = *err
			continue
		}
		results.Add(1)
		p.producer.SendAsync(messages[i].Context(), rec, func(_ samsa.Record, err error) {
			errs[i] = err
			if errors.Is(err, samsa.ErrUnknownTopic) && messages[i].Context().Err() == nil {
				missing.Store(&errs[i])
			}
			results.Done()
		})
	}
	results.Wait()
	if errors.Join(errs...) != nil {
		return &samsa.BatchError{Errs: errs}
	}
	return nil
}

// Close refuses new messages, and waits until every message has its result. A second call has no
// effect.
func (p *Publisher) Close() error { return p.producer.Close() }
