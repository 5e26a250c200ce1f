package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ElectLeaders, versions 0 to 2.
//
// Moves leadership to the preferred replica, or runs an unclean election for a partition without a
// leader, which may lose records. It requires OpOperate on the topic. A null topic list selects all
// partitions that the client may operate.

// The election types of ElectLeaders.
const (
	electPreferred = 0
	electUnclean   = 1
)

func (c *conn) handleElectLeaders(ctx context.Context, req *kmsg.ElectLeadersRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrElectLeadersResponse()
	needed := onCluster(acl.Alter)
	if resp.ErrorCode = c.checkACL(needed); resp.ErrorCode == 0 && req.ElectionType != electPreferred && req.ElectionType != electUnclean {
		resp.ErrorCode = errcode.InvalidRequest // each partition repeats it, as in Kafka
	}
	if resp.ErrorCode == 0 {
		c.listener.refreshMetadata(ctx)
	}
	all := req.Topics == nil && resp.ErrorCode == 0
	if all {
		if req.Topics = c.partitionsWithOperatePermission(); len(req.Topics) == 0 && !c.isAuthorized(samsa.OpOperate, "", "") {
			resp.ErrorCode = errcode.ClusterAuthorizationFailed
		}
	}
	var batch requestBatch
	for _, reqTopic := range req.Topics {
		t, code := c.operableTopic(ctx, reqTopic.Topic)
		code = cmp.Or(resp.ErrorCode, code)
		reqTopic.Partitions = distinctBy(reqTopic.Partitions, func(n int32) int32 { return n })
		results := make([]kmsg.ElectLeadersResponseTopicPartition, len(reqTopic.Partitions))
		batch.add(len(reqTopic.Partitions), func(i int) {
			respPart := &results[i]
			respPart.Default()
			if respPart.Partition, respPart.ErrorCode = reqTopic.Partitions[i], partitionError(t, reqTopic.Partitions[i], code); respPart.ErrorCode == 0 {
				respPart.ErrorCode, respPart.ErrorMessage = c.listener.electLeader(ctx, t, respPart.Partition, req.ElectionType)
			} else {
				respPart.ErrorMessage = c.denialMessage(needed)
			}
		})
		respTopic := kmsg.NewElectLeadersResponseTopic()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = results
		resp.Topics = append(resp.Topics, respTopic)
	}
	batch.run()
	for i := range resp.Topics {
		resp.Topics[i].Partitions = slices.DeleteFunc(resp.Topics[i].Partitions, func(p kmsg.ElectLeadersResponseTopicPartition) bool {
			return all && p.ErrorCode == errcode.ElectionNotNeeded // as in Kafka
		})
	}
	return resp
}

// partitionsWithOperatePermission lists all partitions of the topics for which the client has
// OpOperate.
func (c *conn) partitionsWithOperatePermission() (all []kmsg.ElectLeadersRequestTopic) {
	for _, t := range c.listener.router.View.Topics() {
		if !c.isAuthorized(samsa.OpOperate, t.Config.Name, "") {
			continue
		}
		topic := kmsg.ElectLeadersRequestTopic{Topic: t.Config.Name}
		for n := range t.Partitions {
			topic.Partitions = append(topic.Partitions, int32(n))
		}
		all = append(all, topic)
	}
	return all
}

// electLeader runs an election for one partition, and returns the error code and message.
func (l *Listener) electLeader(ctx context.Context, t partition.Topic, n int32, electionType int8) (int16, *string) {
	st, p, ineligibleCode := t.Partitions[n], samsa.PartitionID(n), errcode.PreferredLeaderNotAvailable
	pinned := l.router.PinnedLeader(partition.ID{Topic: t.ID, Partition: p}) != partition.NoBroker
	var err error
	switch {
	case electionType == electPreferred && st.Leader == st.Replicas[0] && !pinned:
		return errcode.WithMessage(errcode.ElectionNotNeeded, fmt.Sprintf("broker %d leads, and it is the preferred one", st.Leader))
	case electionType == electPreferred:
		err = l.cfg.Client.TransferLeader(ctx, t.Config.Name, p, partition.NoBroker)
	case st.Leader != partition.NoBroker:
		return errcode.WithMessage(errcode.ElectionNotNeeded, fmt.Sprintf("broker %d leads", st.Leader))
	default:
		ineligibleCode = errcode.EligibleLeadersNotAvailable
		_, err = l.cfg.Client.ElectUnclean(ctx, t.Config.Name, p, partition.NoBroker) // the controller logs the data loss
	}
	if errors.Is(err, partition.IneligibleReplica) {
		return errcode.WithMessage(ineligibleCode, err.Error())
	}
	return adminError(err)
}
