package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

var (
	_ produce.Cluster = (*Router)(nil)
	_ consume.Cluster = (*Router)(nil)
)

// Produce implements [produce.Cluster].
func (r *Router) Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error) {
	st, err := r.leader(ctx, req.ID)
	if errors.Is(err, partition.UnknownTopic) {
		return partition.ProduceResponse{Code: partition.TopicDeleted}, nil // another of that name has another id
	}
	if err != nil {
		return partition.ProduceResponse{}, fmt.Errorf("no leader: %w: %w", produce.ErrNotSent, err)
	}
	req.Epoch = st.Epoch
	resp, err := r.produce(ctx, st, req, batch)
	if errors.Is(err, transport.ErrRefused) {
		r.moved(ctx, req.ID, st)
		return partition.ProduceResponse{}, fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	}
	if err == nil {
		r.catchUp(ctx, req.ID, resp.Code, resp.Epoch)
	}
	return resp, err
}

// produce hands a batch to its leader. That is a function call if this client belongs to it.
func (r *Router) produce(ctx context.Context, st partition.State, req partition.ProduceRequest, batch log.Batch) (resp partition.ProduceResponse, err error) {
	if r.Append != nil && st.Leader == r.Home {
		err = r.reach(ctx, st.Leader, r.leads(req.ID, st), func(ctx context.Context, _ partition.Broker) error {
			resp = r.Append(ctx, req, batch)
			return nil
		})
		return resp, err
	}
	var m struct { // in one piece: a batch of one record should not cost more than that
		head [64]byte
		data [1][]byte
	}
	w := wire.NewWriter(m.head[:0])
	req.Encode(w)
	m.data[0] = batch
	f := transport.Frame{Kind: KindProduce, Head: w.Bytes(), Data: m.data[:]}
	return decoded(partition.DecodeProduceResponse)(r.call(ctx, st.Leader, f, r.leads(req.ID, st)))
}

// Topics implements [consume.Cluster].
func (r *Router) Topics(names []string) ([]consume.Topic, <-chan struct{}) {
	_, changed := r.View.Changed()
	all := make([]consume.Topic, 0, len(names))
	for _, name := range names {
		t, _ := r.View.Topic(name)
		all = append(all, consume.Topic{Name: name, ID: t.ID, Partitions: len(t.Partitions)})
	}
	return all, changed
}

// Leaders implements [consume.Cluster].
func (r *Router) Leaders(ids []partition.ID) ([]consume.Leader, <-chan struct{}) {
	_, changed := r.View.Changed()
	all := make([]consume.Leader, len(ids))
	for i, id := range ids {
		if st, ok := r.route(id); ok {
			all[i] = consume.Leader{Broker: st.Leader, Epoch: st.Epoch}
		}
	}
	return all, changed
}

// Info implements [consume.Cluster]. While the partition has no leader, other brokers may be
// asked too.
func (r *Router) Info(ctx context.Context, from partition.BrokerID, req partition.InfoRequest) (partition.InfoResponse, error) {
	st, _ := r.route(req.ID)
	return decoded(partition.DecodeInfoResponse)(r.call(ctx, from, encoded(KindInfo, req.Encode), r.isLeader(req.ID, st.Leader)))
}

// Damages asks brokers what is wrong with their copies of a partition. Brokers that do not
// answer within 1 s are left out.
func (r *Router) Damages(ctx context.Context, id partition.ID, brokers []partition.BrokerID) map[partition.BrokerID]string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found := make(map[partition.BrokerID]string)
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, b := range brokers {
		if at, _ := r.View.Broker(b); at.Fenced {
			continue
		}
		asking.Go(func() {
			if resp, err := r.Info(ctx, b, partition.InfoRequest{ID: id}); err == nil && resp.Damage != "" {
				mu.Lock()
				defer mu.Unlock()
				found[b] = resp.Damage
			}
		})
	}
	asking.Wait()
	return found
}

// FindTime implements [consume.Cluster].
func (r *Router) FindTime(ctx context.Context, from partition.BrokerID, req partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	return decoded(partition.DecodeFindTimeResponse)(r.call(ctx, from, encoded(KindFindTime, req.Encode), r.isLeader(req.ID, from)))
}

