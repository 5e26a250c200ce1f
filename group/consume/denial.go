package consume

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/partition"
)

// A denial by the cluster's ACLs does not end the consumer, because a grant may follow. The consumer reports
// it, keeps its positions, and retries.

// deniedBackoff exceeds any other backoff. A broker rejects a whole fetch for one denied partition, so the
// others must get their turn without it.
const deniedBackoff = 2 * maxBackoff

// reportDenial passes err to the application if it is a denial, and reports whether it is.
func (c *Consumer) reportDenial(err error) bool {
	if !errors.Is(err, partition.Denied) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.membership.sessionEnded {
		c.pendingErr = err
		chans.Notify(c.wakeDelivery)
	}
	return true
}

// reportHiddenTopics reports a denial instead of waiting for a topic that the metadata will not show. It
// then returns a channel that fires when the check is due again.
func (c *Consumer) reportHiddenTopics(topics []Topic) <-chan time.Time {
	ctx, cancel := context.WithTimeout(c.ctx, baseRequestTimeout)
	defer cancel()
	for _, t := range topics {
		if t.Partitions == 0 && c.reportDenial(c.cluster.ReadDenial(ctx, t.Name)) {
			return time.After(deniedBackoff)
		}
	}
	return nil
}
