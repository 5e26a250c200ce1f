package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// A samsaCluster is one or three brokers in this process, each with its own directory.
type samsaCluster struct {
	setup
	samsaClient
	brokers []*samsa.Broker
}

// A samsaClient runs workloads through Samsa's Go API.
type samsaClient struct {
	client     *samsa.Client
	durability samsa.Durability
}

func newSamsa(s setup) cluster {
	return &samsaCluster{setup: s, samsaClient: samsaClient{durability: s.durability()}}
}

func (s setup) durability() samsa.Durability {
	if s.fsync {
		return samsa.Synced
	}
	return samsa.Unsynced
}

func (s *samsaCluster) start(ctx context.Context) error {
	var voters []samsa.Voter
	for id := 1; id <= s.replicas; id++ {
		voters = append(voters, samsa.Voter{ID: samsa.BrokerID(id), Addr: fmt.Sprint("broker", id)})
	}
	network := transport.NewNetwork()
	for _, v := range voters {
		broker, err := samsa.Open(ctx, samsa.Config{
			ID: v.ID, Addr: v.Addr, Voters: voters, Transport: network, Dir: filepath.Join(s.dir, v.Addr),
		})
		if err != nil {
			return err
		}
		s.brokers = append(s.brokers, broker)
	}
	s.client = s.brokers[0].Client()
	return nil
}

// createTopic creates the topic and waits until every partition serves requests, as the Kafka
// client does.
func (s *samsaClient) createTopic(ctx context.Context, j *workloadRun) error {
	if err := awaitBrokers(ctx, j.brokersToAwait(), s.countActiveBrokers); err != nil {
		return err
	}
	err := s.client.CreateTopic(ctx, samsa.TopicConfig{
		Name: j.topic, Partitions: j.Partitions, Replicas: j.Replicas, Durability: s.durability,
		KeyHistory: j.Keys > 0,
	})
	if err != nil {
		return err
	}
	_, err = s.client.Topic(j.topic).Info(ctx)
	return err
}

func (s *samsaClient) countActiveBrokers() (n int) {
	for _, b := range s.client.Cluster().Brokers {
		if !b.Fenced {
			n++
		}
	}
	return n
}

func (s *samsaClient) produce(ctx context.Context, j *workloadRun) error {
	producer, err := s.client.NewProducer(samsa.ProducerConfig{
		Partitioner: samsa.Manual, BatchBytes: batchBytes, BufferBytes: bufferBytes,
	})
	if err != nil {
		return err
	}
	var failed error
	var once sync.Once
	done := func(_ samsa.Record, err error) {
		if err != nil {
			once.Do(func() { failed = err })
		}
	}
	for p, value := range j.records() {
		rec := samsa.Record{Topic: j.topic, Partition: samsa.PartitionID(p), Value: value}
		if !j.Synchronous {
			producer.SendAsync(ctx, rec, done)
		} else if _, err := producer.Send(ctx, rec); err != nil {
			return err
		}
	}
	if err := producer.Close(); err != nil { // Close waits for all acknowledgements.
		return err
	}
	return failed
}

func (s *samsaClient) openSender(j *workloadRun) (sendFunc, func() error, error) {
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, key, value []byte) error {
		_, err := producer.Send(ctx, samsa.Record{Topic: j.topic, Key: key, Value: value})
		return err
	}, producer.Close, nil
}

func (s *samsaClient) consume(ctx context.Context, j *workloadRun) error {
	consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Partitions: partitionsOf(j.topic, j.Partitions)})
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close() }()
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		if done, err := j.verifyNextRecord(int(rec.Partition), rec.Value); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// deleteTopic deletes the topic and waits until the brokers have removed its files, which they do
// in the background.
func (s *samsaCluster) deleteTopic(ctx context.Context, topic string) error {
	if err := s.client.DeleteTopic(ctx, topic); err != nil {
		return err
	}
	for {
		left, err := filepath.Glob(filepath.Join(s.dir, "*", topic+"-*"))
		if err != nil || len(left) == 0 {
			return err
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func partitionsOf(topic string, n int) []samsa.TopicPartition {
	all := make([]samsa.TopicPartition, n)
	for i := range all {
		all[i] = samsa.TopicPartition{Topic: topic, Partition: samsa.PartitionID(i)}
	}
	return all
}

func (s *samsaCluster) stop() error {
	var errs []error
	for _, broker := range s.brokers {
		errs = append(errs, broker.Close())
	}
	return errors.Join(errs...)
}
