package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// metadataWait bounds how long a call waits for metadata that another broker already has.
const metadataWait = 500 * time.Millisecond

// leader waits until a partition has a leader. The id comes from the metadata, so an
// unknown topic has been deleted, and the error is UnknownTopic.
func (r *Router) leader(ctx context.Context, id partition.ID) (st partition.State, err error) {
	if st, ok := r.View.State(id); ok && st.Leader != partition.NoBroker {
		return st, nil // as nearly always
	}
	deleted := false
	err = r.Until(ctx, func() bool {
		_, known := r.View.TopicByID(id.Topic)
		deleted = !known
		st, known = r.route(id)
		return deleted || known && st.Leader != partition.NoBroker
	})
	if deleted {
		return st, partition.UnknownTopic
	}
	return st, err
}

// leads returns a function that reports whether the leader and epoch of st are current.
func (r *Router) leads(id partition.ID, st partition.State) func() bool {
	leader, epoch := st.Leader, st.Epoch
	return func() bool {
		now, ok := r.route(id)
		return ok && now.Leader == leader && now.Epoch == epoch
	}
}

// isLeader returns a function that reports whether a broker still leads a partition.
func (r *Router) isLeader(id partition.ID, broker partition.BrokerID) func() bool {
	return func() bool {
		st, ok := r.route(id)
		return ok && st.Leader == broker
	}
}

// moved waits a moment for the successor of a leader that is gone. No attempt before can
// succeed.
func (r *Router) moved(ctx context.Context, id partition.ID, st partition.State) {
	ctx, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	still := r.leads(id, st)
	_ = r.Until(ctx, func() bool { return !still() })
}

// catchUp waits a moment until this client's metadata is as new as that of a broker that
// refused a request.
func (r *Router) catchUp(ctx context.Context, id partition.ID, code partition.Code, epoch log.Epoch) {
	if code != partition.NotLeader && code != partition.FencedEpoch {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	_ = r.Until(ctx, func() bool {
		st, ok := r.View.State(id)
		return ok && st.Epoch >= epoch
	})
}

// Ask calls attempt with the state of a partition until attempt returns true. It calls
// again after each change of the metadata, and after each pause.
func (r *Router) Ask(ctx context.Context, topic string, p partition.PartitionID, attempt func(partition.ID, partition.State) (done bool)) error {
	what := name(topic, p)
	id, err := r.Place(ctx, topic, p)
	if err != nil {
		return Wrap(what, err)
	}
	for {
		_, changed := r.View.Changed()
		if _, known := r.View.TopicByID(id.Topic); !known { // Place has seen it
			return Wrap(what, partition.TopicDeleted)
		}
		st, _ := r.View.State(id)
		if attempt(id, st) {
			return nil
		}
		if err := r.Pause(ctx, changed); err != nil {
			return Wrap(what, r.lacking(err))
		}
	}
}

// AskLeader calls attempt with the leader of a partition, until the leader has done what it
// was asked for, or has refused with a code that is not retriable.
func (r *Router) AskLeader(ctx context.Context, topic string, p partition.PartitionID, attempt func(partition.ID, partition.BrokerID) (partition.Code, error)) error {
	var refusal error
	err := r.Ask(ctx, topic, p, func(id partition.ID, st partition.State) (done bool) {
		to := destination(&st)
		if _, registered := r.View.Broker(to); !registered {
			return false
		}
		code, err := attempt(id, to)
		if err == nil && code != partition.OK && !code.Retriable() {
			refusal = Wrap(name(topic, p), code)
		}
		return err == nil && !code.Retriable()
	})
	return errors.Join(err, refusal)
}

// name returns the name of a partition in errors.
func name(topic string, p partition.PartitionID) string {
	return fmt.Sprintf("partition %.300s/%d", topic, p)
}

// Info implements [consume.Cluster]. While the partition has no leader, other brokers may be
// asked too.
func (r *Router) Info(ctx context.Context, from partition.BrokerID, req partition.InfoRequest) (partition.InfoResponse, error) {
	st, _ := r.route(req.ID)
	return invoke(ctx, r, protocol.Info, from, req, r.isLeader(req.ID, st.Leader))
}

// FindTime implements [consume.Cluster].
func (r *Router) FindTime(ctx context.Context, from partition.BrokerID, req partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	return invoke(ctx, r, protocol.FindTime, from, req, r.isLeader(req.ID, from))
}

// DeleteBefore asks a partition's leader to remove records.
func (r *Router) DeleteBefore(ctx context.Context, from partition.BrokerID, req partition.DeleteBeforeRequest) (partition.DeleteBeforeResponse, error) {
	return invoke(ctx, r, protocol.DeleteBefore, from, req, r.isLeader(req.ID, from))
}

// Bounds returns the ID of a partition, its oldest offset and its high watermark. It waits for a
// leader.
func (r *Router) Bounds(ctx context.Context, topic string, p partition.PartitionID) (id partition.ID, start, end log.Offset, err error) {
	err = r.AskLeader(ctx, topic, p, func(found partition.ID, leader partition.BrokerID) (partition.Code, error) {
		resp, err := r.Info(ctx, leader, partition.InfoRequest{ID: found})
		id, start, end = found, resp.Start, resp.HighWatermark
		return resp.Code, err
	})
	return id, start, end, err
}

// Place returns the ID of a topic's partition. Like [Router.Find], it does not trust an old
// view.
func (r *Router) Place(ctx context.Context, topic string, p partition.PartitionID) (partition.ID, error) {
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
