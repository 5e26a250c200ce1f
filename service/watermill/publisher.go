package watermill

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

var _ message.Publisher = (*Publisher)(nil)

// PublisherConfig configures a [Publisher]. The zero value is valid.
type PublisherConfig struct {
	// Producer configures the underlying producer.
	//
	// The zero value means the producer's defaults.
	Producer samsa.ProducerConfig

	// Key returns the record key for a message. Messages with the same key go to the same partition
	// and stay in order. Key may be called concurrently.
	//
	// Nil means that records have no key.
	Key func(topic string, msg *message.Message) []byte
}

// A Publisher publishes messages to Samsa topics. It implements [message.Publisher] and is safe for
// concurrent use.
type Publisher struct {
	producer *samsa.Producer
	key      func(string, *message.Message) []byte
}

// NewPublisher returns a Publisher that sends through client. Close it when it is no longer needed.
func NewPublisher(client *samsa.Client, cfg PublisherConfig) (*Publisher, error) {
	producer, err := client.NewProducer(cfg.Producer)
	if err != nil {
		return nil, fmt.Errorf("watermill: %w", err)
	}
	return &Publisher{producer: producer, key: cfg.Key}, nil
}

// Publish sends messages to a topic and waits until each has been acknowledged or has failed. If
// any was not acknowledged, the error is a [*samsa.BatchError] with one entry per message, and the
// other messages may have been written.
//
// Each message's context bounds the time for sending it. If the topic does not exist, Publish waits
// for it to be created, and fails with [samsa.ErrUnknownTopic] if that takes too long.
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
	var unknownTopicErr atomic.Pointer[error] // set once the wait for the topic has timed out
	for i, rec := range recs {
		if err := unknownTopicErr.Load(); err != nil {
			errs[i] = *err
			continue
		}
		results.Add(1)
		unexported.SendBounded(messages[i].Context(), p.producer, &rec, func(err error) {
			errs[i] = err
			if errors.Is(err, samsa.ErrUnknownTopic) && messages[i].Context().Err() == nil {
				unknownTopicErr.Store(&errs[i])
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

// Close rejects further messages and waits until every pending message has been acknowledged or has
// failed. Calling it again has no effect.
func (p *Publisher) Close() error { return p.producer.Close() }
