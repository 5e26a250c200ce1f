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
// only marks that replica as suspect, which also happens briefly after a power failure. To
// distinguish the two cases, requests are routed to the suspect replica. It responds with the
// retriable NotLeader or with the final ReplicaDamaged.

// routingState returns the state of a partition, with Leader set to the broker that should receive
// its requests.
func (r *Router) routingState(id partition.ID) (partition.State, bool) {
	st, ok := r.View.State(id)
	st.Leader = targetBroker(&st)
	return st, ok
}

// targetBroker returns the broker that should receive the requests for a partition, or NoBroker.
func targetBroker(st *partition.State) partition.BrokerID {
	if st.Leader == partition.NoBroker && st.OnlyReplicaMayBeIncomplete() {
		return st.Replicas[0]
	}
	return st.Leader
}

// checkPartitionDamaged returns an error that matches ReplicaDamaged if a partition has no leader
// and its only replica reports that it is damaged.
func (r *Router) checkPartitionDamaged(ctx context.Context, t partition.Topic, p partition.PartitionID) error {
	id := partition.ID{Topic: t.ID, Partition: p}
	st, _ := r.View.State(id)
	if st.Leader != partition.NoBroker || !st.OnlyReplicaMayBeIncomplete() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if resp, err := r.Info(ctx, st.Replicas[0], partition.InfoRequest{ID: id}); err == nil && resp.Code == partition.ReplicaDamaged {
		return fmt.Errorf("%s: %w", formatPartitionName(t.Config.Name, p), resp.Code)
	}
	return nil
}

// checkTopicDamaged applies [Router.checkPartitionDamaged] to the first suspect partition of a
// topic. One is enough, because the caller polls: it reaches a damaged partition once the intact
// ones before it have leaders.
func (ta TopicAdmin) checkTopicDamaged(ctx context.Context, t partition.Topic) error {
	if p := slices.IndexFunc(t.Partitions, (*partition.State).OnlyReplicaMayBeIncomplete); p >= 0 {
		return ta.router.checkPartitionDamaged(ctx, t, partition.PartitionID(p))
	}
	return nil
}

// ReplicaDamageReports asks the given brokers whether their replicas of a partition are damaged,
// and returns the descriptions by broker. Brokers that are fenced or do not respond within 1 s are
// omitted.
func (ba BrokerAdmin) ReplicaDamageReports(ctx context.Context, id partition.ID, brokers []partition.BrokerID) map[partition.BrokerID]string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found := make(map[partition.BrokerID]string)
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, b := range brokers {
		if at, _ := ba.router.View.Broker(b); at.Fenced {
			continue
		}
		wg.Go(func() {
			if resp, err := ba.router.Info(ctx, b, partition.InfoRequest{ID: id}); err == nil && resp.Damage != "" {
				mu.Lock()
				defer mu.Unlock()
				found[b] = resp.Damage
			}
		})
	}
	wg.Wait()
	return found
}
