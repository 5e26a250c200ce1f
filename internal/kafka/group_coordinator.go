package kafka

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/replica/control"
)

// To Kafka clients, the coordinator of a group is a listener. FindCoordinator names it, and only it
// reports the group in ListGroups, although any listener serves the group's other requests. All
// listeners must therefore choose the same one. The same holds for a transactional ID.

// coordinatorListener returns the listener that coordinates the groups in partition n of the offsets
// topic. It prefers the one at the leader, which saves a network hop, and then one at another
// replica, which may become the leader next.
func (l *Listener) coordinatorListener(nodes []advertisedBroker, t partition.Topic, n partition.PartitionID) advertisedBroker {
	// This listener is always among the nodes, but its peers omit it if its broker is not running.
	shared := slices.DeleteFunc(slices.Clone(nodes), func(node advertisedBroker) bool {
		b, known := l.router.View.Broker(node.id)
		return !known || b.Fenced
	})
	if len(shared) == 0 {
		return l.advertisedBrokerFor(nodes, l.localBrokerID)
	}
	st := t.Partitions[n]
	for _, id := range append([]samsa.BrokerID{st.Leader}, st.Replicas...) {
		if i := slices.IndexFunc(shared, func(node advertisedBroker) bool { return node.id == id }); i >= 0 {
			return shared[i]
		}
	}
	return shared[int(n)%len(shared)]
}

// isGroupCoordinator reports whether FindCoordinator directs the clients of a group to this listener.
func (l *Listener) isGroupCoordinator(name string) bool {
	t, _ := l.router.View.Topic(control.OffsetsTopic)
	if len(l.advertisedAddrs) == 1 || len(t.Partitions) == 0 {
		return true
	}
	n := group.PartitionOf(name, len(t.Partitions))
	return t.Partitions[n].Leader == l.localBrokerID && l.localBrokerID != partition.NoBroker ||
		l.coordinatorListener(l.advertisedBrokers(), t, n).id == l.localBrokerID
}

// coordinatedGroups returns the names of the groups that this listener coordinates.
func (l *Listener) coordinatedGroups(ctx context.Context) ([]string, error) {
	partitions, err := l.coordinatedPartitions(ctx)
	if len(partitions) == 0 {
		return nil, err
	}
	return l.router.Groups().NamesIn(ctx, partitions)
}

// coordinatedPartitions returns the partitions of the offsets topic that this listener coordinates.
func (l *Listener) coordinatedPartitions(ctx context.Context) ([]partition.PartitionID, error) {
	t, err := l.router.Find(ctx, control.OffsetsTopic)
	if errors.Is(err, partition.UnknownTopic) {
		return nil, nil // no group or transactional ID has been used yet
	} else if err != nil {
		return nil, err
	}
	nodes := l.advertisedBrokers()
	var partitions []partition.PartitionID
	for n := range partition.PartitionID(len(t.Partitions)) {
		if l.coordinatorListener(nodes, t, n).id == l.localBrokerID {
			partitions = append(partitions, n)
		}
	}
	return partitions, nil
}

// authorizedGroup returns a group that the client may describe, or an error code.
func (c *conn) authorizedGroup(ctx context.Context, name string) (group.Info, int16) {
	if code := c.authorize(onGroup(acl.Describe, name)); code != 0 {
		return group.Info{}, code
	}
	info, err := c.listener.router.Groups().Describe(ctx, name)
	return info, groupError(err)
}

// groupError returns the error code for the result of a call to a group's coordinator. A timeout
// becomes COORDINATOR_NOT_AVAILABLE, because admin clients retry that but not REQUEST_TIMED_OUT.
func groupError(err error) int16 {
	if err == nil {
		return 0
	}
	if code := codeOfError(err); code != partition.TimedOut {
		return errcode.FromSamsaGroupCode(code)
	}
	return errcode.CoordinatorNotAvailable
}
