package main

import "context"

// workloads are the rows of the throughput table.
var workloads = []workload{
	{Name: "1 KiB, 1 partition", Records: 100_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 1},
	{Name: "1 KiB, 12 partitions", Records: 100_000, ValueBytes: 1 << 10, Partitions: 12, Replicas: 1},
	{Name: "100 B, 12 partitions", Records: 300_000, ValueBytes: 100, Partitions: 12, Replicas: 1},
	{Name: "1 KiB, one at a time", Records: 10_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 1, Synchronous: true},
	{Name: "1 KiB, 12 partitions, one after the other", Records: 100_000, ValueBytes: 1 << 10, Partitions: 12, Replicas: 1, SeparatePhases: true},
	{Name: "1 KiB, 3 partitions, 3 copies", Records: 50_000, ValueBytes: 1 << 10, Partitions: 3, Replicas: 3},
	{Name: "1 KiB, one at a time, 3 copies", Records: 3_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 3, Synchronous: true},
}

// A contestantSpec describes a contestant and how to construct it.
type contestantSpec struct {
	name          string
	maxReplicas   int
	deployment    string // the contestant's processes and how they communicate
	ackCondition  string // the condition for acknowledging a record
	warmUpRecords int    // number of records to send before the first workload
	open          func(ctx context.Context, dir string, replicas int) (contestant, error)
}

// kafkaWarmUp is the number of 1 KiB records that warm up the JVM's just-in-time compiler. After
// this many, Kafka's broker needs a third of its initial CPU time per record, and further records
// make little difference. A cluster of three brokers gets half as many, which still takes longer.
// The Go contestants are compiled ahead of time and need no such warm-up.
const kafkaWarmUp = 800_000

// contestants are the columns of the throughput table. All of them write to the page cache of the
// same disk, and none waits for fsync.
var contestants = []contestantSpec{
	{"limit", 3, "one process", "all copies are written", 0, infallible(newBaseline)},
	{"Samsa", 3, "one process, function calls", "all copies are written", 0, infallible(newSamsa)},
	{"listener", 3, "a process for each broker, loopback TCP, Kafka's protocol", "all copies are written", 0, newGoBrokers},
	{"NATS", 3, "one process; the client uses a pipe, and the servers use loopback TCP",
		"the copy is written; with 3 copies, two servers have the record", 0, infallible(newNATS)},
	{"kfake", 1, "a process for the broker, loopback TCP, Kafka's protocol", "the copy is written", 0, newGoBrokers},
	{"Kafka", 3, "a process for each broker, loopback TCP, Kafka's protocol", "all copies are written", kafkaWarmUp, newKafka},
}

// infallible adapts a constructor that cannot fail to the signature of contestantSpec.open.
func infallible(open func(dir string, replicas int) contestant) func(context.Context, string, int) (contestant, error) {
	return func(_ context.Context, dir string, replicas int) (contestant, error) { return open(dir, replicas), nil }
}
