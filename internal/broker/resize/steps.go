package resize

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

// maxMoves bounds the partitions that move at the same time, and with them the extra disk space and
// the work that a cancellation discards.
const maxMoves = 32

// maxRequests bounds the requests of one round.
const maxRequests = 256

// Steps is the work that is due now. A resize has either a voter change or requests, or neither if
// it must wait.
type Steps struct {
	Voter *VoterChange

	// Requests are independent of each other. Each is a Request of [control.ResizeStep].
	Requests []any

	// Waiting lists the obstacles that a person may have to remove, each with its remedy.
	Waiting []string
}

func (s *Steps) request(req any) {
	if len(s.Requests) < maxRequests {
		s.Requests = append(s.Requests, req)
	}
}

func (s *Steps) waitf(format string, args ...any) {
	s.Waiting = append(s.Waiting, fmt.Sprintf(format, args...))
}

// Next returns the steps that are due. The plan must be up to date; see [Plan.Update].
func (p *Plan) Next(c Cluster) Steps {
	if c.Resize().Phase == partition.ResizeCancelling {
		return cancellationSteps(c)
	}
	var steps Steps
	if registered := steps.awaitBrokers(c); !registered {
		return steps
	}
	if p.err != nil {
		steps.waitf("%v", p.err)
		return steps
	}
	change, changesVoters := nextVoterChange(c, p.voters)
	canChangeVoters := changesVoters && len(filter(p.voters, c.isActive)) == len(p.voters)
	if canChangeVoters && !c.isSafeVoterChange(change) {
		steps.waitf("the voters %v are fenced, and the quorum depends on one of them; start one, or remove the vote of one that is gone",
			without(c.Voters, filter(c.Voters, c.isActive)))
		canChangeVoters = false
	}
	if canChangeVoters && (len(p.voters) >= len(c.Resize().FormerVoters) || change.Remove != partition.NoBroker && !c.isActive(change.Remove)) {
		steps.Voter = &change
		return steps
	}
	switch settled := p.moveTopics(c, &steps); {
	case !settled || len(steps.Waiting) > 0:
	case canChangeVoters:
		steps.Voter = &change
	default:
		if steps.transferLeaders(c); len(steps.Requests) == 0 {
			steps.request(control.FinishResize{})
		}
	}
	return steps
}

// awaitBrokers notes the goal's brokers that are not running, and reports whether all have at least
// registered.
func (s *Steps) awaitBrokers(c Cluster) (registered bool) {
	registered = true
	for _, id := range c.Resize().Brokers {
		if _, ok := c.Broker(id); !ok {
			s.waitf("broker %d has not joined the cluster; start it with the cluster's voters", id)
			registered = false
		} else if !c.isActive(id) {
			s.waitf("broker %d is down; start it, or resize without it", id)
		}
	}
	return registered
}

// moveTopics adds the requests that bring the topics closer to the plan, and reports whether all
// have reached it.
func (p *Plan) moveTopics(c Cluster, steps *Steps) (settled bool) {
	free := maxMoves
	for _, s := range c.All() {
		if s.Target != nil && canCopy(c, s, s.Target) {
			free--
		}
	}
	settled = true
	var blocked obstacles
	for _, topic := range c.Topics() {
		want := p.topics[topic.ID]
		internal := topics.IsInternal(topic.Config.Name) // the controller sets its MinISR (rule C16)
		var moves []partition.ReassignRequest
		moved := true
		for n, s := range topic.Partitions {
			target := want.partitions[n]
			if s.Target == nil && slices.Equal(s.Replicas, target) {
				continue
			}
			moved = false
			switch {
			case !canCopy(c, s, target):
				blocked.add(c, topic, n, target)
			case slices.Equal(s.Target, target):
			case s.Target != nil && canCopy(c, s, s.Target): // it is counted already
				moves = append(moves, partition.ReassignRequest{ID: partitionID(topic, n), Replicas: target})
			case free > 0:
				free--
				moves = append(moves, partition.ReassignRequest{ID: partitionID(topic, n), Replicas: target})
			}
		}
		switch {
		case topic.Config.MinISR > want.MinISR && (moved || len(moves) > 0):
			if !internal {
				steps.request(setMinISR(topic, want.MinISR))
			}
		case !moved:
			for _, move := range moves {
				steps.request(move)
			}
		case internal, topic.Config.Replicas == want.Replicas && topic.Config.MinISR == want.MinISR:
			continue
		case topic.Config.Replicas != want.Replicas: // the controller updates it (rule C17)
		case canRaiseMinISR(topic, want.MinISR):
			steps.request(setMinISR(topic, want.MinISR))
		}
		settled = false
	}
	blocked.report(steps)
	return settled
}

