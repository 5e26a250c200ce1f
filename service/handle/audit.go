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
	auditInterval   = 10 * time.Second // also the timeout for one partition
	handoverTimeout = time.Second      // for the audit of partitions that are revoked
)

// auditOften does the work that no record triggers, periodically and after each assignment, until
// ctx ends. It makes no request for an idle partition.
func (r *runner) auditOften(ctx context.Context) {
	ticker := time.NewTicker(auditInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.resubscribe()
		case <-r.auditNow:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		shares := slices.Collect(maps.Values(r.shares))
		r.mu.Unlock()
		for _, s := range shares {
			r.audit(ctx, s)
		}
	}
}

func (r *runner) partition(s *share) *samsa.Partition {
	return r.client.Topic(s.place.Topic).Partition(s.place.Partition)
}

// audit reports the open records that are no longer in their partition. After an error, the next
// audit tries again.
func (r *runner) audit(ctx context.Context, s *share) {
	ctx, cancel := context.WithTimeout(ctx, auditInterval)
	defer cancel()
	if s.requeue {
		r.trim(ctx, s)
	}
	r.mu.Lock()
	unread, inherited := s.window.FirstUnread()
	inherited = inherited && !s.paused // otherwise the consumer may have the record in its buffer
	needed := inherited || !s.window.Due().IsZero() || s.window.Isolating()
	r.mu.Unlock()
	if !needed {
		return
	}
	info, err := r.partition(s).Info(ctx)
	if err != nil || info.HighWatermark < 0 {
		return
	}
	if inherited { // advance to the first record that still exists
		rec, found, err := firstRecord(ctx, r.partition(s), max(unread, info.Start), info.HighWatermark)
		if found {
			unread = rec.Offset
		} else if err == nil {
			unread = info.HighWatermark
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.gone {
		return
	}
	s.window.LimitBlame(info.HighWatermark)
	r.reportExpired(s, s.window.Expire(unread))
	overtaken := slices.DeleteFunc(s.window.Offsets(), func(at samsa.Offset) bool { return at < s.warned || at >= info.Start })
	if n := len(overtaken); n > 0 {
		s.warned = overtaken[n-1] + 1
		r.cfg.Logger.Warn("retention overtook open records; their attempts continue until the next restart or rebalance",
			"topic", s.place.Topic, "partition", s.place.Partition, "records", n, "offsets", overtaken, "group", r.cfg.Group)
	}
}

// auditRevoked trims revoked requeue topics, and reports the open records of deleted topics, which
// have no next owner to do so.
func (r *runner) auditRevoked(shares []*share) {
	ctx, cancel := context.WithTimeout(context.Background(), handoverTimeout)
	defer cancel()
	for _, s := range shares {
		if s.requeue {
			r.trim(ctx, s)
		}
		r.mu.Lock()
		open, topicID := s.window.Offsets(), s.topicID
		r.mu.Unlock()
		if len(open) > 0 && wasDeleted(ctx, r.partition(s), topicID, open[0]) {
			r.reportExpired(s, open)
		}
	}
}

// wasDeleted reports whether the topic from which an offset was read is known to be deleted.
// Another topic may have its name by now.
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

// reportExpired logs and counts open records that no handler can get any more.
func (r *runner) reportExpired(s *share, offsets []samsa.Offset) {
	if len(offsets) == 0 {
		return
	}
	for range offsets {
		s.count.add(wasExpired)
	}
	r.cfg.Logger.Error("open records expired",
		"topic", s.place.Topic, "partition", s.place.Partition, "records", len(offsets), "offsets", offsets, "group", r.cfg.Group)
}

// firstRecord returns the first record in [from, to), if there is one.
func firstRecord(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (rec samsa.Record, found bool, err error) {
	for rec, err := range p.Range(ctx, from, to) {
		return rec, err == nil, err
	}
	return samsa.Record{}, false, nil
}
