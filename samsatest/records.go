package samsatest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/samsalog/samsa"
)

// A Record is the content of a record, without its position and time. Unlike a [samsa.Record], it
// can be compared with a literal by reflect.DeepEqual or require.Equal, and prints as text.
type Record struct {
	Key       string // empty means no key
	Value     string
	Tombstone bool              // the record has no value
	Headers   map[string]string // nil if there are none; the values of a repeated key are joined with ", "
}

func contentOf(rec samsa.Record) Record {
	r := Record{Key: string(rec.Key), Value: string(rec.Value), Tombstone: rec.Value == nil}
	if len(rec.Headers) > 0 {
		r.Headers = make(map[string]string)
	}
	for _, h := range rec.Headers {
		if earlier, repeated := r.Headers[h.Key]; repeated {
			r.Headers[h.Key] = earlier + ", " + string(h.Value)
		} else {
			r.Headers[h.Key] = string(h.Value)
		}
	}
	return r
}

func (r Record) forTopic(topic string) samsa.Record {
	rec := samsa.Record{Topic: topic}
	if r.Key != "" {
		rec.Key = []byte(r.Key)
	}
	if !r.Tombstone {
		rec.Value = []byte(r.Value)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Headers)) {
		rec.Headers = append(rec.Headers, samsa.Header{Key: key, Value: []byte(r.Headers[key])})
	}
	return rec
}

// Seed sends records to a topic, and waits until they are stored. It does not trigger
// [Cluster.FailNextSend].
func (c *Cluster) Seed(t testing.TB, topic string, recs ...Record) {
	t.Helper()
	k, end := c.begin(t, "Seed(%q)", topic)
	defer end()
	k.seedRecords(topic, nil, recs)
}

// SeedPartitioned is like [Cluster.Seed] for a service that has its own partitioner, as the tables of goka and the
// default producers of sarama and kafka-go do. partitionOf returns the partition of a key, from 0 to partitions-1. It is
// not called for a record without a key.
func (c *Cluster) SeedPartitioned(t testing.TB, topic string, partitionOf func(key []byte, partitions int) int, recs ...Record) {
	t.Helper()
	k, end := c.begin(t, "SeedPartitioned(%q)", topic)
	defer end()
	if partitionOf == nil {
		k.must(errors.New("partitionOf is nil; give the function of the service, or use Seed"))
	}
	k.seedRecords(topic, keyPartitioner(partitionOf), recs)
}

type keyPartitioner func(key []byte, partitions int) int

// Partition implements [samsa.Partitioner].
func (f keyPartitioner) Partition(key []byte, partitions int) (samsa.PartitionID, bool) {
	if key == nil {
		return 0, false
	}
	return samsa.PartitionID(f(key, partitions)), true
}

func (k *call) seedRecords(topic string, partitioner samsa.Partitioner, recs []Record) {
	k.t.Helper()
	all := make([]samsa.Record, len(recs))
	for i, r := range recs {
		if r.Tombstone && r.Value != "" {
			k.must(fmt.Errorf("record %d is a tombstone and has a value; set only one of them", i))
		}
		all[i] = r.forTopic(topic)
	}
	k.seedWith(topic, partitioner, func(p *samsa.Producer) error {
		_, err := p.SendAll(k.ctx, all)
		return err
	})
}

// SeedValues is like [Cluster.Seed] for the values of a typed topic. The records have no key.
func SeedValues[T any](t testing.TB, c *Cluster, topic samsa.TypedTopic[T], values ...T) {
	t.Helper()
	k, end := c.begin(t, "SeedValues(%q)", topic.Name)
	defer end()
	if topic.Encode == nil {
		k.must(errors.New("the topic has no Encode function; set it, or use samsa.JSON"))
	}
	k.seed(topic.Name, func(p *samsa.Producer) error {
		for _, v := range values {
			if _, err := topic.Send(k.ctx, p, nil, v); err != nil {
				return err
			}
		}
		return nil
	})
}

func (k *call) seed(topic string, send func(*samsa.Producer) error) {
	k.t.Helper()
	k.seedWith(topic, nil, send)
}

// seedWith is like seed, with the topic's own hash only if partitioner is nil.
func (k *call) seedWith(topic string, partitioner samsa.Partitioner, send func(*samsa.Producer) error) {
	k.t.Helper()
	k.cluster.exploration.noteInput()
	k.requireTopic(topic)
	p, err := k.client.NewProducer(samsa.ProducerConfig{Partitioner: partitioner})
	k.must(err)
	k.must(errors.Join(send(p), p.Close()))
}

// Collect waits until a topic has at least n records, and returns all of them, ordered by partition
// and then by offset. If n is 0, it returns the current ones, or nil. To be sure that no more will
// follow, call [Cluster.WaitIdle] first. Like a consumer, it skips aborted records, and does not read
// past an open transaction.
func (c *Cluster) Collect(t testing.TB, topic string, n int) []Record {
	t.Helper()
	k, end := c.begin(t, "Collect(%q, %d)", topic, n)
	defer end()
	var all []Record
	for _, rec := range k.collect(topic, n) {
		all = append(all, contentOf(rec))
	}
	return all
}

// CollectValues is like [Cluster.Collect] for the values of a typed topic. A tombstone yields the
// zero value. The test fails if a record cannot be decoded.
func CollectValues[T any](t testing.TB, c *Cluster, topic samsa.TypedTopic[T], n int) []T {
	t.Helper()
	k, end := c.begin(t, "CollectValues(%q, %d)", topic.Name, n)
	defer end()
	return collectValues(k, topic, n)
}

func collectValues[T any](k *call, topic samsa.TypedTopic[T], n int) []T {
	k.t.Helper()
	if topic.Decode == nil {
		k.must(errors.New("the topic has no Decode function; set it, or use samsa.JSON"))
	}
	var all []T
	for _, rec := range k.collect(topic.Name, n) {
		m, err := topic.Message(rec)
		if err != nil {
			k.must(fmt.Errorf("%w; its value is %#.200q", err, rec.Value))
		}
		all = append(all, m.Value)
	}
	return all
}

func (k *call) collect(topic string, n int) (recs []samsa.Record) {
	k.t.Helper()
	if n < 0 {
		k.must(errors.New("the number of records is negative; give 0 for the current ones"))
	}
	k.requireTopic(topic)
	k.poll(func() (err error) {
		if recs, err = readTopic(k.ctx, k.client, topic); err != nil || len(recs) >= n {
			return err
		}
		if err := k.checkTopicWaits(); errors.As(err, new(finalError)) {
			return err
		}
		return fmt.Errorf("the topic has %s", countRecords(len(recs)))
	})
	return recs
}

// readTopic returns the records that a consumer can read now, ordered by partition and then by offset.
func readTopic(ctx context.Context, client *samsa.Client, name string) (all []samsa.Record, _ error) {
	topic, err := routerOf(client).Find(ctx, name)
	if err != nil {
		return nil, err
	}
	for n := range topic.Partitions {
		recs, err := readPartition(ctx, client, name, samsa.PartitionID(n))
		if err != nil {
			return nil, err
		}
		all = append(all, recs...)
	}
	return all, nil
}

func readPartition(ctx context.Context, client *samsa.Client, topic string, n samsa.PartitionID) (recs []samsa.Record, _ error) {
	_, info, err := routerOf(client).LeaderInfo(ctx, topic, n)
	if err != nil {
		return nil, err
	}
	for rec, err := range client.Topic(topic).Partition(n).Range(ctx, info.Start, info.Stable()) {
		if err != nil {
			return nil, err
		}
		recs = append(recs, rec)
	}
	return recs, nil
}
