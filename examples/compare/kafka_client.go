package main

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A kafkaClient runs workloads with the franz-go client over the loopback interface. It drives
// Samsa's Kafka listener, kfake and Apache Kafka.
type kafkaClient struct {
	seeds       []string
	dialTLS     *tls.Config        // nil for no TLS
	topicConfig map[string]*string // applied to every topic
}

func (f *kafkaClient) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	if f.dialTLS != nil {
		opts = append(opts, kgo.DialTLSConfig(f.dialTLS))
	}
	return kgo.NewClient(append(opts,
		kgo.SeedBrokers(f.seeds...),
		kgo.MetadataMinAge(10*time.Millisecond), // discover new topics quickly
	)...)
}

// createTopic creates the topic and waits until every partition serves requests. Kafka confirms the
// creation earlier, and then briefly rejects requests for some partitions. A client that hits such
// an error backs off for seconds, which would dominate the measurement.
func (f *kafkaClient) createTopic(ctx context.Context, j *workloadRun) error {
	client, err := f.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	err = awaitBrokers(ctx, j.brokersToAwait(), func() int {
		brokers, _ := admin.ListBrokers(ctx) // omits fenced brokers; an error counts as none
		return len(brokers)
	})
	if err != nil {
		return err
	}
	for created := false; ; {
		if !created {
			_, err = admin.CreateTopic(ctx, int32(j.Partitions), int16(j.Replicas), f.topicConfig, j.topic)
			// A new cluster has too few brokers at first.
			if created = err == nil; !created && !errors.Is(err, kerr.InvalidReplicationFactor) {
				return err
			}
		}
		if created {
			ends, err := admin.ListEndOffsets(ctx, j.topic)
			if err == nil && ends.Error() == nil && len(ends[j.topic]) == j.Partitions {
				return nil
			}
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// newProducer uses the defaults of Samsa's producer: acks=all, idempotence, no linger and no
// compression.
func (f *kafkaClient) newProducer(opts ...kgo.Opt) (*kgo.Client, error) {
	return f.newClient(append(opts,
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.MaxBufferedBytes(bufferBytes),
		kgo.MaxBufferedRecords(bufferBytes), // high enough that only the byte limit applies
	)...)
}

func (f *kafkaClient) openSender(j *workloadRun) (sendFunc, func() error, error) {
	client, err := f.newProducer()
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, key, value []byte) error {
		return client.ProduceSync(ctx, &kgo.Record{Topic: j.topic, Key: key, Value: value}).FirstErr()
	}, func() error { client.Close(); return nil }, nil
}

func (f *kafkaClient) produce(ctx context.Context, j *workloadRun) error {
	client, err := f.newProducer(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	var failed kgo.FirstErrPromise
	for p, value := range j.records() {
		rec := &kgo.Record{Topic: j.topic, Partition: int32(p), Value: value}
		if !j.Synchronous {
			client.Produce(ctx, rec, failed.Promise())
		} else if err := client.ProduceSync(ctx, rec).FirstErr(); err != nil {
			return err
		}
	}
	return failed.Err() // Err waits for all acknowledgements.
}

func (f *kafkaClient) consume(ctx context.Context, j *workloadRun) error {
	offsets := make(map[int32]kgo.Offset)
	for p := range int32(j.Partitions) {
		offsets[p] = kgo.NewOffset().AtStart()
	}
	isolation := kgo.ReadUncommitted()
	if j.Transactors > 0 {
		isolation = kgo.ReadCommitted()
	}
	client, err := f.newClient(
		kgo.FetchMaxWait(500*time.Millisecond), // the Java client's default; franz-go's is 5 s
		kgo.FetchIsolationLevel(isolation),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{j.topic: offsets}),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for rec := range fetches.RecordsAll() {
			if done, err := j.verifyNextRecord(int(rec.Partition), rec.Value); done || err != nil {
				return err
			}
		}
	}
}
