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

// A Config says how a producer gathers and sends. The zero value is safe and
// complete: it waits for every in-sync replica, and never waits to fill a batch.
type Config struct {
	// Acks says when a record counts as sent.
	//
	// Zero is AcksAll: committed, as the topic's durability has it.
	Acks partition.Acks

	// Linger is how long the first record for an idle partition waits for company.
	// A partition with a batch on its way gathers the next meanwhile in any case.
	//
	// Zero means not at all.
	Linger time.Duration

	// BatchBytes is the size at which a batch is full, before it is compressed. A
	// larger record travels alone; the topic's MaxBatchBytes is the limit to that.
	//
	// Zero means 512 KiB.
	BatchBytes int

	// BufferBytes bounds what waits to be sent or answered, over all partitions.
	// Above it a send call blocks until there is room. Over a slow link fewer bytes may
	// wait, so that they arrive within DeliveryTimeout.
	//
	// Zero means 32 MiB.
	BufferBytes int

	// DeliveryTimeout bounds how long a batch is tried, from its first record on.
	//
	// Zero means 30 s.
	DeliveryTimeout time.Duration

	// AttemptTimeout bounds the first attempt of a batch, and how long a leader may wait
	// for the in-sync replicas. After a time-out the next attempt gets twice as long. Choose
	// more than the time that a leader waits for a lagging replica, or a batch is written
	// twice for nothing.
	//
	// Zero means 15 s.
	AttemptTimeout time.Duration

	// Compression of batches. One that would not get smaller is left as it is.
	//
	// Zero is none.
	Compression log.Compression

	// Partitioner chooses a record's partition.
	//
	// Nil means partition.ByKey, which uses the KeyHash of the topic. Records for which the partitioner has no opinion go to
	// one partition together until their batch leaves, and then to the next partition.
	Partitioner partition.Partitioner

	// First chooses the partition that a topic's first record without an opinion of the
	// partitioner goes to: the remainder of its division by the number of partitions. Draw
	// it at random, or all short-lived producers fill the same partition.
	//
	// Zero means partition 0.
	First uint32

	// AllowDuplicates has batches sent without an identity. One that is sent again may then be
	// in the log twice. A batch has an identity only with AcksAll.
	AllowDuplicates bool

	// Counts adds up what the producer sends. Producers may share it.
	//
	// Nil means that the producer has its own.
	Counts *Counts

	// Logger receives batches that time out, and failed sends without a Receiver. Both are rate-limited.
	//
	// Nil is silent.
	Logger *slog.Logger
}

// draw returns what draws the ids of the producer, or nil if batches have no identity.
func (c Config) draw() func() int64 {
	if c.Acks != partition.AcksAll || c.AllowDuplicates {
		return nil
	}
	return func() int64 { return 1 + rand.Int64N(math.MaxInt64) }
}

func (c Config) withDefaults() Config {
	if c.BatchBytes == 0 {
		c.BatchBytes = 512 << 10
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

// The smallest values that make sense. They catch a value without its unit, such as 30 for 30
// seconds, or 32 for 32 MiB.
const (
	leastTimeout = time.Millisecond
	leastLinger  = time.Microsecond
	leastBuffer  = 256 // the smallest TopicConfig.MaxBatchBytes
)

// validate reports every problem of a complete config at once.
func (c Config) validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Acks < partition.AcksAll || c.Acks > partition.AcksNone {
		bad("Acks has no level %d", c.Acks)
	}
	if c.Linger != 0 && c.Linger < leastLinger {
		bad("Linger is %v; it must be %v or more, or zero", c.Linger, leastLinger)
	}
	if c.DeliveryTimeout < leastTimeout {
		bad("DeliveryTimeout is %v; it must be %v or more", c.DeliveryTimeout, leastTimeout)
	}
	if c.AttemptTimeout < leastTimeout {
		bad("AttemptTimeout is %v; it must be %v or more", c.AttemptTimeout, leastTimeout)
	}
	if c.BatchBytes < 1 {
		bad("BatchBytes is %d; it must be 1 or more", c.BatchBytes)
	}
	if c.BufferBytes < leastBuffer {
		bad("BufferBytes is %d; it must be %d or more", c.BufferBytes, leastBuffer)
	}
	if err := c.Compression.Check(); err != nil {
		bad("Compression: %w: %w", partition.Unsupported, err)
	}
	if len(errs) > 0 {
		return fmt.Errorf("bad ProducerConfig: %w", errors.Join(errs...))
	}
	return nil
}
