package main

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/samsalog/samsa"
	"github.com/synadia-io/orbit.go/jetstreamext"
)

// A samsaEventStore is a topic with KeyHistory, and one producer for all keys.
type samsaEventStore struct {
	topic       *samsa.Topic
	producer    *samsa.Producer
	conditional bool
	keys        [][]byte
	last        []samsa.Offset // of each key's latest conditional send
}

func (s *samsaClient) openEventStore(ctx context.Context, j *workloadRun, keys []string) (eventStore, error) {
	if err := s.createTopic(ctx, j); err != nil {
		return nil, err
	}
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return nil, err
	}
	store := &samsaEventStore{
		topic: s.client.Topic(j.topic), producer: producer, conditional: j.Conditional,
		last: slices.Repeat([]samsa.Offset{-1}, len(keys)),
	}
	for _, key := range keys {
		store.keys = append(store.keys, []byte(key))
	}
	return store, nil
}

func (s *samsaEventStore) send(ctx context.Context, key int, value []byte) error {
	rec := samsa.Record{Topic: s.topic.Name(), Key: s.keys[key], Value: value}
	if !s.conditional {
		_, err := s.producer.Send(ctx, rec)
		return err
	}
	stored, err := s.producer.SendIfUnchanged(ctx, s.last[key], []samsa.Record{rec})
	if err != nil {
		return err
	}
	s.last[key] = stored[0].Offset
	return nil
}

func (s *samsaEventStore) history(ctx context.Context, key int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for rec, err := range s.topic.History(ctx, s.keys[key], 0) {
			if !yield(rec.Value, err) {
				return
			}
		}
	}
}

func (s *samsaEventStore) close() error { return s.producer.Close() }

// A natsEventStore has a stream for each partition, and a subject for each key.
type natsEventStore struct {
	js          jetstream.JetStream
	conditional bool
	keys        []natsKey
}

type natsKey struct {
	stream, subject string
	last            uint64 // sequence number of the subject's latest message, or 0
}

func (n *natsClient) openEventStore(ctx context.Context, j *workloadRun, keys []string) (eventStore, error) {
	if err := n.createTopic(ctx, j); err != nil {
		return nil, err
	}
	store := &natsEventStore{js: n.js, conditional: j.Conditional}
	for _, key := range keys {
		stream := streamName(j.topic, partitionForKey([]byte(key), j.Partitions))
		store.keys = append(store.keys, natsKey{stream: stream, subject: stream + "." + key})
	}
	return store, nil
}

func (n *natsEventStore) send(ctx context.Context, key int, value []byte) error {
	k := &n.keys[key]
	var opts []jetstream.PublishOpt
	if n.conditional {
		opts = append(opts, jetstream.WithExpectLastSequencePerSubject(k.last))
	}
	ack, err := n.js.Publish(ctx, k.subject, value, opts...)
	if err != nil {
		return err
	}
	k.last = ack.Sequence
	return nil
}

// history uses a batched direct get. That is one request, and takes slightly less time than an
// ordered consumer, which the server must first create.
func (n *natsEventStore) history(ctx context.Context, key int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		k := &n.keys[key]
		msgs, err := jetstreamext.GetBatch(ctx, n.js, k.stream, math.MaxInt32, jetstreamext.GetBatchSubject(k.subject))
		if err != nil {
			yield(nil, err)
			return
		}
		for msg, err := range msgs {
			switch {
			case errors.Is(err, jetstreamext.ErrNoMessages):
				return
			case err != nil:
				yield(nil, err)
				return
			case !yield(msg.Data, nil):
				return
			}
		}
	}
}

func (n *natsEventStore) close() error { return nil }
