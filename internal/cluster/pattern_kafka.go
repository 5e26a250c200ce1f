package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A kafkaPatternRouter is the patternRouter of a group member on Kafka.
//
// Kafka does not record whether a topic is younger than a group. So with StartLatest, a new group
// commits the baseline of all matching topics before it joins. A matching partition without a
// commit must then have been created later.
type kafkaPatternRouter struct {
	*patternRouter
	group       string
	startLatest bool
}

// WatchMatches is like [patternRouter.WatchMatches], but first commits the start of a new group.
func (k *kafkaPatternRouter) WatchMatches(ctx context.Context, update func(names []string)) {
	started := !k.startLatest
	k.patternRouter.WatchMatches(ctx, func(names []string) {
		for !started {
			err := k.commitStartOfNewGroup(ctx)
			// A group with members has started already. If access is denied, the join reports it.
			if started = err == nil || errors.Is(err, partition.GroupNotEmpty) || errors.Is(err, partition.Denied); started {
				break
			}
			k.logger.Debug("commit of the first offsets failed", "error", err)
			if !sleep.For(ctx, maxProbeBackoff) {
				return
			}
		}
		update(names)
	})
}

func (k *kafkaPatternRouter) commitStartOfNewGroup(ctx context.Context) error {
	if _, err := k.Groups().Describe(ctx, k.group); !errors.Is(err, partition.UnknownGroup) {
		return err
	}
	// Kafka still lists a group without members and offsets until its next periodic cleanup.
	listed, err := k.Groups().Names(ctx)
	if err != nil && !errors.Is(err, partition.Denied) || slices.Contains(listed, k.group) {
		return err
	}
	var existing []partition.ID
	names := make(map[partition.UUID]string)
	for _, t := range k.View.Topics() {
		for n := range partition.PartitionID(len(t.Partitions)) {
			if id := (partition.ID{Topic: t.ID, Partition: n}); k.mayBeReadable(t.Config.Name) && !k.CreatedLater(id) {
				existing = append(existing, id)
				names[t.ID] = t.Config.Name
			}
		}
	}
	ends, err := parallel.Map(ctx, existing, func(ctx context.Context, id partition.ID) (offsets.PartitionCommit, error) {
		start, err := k.startOffset(ctx, names[id.Topic], id)
		return offsets.PartitionCommit{ID: id, Offset: start, Epoch: log.NoEpoch}, err
	})
	if err != nil {
		return err
	}
	ends = slices.DeleteFunc(ends, func(end offsets.PartitionCommit) bool { return end.Offset < 0 })
	if len(ends) == 0 {
		k.logger.Warn("new group has no topic to commit; if it stops, Kafka forgets its start", "remedy", "use StartEarliest, or create a matching topic")
		return nil
	}
	return k.Groups().CommitFor(ctx, k.group, ends)
}

// startOffset returns where a partition ended when the consumer was created, or -1 if the topic is
// forbidden or has been recreated.
func (k *kafkaPatternRouter) startOffset(ctx context.Context, topic string, id partition.ID) (log.Offset, error) {
	if end, known := k.EndAtCreation(id); known {
		return end, nil
	}
	resp := partition.FindTimeResponse{Offset: -1}
	err := k.AskLeader(ctx, topic, id.Partition, func(found partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		if found != id {
			return partition.OK, nil
		}
		resp, err = k.Router.FindTime(ctx, leader, partition.FindTimeRequest{ID: id, Time: k.CreationTime()})
		return resp.Code, err
	})
	if errors.Is(err, partition.Denied) {
		return -1, nil
	}
	return resp.Offset, err
}

func (k *kafkaPatternRouter) mayBeReadable(topic string) bool {
	k.stateMu.Lock()
	defer k.stateMu.Unlock()
	c := k.candidates[topic]
	return c != nil && (c.status == readable || c.status == undecided)
}

// FetchOffsets implements [consume.Cluster].
func (k *kafkaPatternRouter) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	resp, err := k.Router.FetchOffsets(ctx, req)
	for i, a := range resp.Partitions {
		t, _ := k.View.TopicByID(a.ID.Topic)
		resp.Partitions[i].Younger = !a.Found && !k.named[t.Config.Name]
	}
	return resp, err
}

// Heartbeat implements [consume.Cluster]. Kafka rejects a heartbeat that involves a topic which the
// client may no longer describe. Such a topic leaves the subscription with the next metadata, so a
// member retries. If the group itself is forbidden, the session expires, and the join fails.
func (k *kafkaPatternRouter) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	resp, err := k.Router.Heartbeat(ctx, req)
	if err == nil && resp.Code == partition.Denied && req.Epoch > group.Join {
		// The error does not match Denied, which the consumer would pass to the application.
		err = fmt.Errorf("heartbeat of group %q: Kafka denies access to the group or one of its topics", req.Group)
	}
	return resp, err
}
