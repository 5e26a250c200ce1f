package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A franz is franz-go's client. Samsa's listener, kfake and Kafka are used through it, over the loopback interface.
type franz struct {
	addrs  []string
	config map[string]*string // of each topic
}

func (f *franz) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts,
		kgo.SeedBrokers(f.addrs...),
		kgo.MetadataMinAge(10*time.Millisecond), // so that a new topic is found quickly
	)...)
}

// create returns when all partitions answer. Kafka answers earlier, and then refuses some of them for a moment.
// If the client meets that, it waits for seconds, and a row would show this pause alone.
func (f *franz) create(ctx context.Context, j *job) error {
	client, err := f.client()
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for created := false; ; {
		if !created {
			_, err = admin.CreateTopic(ctx, int32(j.Partitions), int16(j.Copies), f.config, j.topic)
			if created = err == nil; !created && !errors.Is(err, kerr.InvalidReplicationFactor) { // a new cluster has too few brokers at first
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

// produce sends as Samsa's producer does by default: acks=all, idempotent, no linger, no compression.
func (f *franz) produce(ctx context.Context, j *job) error {
	client, err := f.client(
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.MaxBufferedBytes(bufferBytes),
		kgo.MaxBufferedRecords(bufferBytes), // bytes are the limit, not records
	)
	if err != nil {
		return err
	}
	defer client.Close()
	var failed kgo.FirstErrPromise
	for p, value := range j.records() {
		rec := &kgo.Record{Topic: j.topic, Partition: int32(p), Value: value}
		if !j.Waits {
			client.Produce(ctx, rec, failed.Promise())
		} else if err := client.ProduceSync(ctx, rec).FirstErr(); err != nil {
			return err
		}
	}
	return failed.Err() // waits for all acknowledgements
}

func (f *franz) consume(ctx context.Context, j *job) error {
	offsets := make(map[int32]kgo.Offset)
	for p := range int32(j.Partitions) {
		offsets[p] = kgo.NewOffset().AtStart()
	}
	client, err := f.client(
		kgo.FetchMaxWait(500*time.Millisecond), // the default of Kafka's own client; here it would be 5 s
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
			if done, err := j.got(int(rec.Partition), rec.Value); done || err != nil {
				return err
			}
		}
	}
}
