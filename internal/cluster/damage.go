package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A partition whose only replica is damaged gets no leader until an operator acts. The metadata
// shows only that the replica is suspect, as it also is for a moment after a power cut. So requests
// go to that replica, which responds with NotLeader or with the final ReplicaDamaged.

// route returns the state of a partition, with Leader set to the broker that gets its requests.
func (r *Router) route(id partition.ID) (partition.State, bool) {
	st, ok := r.View.State(id)
	st.Leader = destination(&st)
	return st, ok
}

// destination returns the broker that gets the requests for a partition, or NoBroker.
func destination(st *partition.State) partition.BrokerID {
	if st.Leader == partition.NoBroker && st.SoleSuspect() {
		return st.Replicas[0]
	}
	return st.Leader
}

// damaged returns an error that matches ReplicaDamaged if the only replica of a partition reports
// that it cannot lead.
func (r *Router) damaged(ctx context.Context, t partition.Topic, p partition.PartitionID) error {
	id := partition.ID{Topic: t.ID, Partition: p}
	st, _ := r.View.State(id)
	if st.Leader != partition.NoBroker || !st.SoleSuspect() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingWait)
	defer cancel()
	if resp, err := r.Info(ctx, st.Replicas[0], partition.InfoRequest{ID: id}); err == nil && resp.Code == partition.ReplicaDamaged {
		return fmt.Errorf("%s: %w", name(t.Config.Name, p), resp.Code)
	}
	return nil
}

// topicDamaged is [Router.damaged] for the first suspect partition of a topic. The caller polls, so
// it reaches a damaged partition when the intact ones before it have leaders.
func (r *Router) topicDamaged(ctx context.Context, t partition.Topic) error {
	if p := slices.IndexFunc(t.Partitions, (*partition.State).SoleSuspect); p >= 0 {
		return r.damaged(ctx, t, partition.PartitionID(p))
	}
	return nil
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
