package consume

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A StoredPartition identifies a partition to [ExternalOffsets].
type StoredPartition struct {
	Topic     string
	TopicID   string // 32 hexadecimal digits; changes if the topic is deleted and recreated
	Partition partition.PartitionID
}

func (p StoredPartition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

// ExternalOffsets stores a group's offsets in the application's own database. The application can
// then store a record's results and the next offset in one transaction, so that each record takes
// effect exactly once. The methods must be safe for concurrent use, and must return when ctx is
// done.
//
// The consumer retries after an error. It logs the first error, and then at most one per minute. If
// the database has not worked since the consumer started, the loop ends with the error after 10 s,
// because the cause may be permanent, such as a missing table. A panic stops the consumer.
type ExternalOffsets interface {
	// Next returns the offset at which the group resumes each of the partitions, in the same order.
	// It returns -1 for a partition without a stored offset.
	Next(ctx context.Context, group string, partitions []StoredPartition) ([]log.Offset, error)

	// Begin stores the offset at which the group starts reading a partition, unless another
	// consumer has already stored one. In either case, it returns the stored offset.
	Begin(ctx context.Context, group string, p StoredPartition, first log.Offset) (log.Offset, error)
}

// ExternalCommitMetadata is the default metadata of the commits of a consumer with
// [ExternalOffsets]. It shows tools that the group does not resume at these offsets.
const ExternalCommitMetadata = "samsa.external"

// storedPartition returns p's identity in the application's database.
func (p *partitionState) storedPartition() StoredPartition {
	return StoredPartition{Topic: p.name.Topic, TopicID: p.id.Topic.String(), Partition: p.id.Partition}
}

// externalStoreOutage tracks the errors of [ExternalOffsets]. Only the goroutine that runs
// resolveStartOffsets uses it.
type externalStoreOutage struct {
	everAvailable bool      // the database has worked at least once
	failingSince  time.Time // first error since the last success or the last report; zero if none
	reportedErr   error     // last error passed to the loop
}

const (
	externalStoreStartupTimeout = 10 * time.Second // allows for a database that starts after the application
	outageLogInterval           = time.Minute      // minimum time between warnings
)

// recordExternalStoreError logs an error from the application's database, with rate limiting. If
// the database has never worked, it passes the error to the loop after externalStoreStartupTimeout.
func (c *Consumer) recordExternalStoreError(err error) {
	o, now := &c.externalStoreOutage, time.Now()
	stopped := c.stopIfPanicked(err)
	if stopped || c.ctx.Err() != nil {
		return // the consumer is closing
	}
	if c.outageLog.Allow(outageLogInterval) {
		c.cfg.Logger.Warn("external offsets are not available", "error", err)
	}
	if o.failingSince.IsZero() {
		o.failingSince = now
	}
	if o.everAvailable || now.Sub(o.failingSince) < externalStoreStartupTimeout {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pendingErr == nil {
		o.failingSince, o.reportedErr = time.Time{}, fmt.Errorf("external offsets of group %q: %w", c.cfg.Group, err)
		c.pendingErr = o.reportedErr
		chans.Notify(c.wakeDelivery)
	}
}

// recordExternalStoreSuccess records that the application's database works, and withdraws an error
// that no loop has received yet.
func (c *Consumer) recordExternalStoreSuccess() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pendingErr == c.externalStoreOutage.reportedErr {
		c.pendingErr = nil
	}
	c.externalStoreOutage = externalStoreOutage{everAvailable: true}
}

// readExternalOffsets reads the partitions' offsets from the application's database, and reports
// whether it succeeded.
func (c *Consumer) readExternalOffsets(parts []*partitionState, commits []callback.Commit, into []offsetEpoch) bool {
	names := make([]StoredPartition, len(parts))
	for i, p := range parts {
		names[i] = p.storedPartition()
	}
	var next []log.Offset
	err := c.callWithTimeout(c.ctx, &c.timeouts.external, "read of external offsets", func(ctx context.Context) (err error) {
		defer callback.Recover("ExternalOffsets.Next", &err)
		ctx = callback.WithCommits(ctx, commits)
		next, err = c.cfg.External.Next(callback.WithLogger(ctx, c.cfg.Logger), c.cfg.Group, names)
		return err
	})
	if err == nil && len(next) != len(parts) {
		err = fmt.Errorf("%d offsets for %d partitions", len(next), len(parts))
	}
	if err != nil {
		c.recordExternalStoreError(err)
		return false
	}
	for i, at := range next {
		into[i] = offsetEpoch{max(at, -1), log.NoEpoch}
	}
	return true
}

// storeExternalStartOffsets stores start offsets in the application's database, and positions each
// partition at the offset that the database returns. It reports whether all calls succeeded.
func (c *Consumer) storeExternalStartOffsets(starts []pendingCommit) bool {
	for _, pc := range starts {
		var at log.Offset
		err := c.callWithTimeout(c.ctx, &c.timeouts.external, "write of an external offset", func(ctx context.Context) (err error) {
			defer callback.Recover("ExternalOffsets.Begin", &err)
			at, err = c.cfg.External.Begin(ctx, c.cfg.Group, pc.partition.storedPartition(), pc.position.offset)
			return err
		})
		if err == nil && at < 0 {
			err = fmt.Errorf("offset %d of %v", at, pc.partition.name)
		}
		if err != nil {
			c.recordExternalStoreError(err)
			return false
		}
		c.initPosition(pc.partition, offsetEpoch{at, log.NoEpoch}, unknownOffset)
	}
	c.recordExternalStoreSuccess()
	return true
}
