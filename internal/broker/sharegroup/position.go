package sharegroup

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition"
)

// route groups the readable partitions by leader. It first gives the group a valid position where it has none, and
// reports whether that has made the cursors outdated, and whether a partition has to wait for a leader.
func (f *fetch) route(ctx context.Context) (byLeader map[partition.BrokerID][]*fetchPartition, repositioned, unavailable bool) {
	byLeader = make(map[partition.BrokerID][]*fetchPartition)
	var uninitialized []*fetchPartition
	for _, p := range f.parts {
		st, _ := f.Router.View.State(p.id)
		switch {
		case p.cursor.State == share.Unassigned:
			f.fail(p, partition.UnknownPartition)
		case st.Leader == partition.NoBroker || f.Router.RestoreMark(p.id.Topic) != "":
			unavailable = true
		case p.cursor.State == share.Uninitialized:
			uninitialized = append(uninitialized, p)
		case 0 <= p.cursor.Epoch && p.cursor.Epoch < st.LossyEpoch:
			ok := f.truncateToLog(ctx, p, st)
			repositioned, unavailable = repositioned || ok, unavailable || !ok
		case p.cursor.State == share.Readable:
			p.epoch, byLeader[st.Leader] = st.Epoch, append(byLeader[st.Leader], p)
		}
	}
	starts := make([]*share.Start, len(uninitialized))
	parallel.ForEach(len(starts), parallel.MaxRequests, func(i int) { starts[i] = f.findStart(ctx, uninitialized[i]) })
	for i, p := range uninitialized {
		if starts[i] != nil && f.initialize(p, *starts[i]) {
			repositioned = true
		} else {
			unavailable = true
		}
	}
	return byLeader, repositioned, unavailable
}

// findStart returns the offsets at which the group may start in a partition, or nil if its leader does not respond.
func (f *fetch) findStart(ctx context.Context, p *fetchPartition) *share.Start {
	st, _ := f.Router.View.State(p.id)
	if st.Leader == partition.NoBroker {
		return nil
	}
	info, err := f.Router.Info(ctx, st.Leader, partition.InfoRequest{ID: p.id})
	created, exists := f.CreatedAt(p.id)
	if err != nil || info.Code != partition.OK || !exists {
		return nil
	}
	start := share.Start{Created: created, Earliest: info.Start, Configured: info.HighWatermark, Epoch: info.Epoch}
	switch {
	case f.config.Earliest:
		start.Configured = info.Start
	case f.config.Lookback > 0:
		since := max(time.Now().Add(-f.config.Lookback).UnixMilli(), 0)
		found, err := f.Router.FindTime(ctx, st.Leader, partition.FindTimeRequest{ID: p.id, Time: since, Uncommitted: !f.config.ReadCommitted})
		if err != nil || found.Code != partition.OK {
			return nil
		}
		start.Configured = found.Offset
	case f.config.ReadCommitted:
		start.Configured = info.Stable()
	}
	return &start
}

// initialize sets the group's first position in a partition, and reports whether it has.
func (f *fetch) initialize(p *fetchPartition, start share.Start) bool {
	var code partition.Code
	if f.apply(func(g *share.Group) { code = g.Initialize(p.id, start) }); code != partition.OK {
		f.fail(p, code)
	}
	return code == partition.OK
}

// truncateToLog applies rule S9 to a partition that may have lost records, and reports whether it has.
func (f *fetch) truncateToLog(ctx context.Context, p *fetchPartition, st partition.State) bool {
	end, err := f.Router.ValidateOffset(ctx, f.topicName(p.id), p.id, p.cursor.End, p.cursor.Epoch)
	if err != nil {
		return false
	}
	if end < p.cursor.End {
		f.warn(p, "share group moved back; the partition has lost its last records", "from", p.cursor.End, "to", end)
	}
	return f.apply(func(g *share.Group) { g.Truncate(p.id, p.cursor, end, st.Epoch) })
}

// returnToLog moves a cursor that is outside the log to its start or its end, and reports whether it has.
func (f *fetch) returnToLog(p *fetchPartition) bool {
	switch start, end := p.answer.Start, p.answer.HighWatermark; {
	case p.cursor.From < start:
		var skipped int64
		if f.apply(func(g *share.Group) { skipped = int64(g.SkipDeleted(p.id, start)) }); skipped > 0 {
			f.warn(p, "records deleted before the share group had finished them", "offsets", skipped, "start", start,
				"remedy", "raise the topic's retention, or add workers")
		}
		return true
	case 0 <= end && end < p.cursor.From:
		f.warn(p, "share group moved back to the partition's end", "from", p.cursor.End, "to", end)
		return f.apply(func(g *share.Group) { g.Truncate(p.id, p.cursor, end, p.epoch) })
	}
	return false
}

func (f *fetch) warn(p *fetchPartition, event string, attrs ...any) {
	f.Logger.Warn(event, append([]any{"group", f.group, "topic", f.topicName(p.id), "partition", p.id.Partition}, attrs...)...)
}

func (s *Server) topicName(id partition.ID) string {
	t, _ := s.Router.View.TopicByID(id.Topic)
	return t.Config.Name
}
