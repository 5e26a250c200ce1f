package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// metadataMaxWait limits how long a call waits for a metadata update, and is the wait time of a
// metadata long poll.
const metadataMaxWait = 500 * time.Millisecond

// awaitLeader waits until a partition has a leader, and returns its [Router.routingState].
// id was taken from the metadata, so a missing topic must have been deleted. The error is then
// UnknownTopic.
func (r *Router) awaitLeader(ctx context.Context, id partition.ID) (st partition.State, err error) {
	if st, ok := r.View.State(id); ok && st.Leader != partition.NoBroker {
		return st, nil // fast path
	}
	deleted := false
	err = r.WaitUntil(ctx, func() bool {
		var known bool
		deleted = r.isDeleted(id.Topic)
		st, known = r.routingState(id)
		return deleted || known && st.Leader != partition.NoBroker
	})
	if deleted {
		return st, partition.UnknownTopic
	}
	return st, err
}

// sameLeaderEpoch returns a function that reports whether the leader and epoch in st are still
// current.
func (r *Router) sameLeaderEpoch(id partition.ID, st partition.State) func() bool {
	leader, epoch := st.Leader, st.Epoch
	return func() bool {
		now, ok := r.routingState(id)
		return ok && now.Leader == leader && now.Epoch == epoch
	}
}

// sameLeader returns a function that reports whether broker still leads a partition.
func (r *Router) sameLeader(id partition.ID, broker partition.BrokerID) func() bool {
	return func() bool {
		st, ok := r.routingState(id)
		return ok && st.Leader == broker
	}
}

// awaitLeaderChange waits briefly for the successor of a leader that is down, because no retry can
// succeed before there is one.
func (r *Router) awaitLeaderChange(ctx context.Context, id partition.ID, st partition.State) {
	ctx, cancel := context.WithTimeout(ctx, metadataMaxWait)
	defer cancel()
	still := r.sameLeaderEpoch(id, st)
	_ = r.WaitUntil(ctx, func() bool { return !still() })
}

// awaitLeaderEpoch waits briefly until the view has caught up with the leader epoch that a broker
// reported in a NotLeader or FencedEpoch response. It returns at once for other codes.
func (r *Router) awaitLeaderEpoch(ctx context.Context, id partition.ID, code partition.Code, epoch log.Epoch) {
	if code != partition.NotLeader && code != partition.FencedEpoch {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, metadataMaxWait)
	defer cancel()
	_ = r.WaitUntil(ctx, func() bool {
		st, ok := r.View.State(id)
		return ok && st.Epoch >= epoch
	})
}

// PollPartition calls attempt with the current state of a partition until attempt returns true.
// Between attempts it waits as [Router.Pause] does.
func (r *Router) PollPartition(ctx context.Context, topic string, p partition.PartitionID, attempt func(partition.ID, partition.State) (done bool)) error {
	return r.pollPartition(ctx, topic, p, new(lastAttempt), attempt)
}

// pollPartition is [Router.PollPartition] for an attempt that records its results in last.
func (r *Router) pollPartition(ctx context.Context, topic string, p partition.PartitionID, last *lastAttempt, attempt func(partition.ID, partition.State) (done bool)) error {
	op := formatPartitionName(topic, p)
	id, err := r.ResolvePartition(ctx, topic, p)
	if err != nil {
		return WrapError(op, err)
	}
	for {
		_, changed := r.View.Changed()
		if r.isDeleted(id.Topic) { // the topic existed when it was resolved
			return WrapError(op, partition.TopicDeleted)
		}
		st, _ := r.View.State(id)
		if attempt(id, st) {
			return nil
		}
		if err := r.Pause(ctx, changed); err != nil {
			err = r.annotateRestoreTimeout(id.Topic, r.annotateControllerTimeout(err))
			return WrapError(op, r.explainRetries(ctx, err, OnPartition(topic, p), *last))
		}
	}
}

// AskLeader calls attempt with the current leader of a partition, and retries until attempt
// succeeds or returns a code that is not retriable.
func (r *Router) AskLeader(ctx context.Context, topic string, p partition.PartitionID, attempt func(partition.ID, partition.BrokerID) (partition.Code, error)) error {
	var finalErr error
	var last lastAttempt
	err := r.pollPartition(ctx, topic, p, &last, func(id partition.ID, st partition.State) (done bool) {
		to := targetBroker(&st)
		if _, registered := r.View.Broker(to); !registered {
			return false
		}
		code, err := attempt(id, to)
		last.record(ctx, code, err)
		if errors.Is(err, partition.Denied) {
			finalErr = WrapError(formatPartitionName(topic, p), err)
			return true
		}
		if err == nil && code != partition.OK && !code.Retriable() {
			finalErr = WrapError(formatPartitionName(topic, p), code)
		}
		return err == nil && !code.Retriable()
	})
	return errors.Join(err, finalErr)
}

// formatPartitionName names a partition in error messages.
func formatPartitionName(topic string, p partition.PartitionID) string {
	return fmt.Sprintf("partition %.300s/%d", topic, p)
}

// Info implements [consume.Cluster]. from need not be the leader: while a partition has none, its
// replicas can still report damage.
func (r *Router) Info(ctx context.Context, from partition.BrokerID, req partition.InfoRequest) (partition.InfoResponse, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lostRequestTimeout, errRequestLost)
	defer cancel()
	st, _ := r.routingState(req.ID)
	return invoke(ctx, r, protocol.PartitionInfo, from, req, r.sameLeader(req.ID, st.Leader))
}

// FindTime implements [consume.Cluster].
func (r *Router) FindTime(ctx context.Context, from partition.BrokerID, req partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	return invoke(ctx, r, protocol.FindTime, from, req, r.sameLeader(req.ID, from))
}

// FindMaxTime asks a partition's leader for the record with the greatest timestamp. On Apache
// Kafka, the code is Unsupported.
func (r *Router) FindMaxTime(ctx context.Context, from partition.BrokerID, req partition.FindMaxTimeRequest) (partition.FindTimeResponse, error) {
	resp, err := invoke(ctx, r, protocol.FindMaxTime, from, req, r.sameLeader(req.ID, from))
	if errors.Is(err, transport.ErrUnknownKind) {
		return partition.FindTimeResponse{Code: partition.Unsupported}, nil
	}
	return resp, err
}

// DeleteBefore asks a partition's leader to delete the records below an offset.
func (r *Router) DeleteBefore(ctx context.Context, from partition.BrokerID, req partition.DeleteBeforeRequest) (partition.DeleteBeforeResponse, error) {
	return invoke(ctx, r, protocol.DeleteBefore, from, req, r.sameLeader(req.ID, from))
}

// ResolvePartition returns the ID of a topic's partition. Like [Router.Find], it syncs with the
// controller before it reports that the partition does not exist.
func (r *Router) ResolvePartition(ctx context.Context, topic string, p partition.PartitionID) (partition.ID, error) {
	found, err := r.Find(ctx, topic)
	if err == nil && int(p) >= len(found.Partitions) {
		if err = r.Sync(ctx); err == nil {
			found, err = r.Find(ctx, topic)
		}
	}
	if err != nil {
		return partition.ID{}, err
	}
	if p < 0 || int(p) >= len(found.Partitions) {
		return partition.ID{}, fmt.Errorf("%w: topic %q has %d partitions", partition.UnknownPartition, topic, len(found.Partitions))
	}
	return partition.ID{Topic: found.ID, Partition: p}, nil
}
