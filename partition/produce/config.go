package produce

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const defaultBatchBytes = 512 << 10

// A Config configures a producer. The zero value is valid: the producer waits for all in-sync
// replicas, and does not linger to fill a batch.
type Config struct {
	// Acks selects when a record is acknowledged.
	//
	// Zero is AcksAll: once the record is committed, as defined by the topic's Durability.
	Acks partition.Acks

	// Linger is how long the first record for an idle partition waits for more records to batch
	// with. Regardless of Linger, records accumulate while a batch is in flight.
	//
	// Zero means no waiting.
	Linger time.Duration

	// BatchBytes is the uncompressed size at which a batch is full. A larger record is sent in a
	// batch by itself, up to the topic's MaxBatchBytes.
	//
	// Zero means 512 KiB, or 32 KiB for a topic with KeyHistory.
	BatchBytes int

	// BufferBytes limits the memory of the records that are queued or in flight, over all
	// partitions. At the limit, sends block until space is available. On a slow link the effective
	// limit is lower, so that the buffered records arrive within DeliveryTimeout.
	//
	// Zero means 32 MiB.
	BufferBytes int

	// DeliveryTimeout limits the time to deliver a batch, including retries, measured from its
	// first record.
	//
	// Zero means 30 s.
	DeliveryTimeout time.Duration

	// AttemptTimeout is the timeout of a batch's first attempt, and limits how long the leader
	// waits for the in-sync replicas. It doubles for each retry after a timeout. It should exceed
	// the time that a leader waits for a lagging replica, or batches are resent needlessly.
	// While the leader responds quickly, a first attempt gets at most three quarters of
	// DeliveryTimeout, so that a lost request can be retried.
	//
	// Zero means 15 s.
	AttemptTimeout time.Duration

	// Compression is the codec for batches. A batch that would not shrink is sent uncompressed.
	//
	// Zero means no compression.
	Compression log.Compression

	// Partitioner chooses a record's partition. Records that it leaves unassigned go to one
	// "sticky" partition until that partition's batch is full or dispatched, and then to the next.
	// Partitions that the metadata shows as unavailable are skipped, unless all are.
	//
	// Nil means partition.ByKey, which uses the topic's KeyHash.
	Partitioner partition.Partitioner

	// First, modulo the number of partitions, is the initial sticky partition of each topic. It
	// should be random, or all short-lived producers would write to the same partition.
	//
	// Zero means partition 0.
	First uint32

	// AllowDuplicates disables idempotence, so a retried batch may be written twice. Idempotence is
	// also disabled if Acks is not AcksAll.
	AllowDuplicates bool

	// Dispatch lets one goroutine send the batches of many partitions.
	//
	// Nil gives each partition its own sender, as transactions need.
	Dispatch DispatchCluster

	// Counts accumulates the producer's statistics. Several producers may share it.
	//
	// Nil means that the producer allocates its own.
	Counts *Counts

	// Logger receives rate-limited messages about timed-out batches and about failed sends that
	// have no Receiver.
	//
	// Nil disables logging.
	Logger *slog.Logger
}

// producerIDSource returns a generator of random producer IDs, or nil if idempotence is disabled.
func (c Config) producerIDSource() func() int64 {
	if c.Acks != partition.AcksAll || c.AllowDuplicates {
		return nil
	}
	return func() int64 { return 1 + rand.Int64N(math.MaxInt64) }
}

func (c Config) withDefaults() Config {
	if c.BatchBytes == 0 {
		c.BatchBytes = defaultBatchBytes
	}
	if c.BufferBytes == 0 {
		c.BufferBytes = 32 << 20
	}
	if c.DeliveryTimeout == 0 {
		c.DeliveryTimeout = 30 * time.Second
	}
	if c.AttemptTimeout == 0 {
		c.AttemptTimeout = 15 * time.Second
	}
	if c.Partitioner == nil {
		c.Partitioner = partition.ByKey
	}
	if c.Counts == nil {
		c.Counts = new(Counts)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Lower bounds for the settings. They catch a forgotten unit, such as 30 for 30 seconds or 32 for
// 32 MiB.
const (
	minTimeout     = time.Millisecond
	minLinger      = time.Microsecond
	minBufferBytes = 256 // the smallest TopicConfig.MaxBatchBytes
)

// validate checks a config whose defaults have been applied, and reports all problems in one error.
func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Acks < partition.AcksAll || c.Acks > partition.AcksNone {
		bad("Acks has no level %d", c.Acks)
	}
	if c.Linger != 0 && c.Linger < minLinger {
		bad("Linger is %v; it must be %v or more, or zero", c.Linger, minLinger)
	}
	if c.DeliveryTimeout < minTimeout {
		bad("DeliveryTimeout is %v; it must be %v or more", c.DeliveryTimeout, minTimeout)
	}
	if c.AttemptTimeout < minTimeout {
		bad("AttemptTimeout is %v; it must be %v or more", c.AttemptTimeout, minTimeout)
	}
	if c.BatchBytes < 1 {
		bad("BatchBytes is %d; it must be 1 or more", c.BatchBytes)
	}
	if c.BufferBytes < minBufferBytes {
		bad("BufferBytes is %d; it must be %d or more", c.BufferBytes, minBufferBytes)
	}
	if err := c.Compression.Check(); err != nil {
		bad("Compression: %w: %w", partition.Unsupported, err)
	}
	if len(errs) > 0 {
		return fmt.Errorf("bad ProducerConfig: %w", errors.Join(errs...))
	}
	return nil
}