// DeleteBefore asks a partition's leader to remove records.
func (r *Router) DeleteBefore(ctx context.Context, from partition.BrokerID, req partition.DeleteBeforeRequest) (partition.DeleteBeforeResponse, error) {
	return decoded(partition.DecodeDeleteBeforeResponse)(r.call(ctx, from, encoded(KindDeleteBefore, req.Encode), r.isLeader(req.ID, from)))
}

// coordinate sends one request to the coordinator of a group.
func (r *Router) coordinate(ctx context.Context, name string, f transport.Frame) (transport.Frame, error) {
	t, err := r.offsetsTopic(ctx)
	if err != nil {
		return transport.Frame{}, err
	}
	id := partition.ID{Topic: t.ID, Partition: group.PartitionOf(name, len(t.Partitions))}
	st, err := r.leader(ctx, id)
	if err == nil {
		err = r.damaged(ctx, t, id.Partition)
	}
	if err != nil {
		return transport.Frame{}, err
	}
	return r.call(ctx, st.Leader, f, r.leads(id, st))
}

// Heartbeat implements [consume.Cluster].
func (r *Router) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	return decoded(group.DecodeHeartbeatResponse)(r.coordinate(ctx, req.Group, encoded(KindGroupHeartbeat, req.Encode)))
}

// Commit implements [consume.Cluster].
func (r *Router) Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	return decoded(offsets.DecodeCommitResponse)(r.coordinate(ctx, req.Group, encoded(KindCommit, req.Encode)))
}

// FetchOffsets implements [consume.Cluster].
func (r *Router) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	return decoded(offsets.DecodeFetchResponse)(r.coordinate(ctx, req.Group, encoded(KindFetchOffsets, req.Encode)))
}

// Describe asks a group's coordinator about it.
func (r *Router) Describe(ctx context.Context, name string) (group.DescribeResponse, error) {
	req := group.DescribeRequest{Group: name}
	return decoded(group.DecodeDescribeResponse)(r.coordinate(ctx, name, encoded(KindDescribeGroup, req.Encode)))
}

// ListGroups asks the leader of a partition of __consumer_offsets for its groups.
func (r *Router) ListGroups(ctx context.Context, id partition.ID, leader partition.BrokerID) (group.ListResponse, error) {
	if t, _ := r.View.TopicByID(id.Topic); errors.Is(r.damaged(ctx, t, id.Partition), partition.ReplicaDamaged) {
		return group.ListResponse{Code: partition.ReplicaDamaged}, nil
	}
	req := group.ListRequest{Partition: id.Partition}
	return decoded(group.DecodeListResponse)(r.call(ctx, leader, encoded(KindListGroups, req.Encode), r.isLeader(id, leader)))
}

// offsetsTopic waits for the topic of the groups' records, which is made at the
// first use of a group.
func (r *Router) offsetsTopic(ctx context.Context) (partition.Topic, error) {
	if t, ok := r.View.Topic(control.OffsetsTopic); ok {
		return t, nil
	}
	if err := r.CreateTopic(ctx, partition.TopicConfig{Name: control.OffsetsTopic}); err != nil {
		return partition.Topic{}, err
	}
	t, _ := r.View.Topic(control.OffsetsTopic)
	return t, nil
}

// Stranded reports whether a group's coordinator can reach too few in-sync replicas to commit
// anything. An empty name returns false. If the view is old, Stranded asks the brokers themselves,
// for at most 1 s. So an election does not look like the end of all brokers.
func (r *Router) Stranded(name string) bool {
	t, ok := r.View.Topic(control.OffsetsTopic)
	if !ok || name == "" {
		return false
	}
	st, ok := r.View.State(partition.ID{Topic: t.ID, Partition: group.PartitionOf(name, len(t.Partitions))})
	if !ok || len(st.ISR) < t.Config.MinISR {
		return ok
	}
	silent := r.Unreachable()
	reached := slices.DeleteFunc(slices.Clone(st.ISR), func(b partition.BrokerID) bool { return silent[b] })
	return len(reached) < t.Config.MinISR
}
