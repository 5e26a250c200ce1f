package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The types of an election.
const (
	electPreferred = 0
	electUnclean   = 1
)

// electLeaders gives partitions their preferred leader, or a leader that may be incomplete.
func (c *conn) electLeaders(ctx context.Context, r *kmsg.ElectLeadersRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	a := kmsg.NewPtrElectLeadersResponse()
	if r.ElectionType != electPreferred && r.ElectionType != electUnclean {
		a.ErrorCode = invalidRequest
		return a
	}
	c.l.refresh(ctx)
	all := r.Topics == nil
	if all {
		if r.Topics = c.everyPartition(); len(r.Topics) == 0 && !c.allowed(samsa.OpOperate, "", "") {
			a.ErrorCode = clusterDenied
		}
	}
	for _, q := range r.Topics {
		t, code := c.topicFor(ctx, samsa.OpOperate, q.Topic)
		q.Partitions = distinct(q.Partitions, func(n int32) int32 { return n })
		results := make([]kmsg.ElectLeadersResponseTopicPartition, len(q.Partitions))
		each(len(q.Partitions), func(i int) {
			y := &results[i]
			y.Default()
			if y.Partition, y.ErrorCode = q.Partitions[i], partitionOf(t, q.Partitions[i], code); y.ErrorCode == 0 {
				y.ErrorCode, y.ErrorMessage = c.l.elect(ctx, t, y.Partition, r.ElectionType)
			}
		})
		x := kmsg.NewElectLeadersResponseTopic()
		x.Topic = q.Topic
		for _, y := range results {
			if !all || y.ErrorCode != electionNotNeeded { // as in Kafka
				x.Partitions = append(x.Partitions, y)
			}
		}
		if len(x.Partitions) > 0 {
			a.Topics = append(a.Topics, x)
		}
	}
	return a
}

// everyPartition names all partitions of the topics that the client may operate.
func (c *conn) everyPartition() (all []kmsg.ElectLeadersRequestTopic) {
	for _, t := range c.l.router.View.Topics() {
		if !c.allowed(samsa.OpOperate, t.Config.Name, "") {
			continue
		}
		q := kmsg.ElectLeadersRequestTopic{Topic: t.Config.Name}
		for n := range t.Partitions {
			q.Partitions = append(q.Partitions, int32(n))
		}
		all = append(all, q)
	}
	return all
}

// elect gives one partition another leader. It returns Kafka's number of the error, and a text.
func (l *Listener) elect(ctx context.Context, t partition.Topic, n int32, kind int8) (int16, *string) {
	st, p, unable := t.Partitions[n], samsa.PartitionID(n), preferredNotAvailable
	var err error
	switch {
	case kind == electPreferred && st.Leader == st.Replicas[0]:
		return refuse(electionNotNeeded, fmt.Sprintf("broker %d leads, and it is the preferred one", st.Leader))
	case kind == electPreferred:
		err = l.cfg.Client.TransferLeader(ctx, t.Config.Name, p, partition.NoBroker)
	case st.Leader != partition.NoBroker:
		return refuse(electionNotNeeded, fmt.Sprintf("broker %d leads", st.Leader))
	default:
		unable = eligibleNotAvailable
		_, err = l.cfg.Client.ElectUnclean(ctx, t.Config.Name, p, partition.NoBroker) // the controller's broker logs the loss
	}
	if errors.Is(err, partition.IneligibleReplica) {
		return refuse(unable, err.Error())
	}
	return explain(err)
}
