package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

// HeldRecords describes records that handlers or share groups still need.
type HeldRecords struct {
	Records int64  // an upper bound, which includes tombstones
	Group   string // one of the groups; empty if the client may not describe it
}

// String returns a phrase for a message.
func (h HeldRecords) String() string {
	records, group := "1 record", "a group"
	if h.Records != 1 {
		records = fmt.Sprintf("up to %d records", h.Records)
	}
	if h.Group != "" {
		group = fmt.Sprintf("group %q", h.Group)
	}
	return fmt.Sprintf("%s that %s has not handled", records, group)
}

// holdsRecords reports whether the default limits of a topic wait for its handlers.
func (ta TopicAdmin) holdsRecords(t partition.Topic) bool {
	return !ta.router.IsKafka() && topics.IsApplicationTopic(t.Config, ta.router.View)
}

// CountHeld asks the leaders of a topic how many unhandled records the limits would delete now. On Apache Kafka,
// which holds no records, the result is zero.
func (ta TopicAdmin) CountHeld(ctx context.Context, t partition.Topic, limits partition.Limits) (total HeldRecords, _ error) {
	if limits == (partition.Limits{}) || !ta.holdsRecords(t) {
		return total, nil
	}
	partitions := parallel.Numbers[partition.PartitionID](len(t.Partitions))
	counts, err := parallel.Map(ctx, partitions, func(ctx context.Context, p partition.PartitionID) (HeldRecords, error) {
		return ta.countHeldIn(ctx, t.Config.Name, p, limits)
	})
	if err != nil {
		return total, err
	}
	var largest int64
	for _, held := range counts {
		total.Records += held.Records
		if held.Records > largest {
			largest = held.Records
			total.Group = held.Group
		}
	}
	return total, nil
}

func (ta TopicAdmin) countHeldIn(ctx context.Context, topic string, p partition.PartitionID, limits partition.Limits) (HeldRecords, error) {
	var resp partition.CountHeldResponse
	err := ta.router.AskLeader(ctx, topic, p, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		req := partition.CountHeldRequest{ID: id, Limits: limits}
		resp, err = invoke(ctx, ta.router, protocol.CountHeld, leader, req, ta.router.sameLeader(id, leader))
		if errors.Is(err, transport.ErrUnknownKind) {
			resp = partition.CountHeldResponse{Problem: fmt.Sprintf("broker %d runs an earlier release", leader)}
			return partition.OK, nil
		}
		return resp.Code, err
	})
	if err == nil && resp.Problem != "" {
		err = fmt.Errorf("%s: %s", formatPartitionName(topic, p), resp.Problem)
	}
	return HeldRecords{Records: resp.Records, Group: resp.Group}, err
}
