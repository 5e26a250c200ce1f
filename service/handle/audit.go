package handle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

const (
	auditInterval   = 10 * time.Second // also the timeout for auditing one partition
	handoverTimeout = time.Second      // timeout for auditing revoked partitions
)

// auditLoop does the background work that no record triggers: it looks for new forward topics,
// trims requeue topics and detects expired records. It runs periodically and after each assignment
// until ctx is done, and makes no requests for idle partitions.
func (r *runner) auditLoop(ctx context.Context) {
	ticker := time.NewTicker(auditInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.resubscribeIfNeeded()
		case <-r.auditNow:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		states := slices.Collect(maps.Values(r.partitions))
		r.mu.Unlock()
		for _, s := range states {
			r.audit(ctx, s)
		}
	}
}

func (r *runner) partitionHandle(s *partitionState) *samsa.Partition {
	return r.client.Topic(s.tp.Topic).Partition(s.tp.Partition)
}

// audit trims a requeue topic and reports the open records that have been deleted from their
// partition. After an error, the next audit tries again.
func (r *runner) audit(ctx context.Context, s *partitionState) {
	ctx, cancel := context.WithTimeout(ctx, auditInterval)
	defer cancel()
	if s.isRequeue {
		r.trimRequeue(ctx, s)
	}
	r.mu.Lock()
	unread, inherited := s.window.FirstUnread()
	inherited = inherited && !s.paused // if paused, the record may be in the consumer's buffer
	needed := inherited || !s.window.Due().IsZero() || s.window.Isolating()
	r.mu.Unlock()
	if !needed {
		return
	}
	info, err := r.partitionHandle(s).Info(ctx)
	if err != nil || info.HighWatermark < 0 {
		return
	}
	if inherited { // advance to the first record that still exists
		rec, found, err := firstRecord(ctx, r.partitionHandle(s), max(unread, info.Start), info.HighWatermark)
		if found {
			unread = rec.Offset
		} else if err == nil {
			unread = info.HighWatermark
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.dropped {
		return
	}
	s.window.LimitSuspects(info.HighWatermark)
	r.reportExpired(s, s.window.Expire(unread))
	overtaken := slices.DeleteFunc(s.window.Offsets(), func(at samsa.Offset) bool { return at < s.warnedBelow || at >= info.Start })
	if n := len(overtaken); n > 0 {
		s.warnedBelow = overtaken[n-1] + 1
		r.cfg.Logger.Warn("retention overtook open records; their attempts continue until the next restart or rebalance",
			"topic", s.tp.Topic, "partition", s.tp.Partition, "records", n, "offsets", overtaken, "group", r.cfg.Group)
	}
}

// auditRevoked trims revoked requeue topics. It also reports the open records of deleted topics,
// because those have no next owner to report them.
func (r *runner) auditRevoked(states []*partitionState) {
	ctx, cancel := context.WithTimeout(context.Background(), handoverTimeout)
	defer cancel()
	for _, s := range states {
		if s.isRequeue {
			r.trimRequeue(ctx, s)
		}
		r.mu.Lock()
		open, topicID := s.window.Offsets(), s.topicID
		r.mu.Unlock()
		if len(open) > 0 && wasDeleted(ctx, r.partitionHandle(s), topicID, open[0]) {
			r.reportExpired(s, open)
		}
	}
}

// wasDeleted reports whether the topic with the given ID, from which the offset read was consumed,
// is known to have been deleted. Another topic may have the same name by now.
func wasDeleted(ctx context.Context, p *samsa.Partition, topicID string, read samsa.Offset) bool {
	info, err := awaitOffsets(ctx, p)
	if err == nil && info.HighWatermark <= read {
		return true
	}
	if err == nil {
		var rec samsa.Record
		var found bool
		if rec, found, err = firstRecord(ctx, p, info.HighWatermark-1, info.HighWatermark); found {
			return rec.StoredPartition().TopicID != topicID
		}
	}
	return errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition)
}

// reportExpired logs and counts open records that can no longer be passed to any handler.
func (r *runner) reportExpired(s *partitionState, offsets []samsa.Offset) {
	if len(offsets) == 0 {
		return
	}
	for range offsets {
		s.counters.add(outcomeExpired)
	}
	r.cfg.Logger.Error("open records expired",
		"topic", s.tp.Topic, "partition", s.tp.Partition, "records", len(offsets), "offsets", offsets, "group", r.cfg.Group)
}

// firstRecord returns the first record in [from, to), if there is one.
func firstRecord(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (rec samsa.Record, found bool, err error) {
	for rec, err := range p.Range(ctx, from, to) {
		return rec, err == nil, err
	}
	return samsa.Record{}, false, nil
}
