package control

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// maxResizeBrokers bounds the lists of brokers in a resize, so that its record stays decodable.
const maxResizeBrokers = 1024

const resizeInProgressText = "a resize is in progress; wait for it, or stop it with Client.CancelResize"

// Resize is the request to start, change or cancel a resize.
type Resize struct {
	partition.ResizeRequest
	Voters []partition.BrokerID // the current voters, which the host adds
}

// A ResizeStep is a request that the executor of a resize makes. It is refused unless Version is
// that of the cluster's resize, so a step that was computed for a replaced goal has no effect.
// Between resizes, the steps that replace lost brokers are [ReplaceReplicas] and [partition.VoterPlacement].
type ResizeStep struct {
	Version int64
	Request any // a partition.ReassignRequest, AlterTopicRequest or TransferRequest, or FinishResize
}

// FinishResize is the last [ResizeStep]. It ends a resize or its cancellation.
type FinishResize struct{}

// NextResize returns the resize that results from a request, given the current voters. It returns
// the table's own if the request changes nothing.
func NextResize(t *partition.Table, voters []partition.BrokerID, req partition.ResizeRequest) (partition.Resize, error) {
	current := t.Resize()
	next := current
	next.Version++
	if req.Cancel {
		if current.Phase != partition.ResizeRunning {
			return current, nil
		}
		next.Phase = partition.ResizeCancelling
		return next, nil
	}
	if current.Phase != partition.ResizeRunning && slices.Contains(current.Drained, req.Drain) {
		return current, nil
	}
	goal, err := resizeGoal(t, req)
	if err != nil {
		return current, err
	}
	if err := validateResizeGoal(t, goal); err != nil {
		return current, err
	}
	if current.Phase != partition.ResizeRunning {
		next = newResize(t, voters)
	}
	next.Brokers = goal
	next.Drained = filterBrokers(current.Drained, func(id partition.BrokerID) bool { return !slices.Contains(goal, id) })
	next.RaiseReplicas = next.RaiseReplicas || req.RaiseReplicas
	if req.BytesPerSecond != 0 {
		next.BytesPerSecond = max(req.BytesPerSecond, 0)
	}
	if current.Phase == partition.ResizeRunning && slices.Equal(goal, current.Brokers) &&
		next.BytesPerSecond == current.BytesPerSecond && next.RaiseReplicas == current.RaiseReplicas {
		return current, nil
	}
	return next, nil
}

// newResize returns a running resize without a goal. The former default is derived from the voters,
// because the brokers that the resize adds may be registered already.
func newResize(t *partition.Table, voters []partition.BrokerID) partition.Resize {
	voters = sortedBrokers(voters)
	hosts := filterBrokers(voters, func(id partition.BrokerID) bool {
		b, _ := t.Broker(id)
		return !b.VoterOnly
	})
	return partition.Resize{
		Version: t.Resize().Version + 1, Phase: partition.ResizeRunning, FormerVoters: voters,
		FormerReplicas: partition.TopicConfig{}.WithDefaults(len(hosts), false).Replicas,
	}
}

// resizeGoal returns the brokers that a request wants to form the cluster.
func resizeGoal(t *partition.Table, req partition.ResizeRequest) ([]partition.BrokerID, error) {
	if req.Drain == partition.NoBroker {
		return sortedBrokers(req.Brokers), nil
	}
	current := t.Resize()
	members := current.Brokers
	if current.Phase != partition.ResizeRunning {
		members = nil
		for _, b := range t.Brokers() {
			if !t.Excluded(b.ID) {
				members = append(members, b.ID)
			}
		}
	}
	if _, ok := t.Broker(req.Drain); !ok && !slices.Contains(members, req.Drain) && !slices.Contains(current.Drained, req.Drain) {
		return nil, resizeErrorf(partition.InvalidReplicas, "broker %d is not registered; the cluster has the brokers %v", req.Drain, members)
	}
	return filterBrokers(members, func(id partition.BrokerID) bool { return id != req.Drain }), nil
}

// validateResizeGoal returns an error if the brokers cannot form the cluster. A broker that is not
// registered yet is assumed to store replicas.
func validateResizeGoal(t *partition.Table, goal []partition.BrokerID) error {
	switch {
	case len(goal) == 0:
		return resizeErrorf(partition.InvalidReplicas, "a cluster needs at least one broker")
	case len(goal) > maxResizeBrokers:
		return resizeErrorf(partition.InvalidReplicas, "%d brokers are named; %d are possible", len(goal), maxResizeBrokers)
	case goal[0] < 1:
		return resizeErrorf(partition.InvalidReplicas, "broker IDs begin at 1, and %d is named", goal[0])
	}
	hosts := len(goal)
	for _, b := range t.Brokers() {
		erased := b.Fenced && t.RecoveredAt() > 0 // a recovery from a lost quorum erases the addresses
		if b.Addr == "" && !erased && !slices.Equal(goal, []partition.BrokerID{b.ID}) {
			return resizeErrorf(partition.InvalidVoters,
				"broker %d has no address, so no other broker can reach it; restart it on the same directory "+
					"with Config.Addr and Config.Transport or, if it is an App, with Config.Broker.Addr", b.ID)
		}
		if b.VoterOnly && slices.Contains(goal, b.ID) {
			hosts--
		}
	}
	return CheckResizeHosts(t, hosts)
}

// CheckResizeHosts returns an error if the given number of brokers cannot store the topics.
func CheckResizeHosts(t *partition.Table, hosts int) error {
	if hosts == 0 {
		return resizeErrorf(partition.InvalidReplicas, "all remaining brokers are VoterOnly; keep one that stores partitions")
	}
	for _, topic := range t.Topics() {
		if topic.Config.Durability == partition.Replicated && hosts < 3 {
			return resizeErrorf(partition.InvalidReplicas,
				"topic %q has Durability Replicated, which needs 3 brokers that store partitions; copy its records to a Synced topic and delete it", topic.Config.Name)
		}
	}
	return nil
}

func resizeErrorf(code partition.Code, format string, args ...any) error {
	return &partition.Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

func sortedBrokers(ids []partition.BrokerID) []partition.BrokerID {
	return slices.Compact(slices.Sorted(slices.Values(ids)))
}
