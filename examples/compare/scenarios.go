package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A scenario is a set of workloads and of the systems that run them, all configured alike.
type scenario struct {
	name       string // for -scenario
	caption    string
	unit       string // what the rows count; empty means "record"
	fsync, tls bool
	systems    []systemSpec
	workloads  func() []workload
	measure    func(ctx context.Context, c cluster, spec systemSpec, rows []workload, report reportFunc) error
	format     func(rs resultSet, s scenario) string
}

// A reportFunc reports the value of the system under test for one row of a table.
type reportFunc func(label string, value float64)

const (
	senderCount      = 128
	senderValueBytes = 1 << 10

	embedded       = "one process, function calls"
	embeddedNATS   = "one process; the client uses a pipe, and the servers use loopback TCP"
	kafkaProcesses = "a process for each broker, loopback TCP, Kafka's protocol"

	allSynced   = "every replica has fsynced it"
	kafkaSynced = allSynced + " (`flush.messages=1`)"
	natsSynced  = "the stream has fsynced it; with 3 brokers, two have fsynced it in their Raft logs (`sync_interval: always`)"
)

var (
	redisSpec  = systemSpec{"Redis", 1, "a process, loopback TCP, rueidis; a stream for each partition", "Redis has fsynced it (`appendfsync always`)", 0, newRedis}
	rabbitSpec = systemSpec{"RabbitMQ", 1, "a process, loopback TCP, amqp091-go; a quorum queue for each partition", "the node has fsynced its Raft log", 0, newRabbitMQ}
)

