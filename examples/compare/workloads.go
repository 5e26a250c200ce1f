package main

import "context"

// rows are the lines of the first table.
var rows = []row{
	{Name: "1 KiB, 1 partition", Records: 100_000, Bytes: 1 << 10, Partitions: 1, Copies: 1},
	{Name: "1 KiB, 12 partitions", Records: 100_000, Bytes: 1 << 10, Partitions: 12, Copies: 1},
	{Name: "100 B, 12 partitions", Records: 300_000, Bytes: 100, Partitions: 12, Copies: 1},
	{Name: "1 KiB, one at a time", Records: 10_000, Bytes: 1 << 10, Partitions: 1, Copies: 1, Waits: true},
	{Name: "1 KiB, 12 partitions, one after the other", Records: 100_000, Bytes: 1 << 10, Partitions: 12, Copies: 1, Apart: true},
	{Name: "1 KiB, 3 partitions, 3 copies", Records: 50_000, Bytes: 1 << 10, Partitions: 3, Copies: 3},
	{Name: "1 KiB, one at a time, 3 copies", Records: 3_000, Bytes: 1 << 10, Partitions: 1, Copies: 3, Waits: true},
}

// A contender is one column of the first table.
type contender struct {
	name      string
	maxCopies int
	where     string // the processes, and how they are connected
	promise   string // when a record counts as sent
	warmUp    int    // records that it gets before its first row
	open      func(ctx context.Context, dir string, copies int) (contestant, error)
}

// A new JVM compiles while it runs. After this many records of 1 KiB, Kafka's broker needs a third of the processor time
// for a record that it needs at first, and more records change little. Three brokers get half of it, which takes them
// longer. Programs in Go are compiled before.
const kafkaWarmUp = 800_000

// contestants are the columns of the first table. All write to the page cache of one disk, and none
// waits for an fsync.
var contestants = []contender{
	{"limit", 3, "one process", "all copies are written", 0, simple(newLimit)},
	{"Samsa", 3, "one process, function calls", "all copies are written", 0, simple(newSamsa)},
	{"listener", 3, "a process for each broker, loopback TCP, Kafka's protocol", "all copies are written", 0, newGoServers},
	{"NATS", 3, "one process; the client uses a pipe, and the servers use loopback TCP",
		"the copy is written; with 3 copies, two servers have the record", 0, simple(newNATS)},
	{"kfake", 1, "a process for the broker, loopback TCP, Kafka's protocol", "the copy is written", 0, newGoServers},
	{"Kafka", 3, "a process for each broker, loopback TCP, Kafka's protocol", "all copies are written", kafkaWarmUp, newKafka},
}

func simple(open func(dir string, copies int) contestant) func(context.Context, string, int) (contestant, error) {
	return func(_ context.Context, dir string, copies int) (contestant, error) { return open(dir, copies), nil }
}
