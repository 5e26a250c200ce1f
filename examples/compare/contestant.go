package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// A cluster is one of the compared systems. The harness calls start once. For each run, it then
// calls createTopic, sends records, and calls consume.
type cluster interface {
	// start starts the brokers in an empty directory.
	start(ctx context.Context) error
	// createTopic creates the run's topic.
	createTopic(ctx context.Context, j *workloadRun) error
	// consume reads the topic from the beginning and passes each record to j.verifyNextRecord.
	consume(ctx context.Context, j *workloadRun) error
	// stop stops the brokers and releases their resources.
	stop() error
}

// A systemUnderTest is a cluster that one goroutine can send a stream of records to, usually while
// consume is running.
type systemUnderTest interface {
	cluster
	// produce sends the run's records and returns once all are acknowledged.
	produce(ctx context.Context, j *workloadRun) error
}

// A setup is the configuration that all systems of a scenario share.
type setup struct {
	dir      string
	replicas int  // also the number of brokers
	fsync    bool // records are fsynced before they are acknowledged
	tls      bool // all connections use mutual TLS, with the certificates in dir
}

// Producer settings for every system that supports them. NATS supports neither.
const (
	batchBytes  = 512 << 10 // maximum size of a batch
	bufferBytes = 32 << 20  // maximum total size of unacknowledged records
)

// A workload specifies how many records of what size are sent, and how. It corresponds to a row of
// the results table.
type workload struct {
	Name           string
	Records        int
	ValueBytes     int // size of each value
	Partitions     int
	Replicas       int
	Synchronous    bool // the producer waits for each acknowledgement before it sends the next record
	SeparatePhases bool // the consumer starts after the producer has finished, and each is timed separately

	Senders int           // if positive, this many goroutines send keyed records for -duration (senders.go)
	Workers int           // if positive, this many goroutines handle keyed records (handlers.go)
	Wait    time.Duration // how long a worker waits for each record

	Service        bool // handlers run while the senders do (service.go)
	Rate           int  // if positive, the senders together send this many records per second
	BusyGoroutines int  // number of goroutines that compute in the senders' process

	Jobs jobKind // if set, the records of a Service are jobs (jobs.go)

	Transactors int // if positive, this many producers commit transactions of Records records for -duration (transactions.go)

	ShareWorkers int // if positive, this many clients of a share group accept a backlog (share.go)
	MaxRecords   int // if positive, the strict limit of one fetch of theirs

	Keys        int  // if positive, the topic is an event store with this many keys (history.go)
	Conditional bool // each send requires that its key is unchanged since the previous one
}

// A workloadRun is one run of a workload on one system.
type workloadRun struct {
	workload
	topic                 string
	values                [][]byte
	oneRecordPerPartition bool            // if set, records yields only one record per partition
	sentPerPartition      []int           // number of records sent, per partition
	nextToRead            []int           // index of the next expected record, per partition
	unreadRecords         atomic.Int64    // number of records still to be read
	ackLatencies          []time.Duration // latency of each send, if the workload is synchronous
	keyed                 *keyedRecords   // nil unless the workload has Senders, Workers, Transactors or Keys
}

// distinctValues is the number of different record values in a run.
const distinctValues = 1021

func newWorkloadRun(w workload, topic string) *workloadRun {
	j := &workloadRun{workload: w, topic: topic, sentPerPartition: make([]int, w.Partitions), nextToRead: make([]int, w.Partitions), values: make([][]byte, distinctValues)}
	j.unreadRecords.Store(int64(w.Records))
	random := rand.NewChaCha8([32]byte{})
	for i := range j.values {
		j.values[i] = make([]byte, w.ValueBytes)
		_, _ = random.Read(j.values[i])
		binary.BigEndian.PutUint32(j.values[i], uint32(i))
	}
	return j
}

// value returns the value of the n-th record of a partition.
func (j *workloadRun) value(partition, n int) []byte {
	return j.values[(partition*7+n)%distinctValues]
}

// records yields the partition and value of each record, in send order. It moves on to the next
// partition after every 64 KiB.
func (j *workloadRun) records() iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		sent, records, runLength := j.sentPerPartition, j.Records, max(1, 64<<10/j.ValueBytes)
		if j.oneRecordPerPartition {
			records, runLength = j.Partitions, 1
		}
		for i := range records {
			p := i / runLength % j.Partitions
			var began time.Time
			// Time only synchronous sends: reading the clock would take a tenth of an
			// asynchronous run.
			if j.Synchronous {
				began = time.Now()
			}
			if !yield(p, j.value(p, sent[p])) {
				return
			}
			if j.Synchronous {
				j.ackLatencies = append(j.ackLatencies, time.Since(began))
			}
			sent[p]++
		}
	}
}

// warmUpPartitions sends one record to each partition before timing starts, because the first write
// may have to create files.
func (j *workloadRun) warmUpPartitions(ctx context.Context, c systemUnderTest) error {
	j.oneRecordPerPartition = true
	err := c.produce(ctx, j)
	j.oneRecordPerPartition, j.ackLatencies = false, nil
	j.unreadRecords.Add(int64(j.Partitions))
	return err
}

// p99AckMillis returns the 99th percentile of the acknowledgement latency, in milliseconds.
func (j *workloadRun) p99AckMillis() float64 {
	slices.Sort(j.ackLatencies)
	return float64(j.ackLatencies[len(j.ackLatencies)*99/100]) / float64(time.Millisecond)
}

// verifyNextRecord checks that value is exactly the next expected record of the partition, and
// reports whether all of the run's records have been read. It may be called concurrently for
// different partitions.
func (j *workloadRun) verifyNextRecord(partition int, value []byte) (done bool, err error) {
	if j.keyed != nil {
		return j.keyed.verifyInOrder(partition, value)
	}
	n := j.nextToRead[partition]
	if !bytes.Equal(value, j.value(partition, n)) {
		return false, fmt.Errorf("partition %d: record %d is missing, out of order or damaged", partition, n)
	}
	j.nextToRead[partition]++
	return j.unreadRecords.Add(-1) == 0, nil
}