// scenarios are in the order of the output. Samsa has its default settings in all but the last.
var scenarios = []scenario{
	{
		name:    "senders",
		caption: "128 senders that each wait for one keyed record of 1 KiB, with an fsync before every acknowledgement",
		fsync:   true,
		systems: []systemSpec{
			{"limit", 3, "one process, one preallocated file for each broker", allSynced, 0, withNilError(newSyncedBaseline)},
			{"Samsa", 3, embedded, allSynced, 0, withNilError(newSamsa)},
			{"listener", 3, kafkaProcesses, allSynced, 0, newGoBrokerProcesses},
			{"NATS", 3, embeddedNATS, natsSynced, 0, withNilError(newNATS)},
			{"kfake", 1, kafkaProcesses, "the broker has fsynced it (`SyncWrites`)", 0, newGoBrokerProcesses},
			{"Kafka", 3, kafkaProcesses, kafkaSynced, 0, newKafka},
			redisSpec, rabbitSpec,
		},
		workloads: func() []workload {
			return slices.Concat(senderWorkloads("1 broker", 1), senderWorkloads("3 brokers", 3))
		},
		measure: measureRows, format: resultSet.formatScenario,
	},
	{
		name: "service",
		caption: "A service's whole loop on one broker: 128 senders wait for the fsync of keyed records of 1 KiB, which a handler receives and acknowledges. " +
			"On the busy host, they send 200 records per second to 24 partitions while four goroutines per core compute",
		fsync: true,
		systems: []systemSpec{
			{"limit", 1, "one preallocated file, and no handler", allSynced, 0, withNilError(newSyncedBaseline)},
			{"Samsa", 1, embedded, allSynced, 0, withNilError(newSamsa)},
			{"Samsa over TCP", 1, "a broker process, loopback TCP, Samsa's client", allSynced, 0, newSamsaProcesses},
			redisSpec, rabbitSpec,
		},
		workloads: serviceWorkloads,
		measure:   measureRows, format: resultSet.formatScenario,
	},
	{
		name:    "tls",
		caption: "Three broker processes with mutual TLS, records of 1 KiB, and an fsync before every acknowledgement",
		fsync:   true, tls: true,
		systems: []systemSpec{
			{"Samsa", 3, "a process for each broker, Samsa's client", allSynced, 0, newSamsaProcesses},
			{"NATS", 3, "a process for each server, nats.go", natsSynced, 0, newNATSProcesses},
			{"Kafka", 3, "a process for each broker, franz-go", kafkaSynced, 0, newKafka},
		},
		workloads: func() []workload {
			return append(senderWorkloads("128 senders", 3),
				workload{Name: "streaming, 12 partitions", Records: int(50_000 * runTime.Seconds()), ValueBytes: 1 << 10, Partitions: 12, Replicas: 3})
		},
		measure: measureRows, format: resultSet.formatScenario,
	},
	{
		name:    "handlers",
		caption: "Handlers that work through a backlog of keyed records of 100 B, on one embedded broker with its default settings",
		fsync:   true,
		systems: []systemSpec{
			{"Samsa", 1, "`handle.Run` on 6 partitions; keeps the order of each key", "", 0, withNilError(newSamsa)},
			{"NATS", 1, "a pull consumer on one stream, and a pool of workers; keeps no order, and does not fsync", "", 0, withNilError(newDefaultNATS)},
		},
		workloads: func() []workload {
			return []workload{
				handlerWorkload("16 workers, no work", 16, 0),
				handlerWorkload("16 workers, 10 ms of waiting", 16, 10*time.Millisecond),
				handlerWorkload("200 workers, 20 ms of waiting", 200, 20*time.Millisecond),
				handlerWorkload("2,000 workers, 100 ms of waiting", 2000, 100*time.Millisecond),
			}
		},
		measure: measureRows, format: resultSet.formatScenario,
	},
	{
		name:    chainScenario,
		caption: "Rides of 100 B through three handlers in a row, with an fsync at every step. A ride is acknowledged when it reaches the third handler",
		unit:    "ride",
		fsync:   true,
		systems: []systemSpec{
			{"Samsa", 3, "a `service.App` in each process; keeps the order of each key", "", 0, newChainApps},
			{"River", 1, "a PostgreSQL server, loopback TCP, pgx; one transaction completes a job and inserts the next; keeps no order", "", 0, newRiver},
		},
		workloads: func() []workload {
			return slices.Concat(chainWorkloads("1 instance", 1), chainWorkloads("3 instances", 3))
		},
		measure: measureRows, format: resultSet.formatScenario,
	},
	{
		name: "jobs",
		caption: "A work queue with 16 workers and jobs of 100 B, from the send to the end of the handler, with an fsync before every acknowledgement. " +
			"The rate of delayed jobs excludes their delay of 1 s",
		unit:  "job",
		fsync: true,
		systems: []systemSpec{
			{"Samsa", 1, "a `service.App` with an embedded broker", "", 0, newJobApp},
			{"Asynq", 1, "a Redis process (`appendfsync always`), loopback TCP; polls every 10 ms", "", 0, asynqPollingEvery(asynqPollInterval)},
			{"default Asynq", 1, "the same, but polls every second, and every 5 s for delayed jobs", "", 0, asynqPollingEvery(0)},
		},
		workloads: jobWorkloads,
		measure:   measureRows, format: resultSet.formatScenario,
	},
	{
		name:    "transactions",
		caption: "Transactions of records of 1 KiB over 3 partitions, with franz-go and three broker processes",
		unit:    "transaction",
		fsync:   true,
		systems: []systemSpec{
			{"listener", 3, kafkaProcesses, "every replica has fsynced its records and its verdict", 0, newGoBrokerProcesses},
			{"Kafka", 3, kafkaProcesses, "every replica has fsynced its records and its verdict (`log.flush.interval.messages=1`)", 0, newKafkaWithSyncedLogs},
			{"default Kafka", 3, kafkaProcesses, "every replica has its records and its verdict, without an fsync", 0, newDefaultKafka},
		},
		workloads: transactionWorkloads,
		measure:   measureRows, format: resultSet.formatScenario,
	},
	{
		name:    "share",
		caption: "Workers of a share group that accept a backlog of records of 100 B in 2 partitions, and wait for the confirmation after each poll, with franz-go",
		fsync:   true,
		systems: []systemSpec{
			{"listener", 3, kafkaProcesses, "every replica has fsynced its acknowledgement", 0, newGoBrokerProcesses},
			{"kfake", 1, kafkaProcesses, "the broker has its acknowledgement in memory", 0, newGoBrokerProcesses},
			{"Kafka", 3, kafkaProcesses, "every replica has fsynced its acknowledgement (`log.flush.interval.messages=1`)", 0, newShareKafka},
		},
		workloads: func() []workload {
			return slices.Concat(shareWorkloads("1 broker", 1), shareWorkloads("3 brokers", 3))
		},
		measure: measureRows, format: resultSet.formatScenario,
	},
	{
		name: "history",
		caption: "An event store with records of 200 B in 6 partitions. 128 senders of different keys each wait for the fsync of one record. " +
			"One reader loads the histories of random keys, and its acknowledgement is the end of a history",
		unit:  "call",
		fsync: true,
		systems: []systemSpec{
			{"Samsa", 3, embedded + "; a topic with `KeyHistory`, `SendIfUnchanged` and `History`", "every replica has fsynced its record", 0, withNilError(newSamsa)},
			{
				"NATS", 3, embeddedNATS + "; a subject for each key, `Nats-Expected-Last-Subject-Sequence`, and a batched direct get, which a lagging replica may serve",
				"the stream has fsynced its record; with 3 brokers, two have fsynced it in their Raft logs (`sync_interval: always`)", 0, withNilError(newNATS),
			},
		},
		workloads: func() []workload {
			return slices.Concat(historyWorkloads("1 broker", 1), historyWorkloads("3 brokers", 3))
		},
		measure: measureRows, format: resultSet.formatHistory,
	},
	{
		name:      unsyncedScenario,
		systems:   comparedSystems,
		workloads: func() []workload { return workloads },
		measure:   measureWorkloads, format: resultSet.formatTables,
	},
}

