package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

const scalingBenchmarkName = "growth"

// scalingSizes are the columns of the scaling table.
var scalingSizes = []int{1, 10, 100, 1000}

// A scalingSetup prepares a broker for size n. It returns a function that sends and consumes one
// record, and the number of consumers to which each such record is delivered.
type scalingSetup func(ctx context.Context, client *samsa.Client, n int) (roundTrip func(context.Context) error, deliveries int, err error)

// scalingCases are the rows of the scaling table, which shows how Samsa scales. The CPU time per
// delivery should be constant within a row. If it is not, some operation's cost depends on that
// row's size parameter.
var scalingCases = []struct {
	name   string
	onDisk bool // if false, use memory, because creating files would dominate the measurement
	setUp  scalingSetup
}{
	{"partitions of one consumer", false, setUpPartitions},
	{"groups that read each record", false, setUpGroups},
	{"producers that take turns", false, setUpProducers},
	{"thousands of older records", true, setUpConsumedBacklog},
}

// measureScaling measures the combined CPU time of producer, broker and consumer for every case and
// size, sending one record at a time.
func measureScaling(ctx context.Context, dir string, report func(label string, value float64)) error {
	for _, g := range scalingCases {
		for _, n := range scalingSizes {
			if *short && n > 10 {
				break
			}
			var cfg samsa.Config
			if g.onDisk {
				cfg.Dir = filepath.Join(dir, fmt.Sprint(n))
			}
			micros, err := cpuPerDelivery(ctx, cfg, g.setUp, n)
			if err != nil {
				return fmt.Errorf("%d %s: %w", n, g.name, err)
			}
			report(scalingRowLabel(g.name, n), micros)
		}
	}
	return nil
}

func scalingRowLabel(name string, n int) string { return fmt.Sprintf("%d %s", n, name) }

// cpuPerDelivery runs one case at size n on a new broker, and returns the CPU time per delivery in
// microseconds.
func cpuPerDelivery(ctx context.Context, cfg samsa.Config, setUp scalingSetup, n int) (micros float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cfg.InMemory = cfg.Dir == ""
	broker, err := samsa.Open(ctx, cfg)
	if err != nil {
		return 0, err
	}
	defer func() { _ = broker.Close() }() // This also closes the producers and consumers.
	roundTrip, deliveries, err := setUp(ctx, broker.Client(), n)
	if err != nil {
		return 0, err
	}
	records := max(5000/deliveries, 20)
	if *short {
		records = 10
	}
	began := cpuTime()
	for range records {
		if err := roundTrip(ctx); err != nil {
			return 0, err
		}
	}
	return float64((cpuTime() - began).Nanoseconds()) / 1e3 / float64(records*deliveries), nil
}

// A topicClients holds the producers and consumers of one topic.
type topicClients struct {
	producers []*samsa.Producer
	consumers []*samsa.Consumer
}

// newTopicClients creates a topic, its producers, and one consumer per group. If groups is 0, it
// creates a single groupless consumer of all partitions.
func newTopicClients(ctx context.Context, client *samsa.Client, partitions, groups, producers int) (*topicClients, error) {
	err := client.CreateTopic(ctx, samsa.TopicConfig{
		Name: "t", Partitions: partitions, Durability: samsa.Unsynced, SegmentBytes: 1 << 20,
	})
	if err != nil {
		return nil, err
	}
	pipe := &topicClients{}
	for range producers {
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		if err != nil {
			return nil, err
		}
		pipe.producers = append(pipe.producers, producer)
	}
	configs := []samsa.ConsumerConfig{{Partitions: partitionsOf("t", partitions)}}
	if groups > 0 {
		configs = nil
	}
	for i := range groups {
		// Disable automatic commits, whose cost is per second rather than per record.
		configs = append(configs, samsa.ConsumerConfig{Group: fmt.Sprint("group", i), Topics: []string{"t"}, Manual: true})
	}
	for _, cfg := range configs {
		consumer, err := client.NewConsumer(cfg)
		if err != nil {
			return nil, err
		}
		pipe.consumers = append(pipe.consumers, consumer)
	}
	return pipe, nil
}

var hundredBytes = make([]byte, 100)

