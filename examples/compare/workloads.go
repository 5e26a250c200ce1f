package main

import "context"

// workloads are the rows of the unsynced scenario.
var workloads = []workload{
	{Name: "1 KiB, 1 partition", Records: 100_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 1},
	{Name: "1 KiB, 12 partitions", Records: 100_000, ValueBytes: 1 << 10, Partitions: 12, Replicas: 1},
	{Name: "100 B, 12 partitions", Records: 300_000, ValueBytes: 100, Partitions: 12, Replicas: 1},
	{Name: "1 KiB, one at a time", Records: 10_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 1, Synchronous: true},
	{Name: "1 KiB, 12 partitions, one after the other", Records: 100_000, ValueBytes: 1 << 10, Partitions: 12, Replicas: 1, SeparatePhases: true},
	{Name: "1 KiB, 3 partitions, 3 copies", Records: 50_000, ValueBytes: 1 << 10, Partitions: 3, Replicas: 3},
	{Name: "1 KiB, one at a time, 3 copies", Records: 3_000, ValueBytes: 1 << 10, Partitions: 1, Replicas: 3, Synchronous: true},
}

// A systemSpec describes a system and how to construct it.
type systemSpec struct {
	name          string
	maxReplicas   int
	deployment    string // the system's processes and how they communicate
	ackCondition  string // the condition for acknowledging a record
	warmUpRecords int    // number of records to send before the first workload of the unsynced scenario
	open          func(ctx context.Context, s setup) (cluster, error)
}

// kafkaWarmUpRecords is the number of 1 KiB records that warm up the JVM's just-in-time compiler.
// After this many, Kafka's broker needs a third of its initial CPU time per record, and further
// records make little difference. A cluster of three brokers gets half as many, which still takes
// longer. The Go systems are compiled ahead of time and need no such warm-up.
const kafkaWarmUpRecords = 800_000

// comparedSystems are the columns of the unsynced scenario. All of them write to the page cache of
// the same disk, and none waits for fsync.
var comparedSystems = []systemSpec{
	{"limit", 3, "one process", "all copies are written", 0, withNilError(newBaseline)},
	{"Samsa", 3, embedded, "all copies are written", 0, withNilError(newSamsa)},
	{"listener", 3, kafkaProcesses, "all copies are written", 0, newGoBrokerProcesses},
	{"NATS", 3, embeddedNATS, "the copy is written; with 3 copies, two servers have the record", 0, withNilError(newNATS)},
	{"kfake", 1, "a process for the broker, loopback TCP, Kafka's protocol", "the copy is written", 0, newGoBrokerProcesses},
	{"Kafka", 3, kafkaProcesses, "all copies are written", kafkaWarmUpRecords, newKafka},
}

// withNilError adapts a constructor that cannot fail to the signature of systemSpec.open.
func withNilError(open func(setup) cluster) func(context.Context, setup) (cluster, error) {
	return func(_ context.Context, s setup) (cluster, error) { return open(s), nil }
}