const chainScenario, unsyncedScenario = "chain", "unsynced"

// senderWorkloads returns a workload for each partition count of -partitions.
func senderWorkloads(prefix string, replicas int) []workload {
	var all []workload
	for _, n := range partitionCounts {
		name := fmt.Sprintf("%s, %d partitions", prefix, n)
		if n == 1 {
			name = strings.TrimSuffix(name, "s")
		}
		all = append(all, workload{Name: name, Senders: senderCount, ValueBytes: senderValueBytes, Partitions: n, Replicas: replicas})
	}
	return all
}

// handlerWorkload returns a workload whose backlog lasts for about -duration.
func handlerWorkload(name string, workers int, wait time.Duration) workload {
	w := workload{Name: name, Workers: workers, Wait: wait, ValueBytes: 100, Partitions: 6, Replicas: 1}
	w.Records = max(workers, int(cmp.Or(w.idealRate(), 150_000)*runTime.Seconds()))
	return w
}

// rows returns the workloads that -row selects.
func (s scenario) rows() []workload {
	return slices.DeleteFunc(slices.Clone(s.workloads()), func(w workload) bool { return !strings.Contains(w.Name, *rowFilter) })
}

// rowsWith returns the selected workloads that have the given replica count.
func (s scenario) rowsWith(replicas int) []workload {
	return slices.DeleteFunc(s.rows(), func(w workload) bool { return w.Replicas != replicas })
}

func findScenario(name string) (scenario, error) {
	for _, s := range scenarios {
		if s.name == name {
			return s, nil
		}
	}
	return scenario{}, fmt.Errorf("-scenario: there is no scenario %q", name)
}

// selects reports whether a flag's list of names is empty or contains name.
func selects(list, name string) bool {
	return list == "" || slices.Contains(strings.Split(list, ","), name)
}

// A countList is the value of a flag that lists positive numbers, with commas.
type countList []int

func (l *countList) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint([]int(*l)), "[]"), " ", ",")
}

func (l *countList) Set(text string) error {
	*l = nil
	for field := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(field)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is not a positive number", field)
		}
		*l = append(*l, n)
	}
	return nil
}
