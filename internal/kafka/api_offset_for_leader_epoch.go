package kafka

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// epochEnds says where the records of leader epochs end. After a change of leaders, clients compare it with what they
// have read, to find out whether records were lost.
func (c *conn) epochEnds(ctx context.Context, r *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrOffsetForLeaderEpochResponse()
	a.Topics = make([]kmsg.OffsetForLeaderEpochResponseTopic, len(r.Topics))
	for i := range r.Topics {
		q, x := &r.Topics[i], &a.Topics[i]
		x.Default()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(q.Partitions))
		topic, code := c.topicFor(ctx, samsa.OpDescribe, q.Topic)
		each(len(q.Partitions), func(k int) {
			p, y := &q.Partitions[k], &x.Partitions[k]
			y.Default()
			y.Partition, y.ErrorCode = p.Partition, partitionOf(topic, p.Partition, code)
			if y.ErrorCode != 0 || p.LeaderEpoch < 0 {
				return
			}
			epoch, end, err := c.l.endOf(ctx, q.Topic, partition.PartitionID(p.Partition), log.Epoch(p.LeaderEpoch))
			if err != nil {
				y.ErrorCode = number(failed(err))
				return
			}
			y.LeaderEpoch, y.EndOffset = int32(epoch), int64(end)
		})
	}
	return a
}

// endOf returns the last epoch up to the given one that has committed records, and the offset of the next
// record, or the high watermark. Epochs rise with the offsets.
func (l *Listener) endOf(ctx context.Context, topic string, n partition.PartitionID, wanted log.Epoch) (log.Epoch, log.Offset, error) {
	_, start, end, err := l.router.Bounds(ctx, topic, n)
	if err != nil {
		return 0, 0, err
	}
	return lastUpTo(wanted, start, end, func(at log.Offset) (log.Epoch, log.Offset, error) {
		for rec, err := range l.router.Range(ctx, topic, n, at, end) {
			return rec.Epoch, rec.Offset, err
		}
		return 0, end, nil
	})
}

// lastUpTo searches the offsets from start up to end. Function first returns the epoch and the offset of the first
// record at or behind an offset, or end if there is none. The search begins at the end, because most clients ask for
// one of the last epochs.
func lastUpTo(wanted log.Epoch, start, end log.Offset, first func(log.Offset) (log.Epoch, log.Offset, error)) (log.Epoch, log.Offset, error) {
	found, next := wanted, end
	low, high := start, end // records below low have epochs up to the wanted one, and those from high on have later ones
	for step := log.Offset(1); low < high; step *= 2 {
		if low > start {
			step = (high - low + 1) / 2 // it lies between two known records
		}
		middle := max(high-step, low)
		epoch, at, err := first(middle)
		switch {
		case err != nil:
			return 0, 0, err
		case at >= high: // compaction has left nothing there
			high = middle
		case epoch > wanted:
			high, next = middle, at
		default:
			found, low = epoch, at+1
		}
	}
	return found, next, nil
}