// canCopy reports whether a reassignment to target would make progress now.
func canCopy(c Cluster, s *partition.State, target []partition.BrokerID) bool {
	return s.Leader != partition.NoBroker && !slices.ContainsFunc(target, func(id partition.BrokerID) bool {
		return !slices.Contains(s.ISR, id) && !c.canHost(id)
	})
}

// obstacles collects the reasons why partitions cannot move, other than brokers that are down.
type obstacles struct {
	offline      int
	firstOffline string
	full         []partition.BrokerID
}

func (o *obstacles) add(c Cluster, topic partition.Topic, n int, target []partition.BrokerID) {
	s := topic.Partitions[n]
	if s.Leader == partition.NoBroker {
		if o.offline++; o.offline == 1 {
			o.firstOffline = fmt.Sprintf("%s/%d on the brokers %v", topic.Config.Name, n, without(s.Replicas, s.Adding()))
		}
	}
	for _, id := range without(target, s.ISR) {
		if b, _ := c.Broker(id); b.Full && !slices.Contains(o.full, id) {
			o.full = append(o.full, id)
		}
	}
}

func (o *obstacles) report(steps *Steps) {
	if o.offline > 0 {
		steps.waitf("partitions without a leader to copy from: %d, such as %s; start those brokers, force an unclean election, or delete the topic",
			o.offline, o.firstOffline)
	}
	for _, id := range o.full {
		steps.waitf("the disk of broker %d is full; free space on it, or resize without it", id)
	}
}

// transferLeaders gives each partition to its preferred leader, unless an operator has chosen one.
func (s *Steps) transferLeaders(c Cluster) {
	for id, st := range c.All() {
		preferred := st.Replicas[0]
		if st.Leader != preferred && slices.Contains(st.ISR, preferred) && c.canHost(preferred) && c.PinnedLeader(id) == partition.NoBroker {
			s.request(partition.TransferRequest{ID: id})
		}
	}
}

// cancellationSteps reverts the changes that are half done: reassignments in progress, a MinISR that
// was lowered for them, and an even number of voters. It skips whatever cannot be reverted now, so
// that a cancellation never waits for a broker.
func cancellationSteps(c Cluster) Steps {
	var steps Steps
	if len(c.Voters)%2 == 0 || len(c.Learners) > 0 {
		want := filter(c.Resize().FormerVoters, func(id partition.BrokerID) bool { return c.isActive(id) || slices.Contains(c.Voters, id) })
		if change, ok := nextVoterChange(c, want); ok && 2*len(filter(want, c.isActive)) > len(want) {
			return Steps{Voter: &change}
		}
	}
	for _, topic := range c.Topics() {
		if topics.IsInternal(topic.Config.Name) {
			continue // the controller adds the replicas that it lacks (rule C16)
		}
		for n, s := range topic.Partitions {
			if s.Target != nil && s.CanCancel(topic.Config.MinISR) && !slices.Equal(s.Target, s.Origin) && len(s.Origin) >= min(topic.Config.MinISR, len(s.Replicas)) {
				steps.request(partition.ReassignRequest{ID: partitionID(topic, n)})
			}
		}
	}
	if len(steps.Requests) > 0 {
		return steps
	}
	for _, topic := range c.Topics() {
		minISR := c.ReplicationOn(topic, topic.Config.Replicas).MinISR
		if !topics.IsInternal(topic.Config.Name) && minISR > topic.Config.MinISR && canRaiseMinISR(topic, minISR) {
			steps.request(setMinISR(topic, minISR))
		}
	}
	if len(steps.Requests) == 0 {
		steps.request(control.FinishResize{})
	}
	return steps
}

// Stopped returns the drained brokers that are still registered, but neither run nor vote.
func Stopped(resize partition.Resize, brokers []partition.Broker, voters []partition.BrokerID) []partition.Broker {
	return slices.DeleteFunc(slices.Clone(brokers), func(b partition.Broker) bool {
		return !b.Fenced || !slices.Contains(resize.Drained, b.ID) || slices.Contains(voters, b.ID)
	})
}

func canRaiseMinISR(topic partition.Topic, minISR int) bool {
	return !slices.ContainsFunc(topic.Partitions, func(s *partition.State) bool { return len(s.ISR) < minISR })
}

func setMinISR(topic partition.Topic, minISR int) partition.AlterTopicRequest {
	return partition.AlterTopicRequest{Topic: topic.ID, Config: partition.TopicConfig{MinISR: minISR}}
}

func partitionID(topic partition.Topic, n int) partition.ID {
	return partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}
}
