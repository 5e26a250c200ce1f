package consume

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A partition that has lost records gives their offsets to new ones. So after an election that may
// have lost records, the consumer validates its position by leader epoch before it fetches, as in
// KIP-320, and goes back to the first lost offset.

// awaitsValidation reports whether p's position must be validated before a fetch from l, and starts
// that if necessary. The caller must hold mu.
func (c *Consumer) awaitsValidation(p *partitionState, l Leader) bool {
	if p.validEpoch < 0 || p.validEpoch >= l.Epoch || c.cfg.Start == At || c.cfg.External != nil { // those offsets are the application's
		return false
	}
	if c.cluster.LossyEpoch(p.id) <= p.validEpoch {
		return false
	}
	if !p.validating {
		p.validating = true
		id, at := p.id, offsetEpoch{p.fetchOffset, p.validEpoch}
		c.goroutines.Go(func() {
			c.validatePosition(p, id, at, l)
			c.sendQueuedFetches()
		})
	}
	return true
}

// validatePosition makes one attempt to validate p's fetch position, and queues p for a fetch.
func (c *Consumer) validatePosition(p *partitionState, id partition.ID, at offsetEpoch, l Leader) {
	var to log.Offset
	err := c.callWithTimeout(c.ctx, &c.timeouts.leaderLookup, "validation of a position", func(ctx context.Context) (err error) {
		to, err = c.cluster.ValidateOffset(ctx, p.name.Topic, id, at.offset, at.epoch)
		return err
	})
	if code, ok := errors.AsType[partition.Code](err); ok {
		c.reportUnreadablePartition(id, code)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p.validating = false
	c.fetch.queue.push(p)
	switch {
	case p.removed || p.revoking || c.closing || at != offsetEpoch{p.fetchOffset, p.validEpoch}: // the result is stale
	case err == nil && to == at.offset:
		p.validEpoch = l.Epoch
	case err != nil || len(p.buffer) > 0 || p.hasUnprocessedRecords:
		p.delayRetry(time.Now(), l)
	default:
		c.cfg.Logger.Warn("partition truncated below the consumer's offset",
			"topic", p.name.Topic, "partition", p.name.Partition, "offset", at.offset, "next_offset", to)
		rewindTarget := p.progress.rewindTarget
		p.resetPosition(offsetEpoch{to, at.epoch})
		p.earlierDeliveries = deliveredRanges{}
		p.progress.committed = unknownOffset // the same offset must be committed again with its new epoch
		// A transaction may yet fail to commit the output of surviving records.
		if rewindTarget.offset < to {
			p.progress.rewindTarget = rewindTarget
		}
		c.noteProgress()
	}
}

// commitEpoch returns the leader epoch to commit with a position. An application may leave it at zero,
// which would date the position before a loss that the consumer has passed. The caller must hold mu.
func (c *Consumer) commitEpoch(pc pendingCommit) log.Epoch {
	if pc.position.epoch != 0 {
		return max(pc.position.epoch, log.NoEpoch) // lower epochs are reserved; see [offsets.Commit]
	}
	switch delivered := pc.partition.progress.delivered; {
	case c.cluster.LossyEpoch(pc.partition.id) <= 0:
		return 0
	case delivered.epoch >= 0 && pc.position.offset <= delivered.offset:
		return delivered.epoch
	case c.cfg.servesHandlers(): // they always set the epoch
		return 0
	}
	return log.NoEpoch
}

// addMissingEpochs completes commits in place. A position that Start or Seek has set has no epoch until
// a record is read there.
func (c *Consumer) addMissingEpochs(commits []offsets.PartitionCommit) {
	for i, p := range commits {
		commits[i] = c.cluster.WithEpoch(c.cfg.Group, p)
	}
}
