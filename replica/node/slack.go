package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// A broker whose process is busy (see package busy) responds late. It announces that to all other
// brokers, because any of them may become the controller or a leader that waits for it.

// A slackAnnouncement is the optional head of a ping. Earlier releases ignore it.
type slackAnnouncement struct {
	from    partition.BrokerID
	slackMs int32
}

// Layout implements [wire.Message].
func (a *slackAnnouncement) Layout(c *wire.Codec) {
	c.Int32(&a.from)
	c.Int32(&a.slackMs)
}

// Slack returns the time to add to a timeout between brokers. It is zero unless the process of this
// broker or of another one is busy.
func (n *Node) Slack() time.Duration { return n.slack() }

func (c *sharedNodeState) slack() time.Duration {
	own := c.processSlack()
	if c.needsAnnouncement(own) {
		c.tickers.slackAnnouncements.Request()
	}
	return max(own, c.busyPeers.Slack())
}

// callTimeout returns CallTimeout, and more while a broker is busy.
func (c *sharedNodeState) callTimeout() time.Duration { return c.cfg.CallTimeout + c.slack() }

// needsAnnouncement is false for delays that the ordinary timeouts absorb.
func (c *sharedNodeState) needsAnnouncement(slack time.Duration) bool {
	return slack >= c.cfg.CallTimeout/4
}

// runSlackAnnouncements announces this process's slack for as long as it is busy.
func (c *sharedNodeState) runSlackAnnouncements() {
	c.onEachTick(c.tickers.slackAnnouncements, func() time.Time {
		own := c.processSlack()
		ping := newMessage(KindPing, &slackAnnouncement{c.self, int32(own.Milliseconds())})
		for _, b := range c.Brokers() {
			if b.ID == c.self {
				continue
			}
			c.workers.Go(func() {
				ctx, cancel := context.WithTimeout(c.ctx, c.cfg.CallTimeout+own)
				defer cancel()
				_, _ = c.callBroker(ctx, b.ID, ping) // the next tick repeats it
			})
		}
		return nextTickIf(c.needsAnnouncement(own))
	})
}

// recordAnnouncedSlack handles the head of a ping.
func (c *sharedNodeState) recordAnnouncedSlack(head []byte) {
	if len(head) == 0 {
		return
	}
	a, err := wire.Decode[slackAnnouncement](head)
	if _, known := c.Broker(a.from); known && err == nil {
		c.busyPeers.Record(a.from, time.Duration(a.slackMs)*time.Millisecond, c.cfg.SessionTimeout)
	}
}
