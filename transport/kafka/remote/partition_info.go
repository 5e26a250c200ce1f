package remote

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bounds of the search for the next visible record. Kafka has no request for that, so it takes
// fetches. A reader that is further behind than maxSearchedOffsets is not worth them.
const (
	maxSearchedOffsets = 10_000
	maxSearchFetches   = 6
	firstSearchBytes   = 4 << 10 // quadruples with each fetch
)

// partitionInfo describes a partition. It does not know the end of the leader's log or the followers'
// positions. It reports that end and the in-sync followers at the high watermark, and others at -1.
func (l *clusterConn) partitionInfo(ctx context.Context, r partition.InfoRequest) (partition.InfoResponse, error) {
	s := l.metadata.partitionState(r.ID)
	result, err := l.offsetRange(ctx, r.ID)
	result.Epoch, result.Leader, result.End = s.Epoch, s.Leader, result.HighWatermark
	for _, id := range slices.Sorted(slices.Values(s.Replicas)) {
		if f := (partition.FollowerAnswer{ID: id, Held: -1}); id != s.Leader {
			if slices.Contains(s.ISR, id) {
				f.Held = result.HighWatermark
			}
			result.Followers = append(result.Followers, f)
		}
	}
	if err != nil || result.Code != partition.OK {
		return result, err
	}
	if r.FindNext {
		from := min(max(r.From, result.Start), result.HighWatermark)
		result.Next, result.NextKnown = l.nextVisibleOffset(ctx, r.ID, from, result.Stable()), true
	}
	if r.Transactions && result.Undecided > 0 {
		result.Open, err = l.openTransactions(ctx, r.ID)
	}
	return result, err
}

// nextVisibleOffset skips the markers and aborted records in [from, stable). It stops early if a fetch
// fails, for example because the client may not read the topic.
func (l *clusterConn) nextVisibleOffset(ctx context.Context, id partition.ID, from, stable log.Offset) log.Offset {
	for i := 0; i < maxSearchFetches && from < stable && stable-from <= maxSearchedOffsets; i++ {
		s, limit := l.metadata.partitionState(id), int32(firstSearchBytes<<(2*i))
		_, data, err := l.fetchRecords(ctx, l.metadata.brokerAddr(s.Leader), partition.ReadRequest{
			MaxBytes: limit, Partitions: []partition.ReadPartition{{ID: id, Epoch: s.Epoch, From: from, MaxBytes: limit}},
		})
		if err != nil || len(data[0]) == 0 {
			break
		}
		for rest := data[0]; len(rest) > 0; {
			var b log.Batch
			if b, rest, err = log.SplitBatch(rest); err != nil || b.Count() > 0 {
				return from
			}
			from = min(max(from, b.Next()), stable)
		}
	}
	return from
}

// openTransactions lists the open transactions of a partition, or none if the client may not read
// it. An age counts from the transaction's latest record, because the leader knows no other time.
func (l *clusterConn) openTransactions(ctx context.Context, id partition.ID) ([]partition.OpenTransaction, error) {
	b, _, err := l.leaderOf(id)
	if err != nil {
		return nil, err
	}
	req, t := kmsg.NewPtrDescribeProducersRequest(), kmsg.NewDescribeProducersRequestTopic()
	t.Topic, t.Partitions = l.metadata.topicName(id.Topic), []int32{int32(id.Partition)}
	req.Topics = append(req.Topics, t)
	resp, err := sendRequest[*kmsg.DescribeProducersResponse](ctx, b, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errMismatchedResponse
	}
	var open []partition.OpenTransaction
	for _, p := range resp.Topics[0].Partitions[0].ActiveProducers {
		if p.CurrentTxnStartOffset >= 0 {
			open = append(open, partition.OpenTransaction{
				ProducerID: p.ProducerID, ProducerEpoch: int16(p.ProducerEpoch),
				First: log.Offset(p.CurrentTxnStartOffset), AgeMs: max(time.Now().UnixMilli()-p.LastTimestamp, 0),
			})
		}
	}
	slices.SortFunc(open, func(a, b partition.OpenTransaction) int { return cmp.Compare(a.First, b.First) })
	return open[:min(len(open), partition.MaxOpenTransactions)], nil
}