// roundTrip sends one record and reads it with every consumer.
func (pipe *topicClients) roundTrip(ctx context.Context, producer, partition int) error {
	sent, err := pipe.producers[producer].Send(ctx, samsa.Record{
		Topic: "t", Partition: samsa.PartitionID(partition), Value: hundredBytes,
	})
	if err != nil {
		return err
	}
	for _, consumer := range pipe.consumers {
		got, err := consumer.Poll(ctx, 1)
		if err != nil {
			return err
		}
		if got[0].Partition != sent.Partition || got[0].Offset != sent.Offset {
			return fmt.Errorf("sent offset %d of partition %d, but read %d of %d",
				sent.Offset, sent.Partition, got[0].Offset, got[0].Partition)
		}
	}
	return nil
}

func setUpPartitions(ctx context.Context, client *samsa.Client, n int) (func(context.Context) error, int, error) {
	pipe, err := newTopicClients(ctx, client, n, 0, 1)
	for p := 0; p < n && err == nil; p++ {
		err = pipe.roundTrip(ctx, 0, p) // A partition's first record costs more, so send it before measuring.
	}
	return func(ctx context.Context) error { return pipe.roundTrip(ctx, 0, rand.IntN(n)) }, 1, err
}

func setUpGroups(ctx context.Context, client *samsa.Client, n int) (func(context.Context) error, int, error) {
	pipe, err := newTopicClients(ctx, client, 1, n, 1)
	if err == nil {
		err = pipe.roundTrip(ctx, 0, 0) // Wait until every group has been assigned the partition.
	}
	return func(ctx context.Context) error { return pipe.roundTrip(ctx, 0, 0) }, n, err
}

func setUpProducers(ctx context.Context, client *samsa.Client, n int) (func(context.Context) error, int, error) {
	pipe, err := newTopicClients(ctx, client, 1, 0, n)
	for i := 0; i < n && err == nil; i++ {
		err = pipe.roundTrip(ctx, i, 0)
	}
	turn := 0
	return func(ctx context.Context) error {
		turn++
		return pipe.roundTrip(ctx, turn%n, 0)
	}, 1, err
}

// setUpConsumedBacklog writes n thousand records and consumes them, so that the consumer is at the
// end of the log when the measurement starts.
func setUpConsumedBacklog(ctx context.Context, client *samsa.Client, n int) (func(context.Context) error, int, error) {
	pipe, err := newTopicClients(ctx, client, 1, 0, 1)
	if err != nil {
		return nil, 0, err
	}
	for range n * 1000 {
		pipe.producers[0].SendAsync(ctx, samsa.Record{Topic: "t", Value: hundredBytes}, nil)
	}
	if err := pipe.producers[0].Flush(ctx); err != nil {
		return nil, 0, err
	}
	for left := n * 1000; left > 0; {
		got, err := pipe.consumers[0].Poll(ctx, left)
		if err != nil {
			return nil, 0, err
		}
		left -= len(got)
	}
	return func(ctx context.Context) error { return pipe.roundTrip(ctx, 0, 0) }, 1, nil
}

// scalingTable formats the scaling measurements as a Markdown table. Each row has the median for
// each size, and the ratio of the last median to the first.
func (rs resultSet) scalingTable() string {
	var b strings.Builder
	b.WriteString("Processor time of Samsa for one record, sent and read one at a time, in µs. " +
		"It should stay the same within a row.\n\n| |")
	for _, n := range scalingSizes {
		fmt.Fprintf(&b, " %d |", n)
	}
	fmt.Fprintf(&b, " last / first |\n|---|%s---|\n", strings.Repeat("---|", len(scalingSizes)))
	for _, g := range scalingCases {
		fmt.Fprintf(&b, "| %s |", g.name)
		var first, last float64
		for _, n := range scalingSizes {
			value := rs.median(scalingRowLabel(g.name, n), scalingBenchmarkName)
			fmt.Fprintf(&b, " %s |", formatNumber(value))
			if value > 0 {
				last = value
			}
			if first == 0 {
				first = value
			}
		}
		fmt.Fprintf(&b, " %s |\n", formatRatio(last, first))
	}
	return b.String()
}
