package node

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// KeepUnread applies only in the grace period of a [retention.Gap]. While the position of any group is
// unknown, all records count as unread. So do the offsets that a restore has skipped, until the group
// has passed them.
func (h replicaCallbacks) KeepUnread(from, to log.Offset) log.Offset {
	r, g := h.replica, &h.replica.env.groups
	if g.poll == nil || topics.IsInternal(r.Topic.Name) {
		return to
	}
	g.lock <- struct{}{}
	defer func() { <-g.lock }()
	p := g.get(func(p *groupPoll) bool { return p.isNewerThan(groupPollInterval) })
	if p.err == nil {
		position, hasGroup := p.Unread[r.ID]
		if from = max(from, position); !hasGroup || from >= to {
			return to
		}
	}
	r.env.tickers.retention.RequestAt(p.expiry(groupPollInterval))
	r.env.tickers.compaction.RequestAt(p.expiry(groupPollInterval))
	if r.env.ctx.Err() == nil && r.unreadLog.Allow(retention.GracePeriod) {
		attrs := []any{"partition", r.name(), "from", from, "below", to}
		if p.err != nil {
			attrs = append(attrs, "error", p.err)
		}
		r.env.logger.Warn("unread records expired during a stop or clock jump; kept for one more day", attrs...)
	}
	return from
}
